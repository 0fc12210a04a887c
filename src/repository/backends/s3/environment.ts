/** The store that the AWS SDK uses if no endpoint is configured. It is `undefined` for AWS itself. */
export function findEnvironmentEndpoint(): string | undefined {
  return process.env.AWS_ENDPOINT_URL_S3 || process.env.AWS_ENDPOINT_URL || undefined;
}
