import { errorCodes } from '../../../system/network.ts';
import type { StoreFailure } from '../bucketFailures.ts';

interface SdkError extends Error {
  readonly $metadata?: { readonly httpStatusCode?: number; readonly clockSkewCorrected?: boolean };
  readonly $response?: { readonly headers?: Readonly<Record<string, string>> };
  /** The body of a response that is not XML. */
  readonly $responseBodyText?: string;
  /** The name that DNS could not resolve. */
  readonly hostname?: string;
  /** The name that the server's certificate does not cover. */
  readonly host?: string;
}

export function describeS3Failure(error: unknown, bucket: string): StoreFailure {
  if (!(error instanceof Error))
    return { name: 'Error', message: String(error), status: undefined, codes: [] };
  const { httpStatusCode: status, clockSkewCorrected } = (error as SdkError).$metadata ?? {};
  return {
    name: error.name,
    message: describeMessage(error),
    // If a successful response breaks off, the SDK still attaches its status.
    status: status !== undefined && status < 300 ? undefined : status,
    codes: errorCodes(error),
    isCorrected: clockSkewCorrected === true,
    region: (error as SdkError).$response?.headers?.['x-amz-bucket-region'],
    advice: adviseOnPathStyle(error, bucket),
  };
}

function describeMessage(error: SdkError): string {
  if ('BucketName' in error) return `${error.message} (${String(error.BucketName)})`;
  // Other bodies are not quoted, because a proxy's error page may repeat the request's credentials.
  if (/HTTP request.* HTTPS (server|port)/.test(error.$responseBodyText ?? ''))
    return 'the server expects HTTPS';
  return error.message;
}

/** A self-hosted store rarely has a DNS record and a certificate for each bucket. */
function adviseOnPathStyle(error: SdkError, bucket: string): string | undefined {
  const isWrongName = errorCodes(error).includes('ERR_TLS_CERT_ALTNAME_INVALID');
  const host = (isWrongName ? error.host : error.hostname) ?? '';
  if (!host.startsWith(`${bucket}.`) || host.endsWith('.amazonaws.com')) return undefined;
  return 'If the store expects the bucket in the path instead of the host name, set `pathStyle: true`';
}
