import { IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import { S3Client, type S3ClientConfig } from '@aws-sdk/client-s3';
import { errorCodes } from '../../../system/network.ts';
import { type BucketOptions, SILENCE_MS } from '../bucketRepository.ts';
import { missingCredentials, selectEnvironment } from '../credentials.ts';
import { readChunks, SLICE_BYTES, streamUpload, withTimeout } from '../progress.ts';

export interface S3ClientOptions extends BucketOptions {
  readonly region?: string;
  readonly pathStyle?: boolean;
}

/** The number of times that the SDK itself tries one request. */
const ATTEMPTS = 3;
const MEASURABLE_SKEW_MS = 60_000;

/** Creates a client whose requests fail if they make no progress. */
export function createS3Client(url: string, options: S3ClientOptions): S3Client {
  const { endpoint, region, pathStyle = endpoint !== undefined } = options;
  const { requestTimeoutMs = 30_000, firstAnswerMs = 5_000 } = options;
  // At every start, the SDK warns that it will need a newer Node in future. The lock file pins a version that runs
  // here.
  process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED ??= 'true';
  const client = new S3Client({
    ...(endpoint === undefined ? {} : { endpoint, region: region ?? process.env.AWS_REGION ?? 'us-east-1' }),
    ...(region === undefined ? {} : { region }),
    ...selectCredentials(url, options),
    forcePathStyle: pathStyle,
    maxAttempts: ATTEMPTS,
    retryMode: 'standard',
    cacheMiddleware: true,
    // Callers check everything that they read against its own digest, so hashing it here as well would add nothing.
    responseChecksumValidation: 'WHEN_REQUIRED',
    requestHandler: { connectionTimeout: Math.min(requestTimeoutMs, 5_000) },
  });
  // This middleware copies every request and response for a log that we do not use.
  client.middlewareStack.remove('loggerMiddleware');
  signByChecksum(client);
  abortStalledRequests(client.config, requestTimeoutMs, Math.min(firstAnswerMs, requestTimeoutMs));
  return client;
}

/** Without `credentials`, the SDK's default provider chain applies. */
function selectCredentials(url: string, { credentials }: S3ClientOptions): S3ClientConfig {
  const { envPrefix, profile } = credentials ?? {};
  if (envPrefix === undefined) return profile === undefined ? {} : { profile };
  const env = selectEnvironment(credentials);
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey } = env;
  if (!accessKeyId || !secretAccessKey)
    throw missingCredentials(url, envPrefix, ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY']);
  const sessionToken = env.AWS_SESSION_TOKEN;
  return { credentials: { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) } };
}

/** The store compares lock dates with its own clock. The SDK measures how far this machine's clock is from it. */
export function serverTime({ config }: S3Client): number {
  const { systemClockOffset } = config;
  // The measurement is only accurate to the duration of a request.
  return Date.now() + (Math.abs(systemClockOffset) > MEASURABLE_SKEW_MS ? systemClockOffset : 0);
}

/** The signature covers the same digest as the checksum. Passing it to the SDK avoids computing it twice. */
function signByChecksum({ middlewareStack }: S3Client): void {
  middlewareStack.add(
    (next) => (args) => {
      const { headers } = args.request as { readonly headers: Record<string, string> };
      const checksum = headers['x-amz-checksum-sha256'];
      if (checksum !== undefined)
        headers['x-amz-content-sha256'] = Buffer.from(checksum, 'base64').toString('hex');
      return next(args);
    },
    { step: 'build' },
  );
}

/**
 * Replaces the SDK's own timeout, which limits the total time of an upload and ends when the response headers arrive.
 * The response is read here, so that the SDK also retries a download that stalls or breaks off.
 *
 * The first request gets a single try with a short timeout. An unhealthy server may accept every connection and never
 * respond, and the waits would add up: observing a cluster takes several requests, and the SDK retries each of them.
 */
function abortStalledRequests(
  { requestHandler }: S3Client['config'],
  idleMs: number,
  firstAnswerMs: number,
): void {
  const handle = requestHandler.handle.bind(requestHandler);
  let hasAnswered = false;
  let silentUntil = 0;
  const send: typeof handle = (request, options) =>
    withTimeout(hasAnswered ? idleMs : firstAnswerMs, (attempt) => {
      const { body } = request as { readonly body: unknown };
      const isLarge = Buffer.isBuffer(body) && body.length > SLICE_BYTES;
      const sent = isLarge ? { ...request, body: streamUpload([body], attempt) } : request;
      return handle(sent, { ...options, abortSignal: attempt.signal });
    });
  requestHandler.handle = async (request, options) => {
    if (!hasAnswered && Date.now() < silentUntil) throw new Error(`no response within ${firstAnswerMs} ms`);
    const answer = await send(request, options).catch((error: unknown) => {
      if (!hasAnswered && isSilence(error)) silentUntil = Date.now() + SILENCE_MS;
      throw error;
    });
    hasAnswered = true;
    const response = answer.response as { body: unknown };
    if (response.body instanceof IncomingMessage) response.body = await download(response.body, idleMs);
    return answer;
  };
}

/** The SDK also reports a connection that the server closed as a `TimeoutError`. */
function isSilence(error: unknown): boolean {
  const isReset = errorCodes(error).some((code) => code === 'ECONNRESET' || code === 'EPIPE');
  return error instanceof Error && error.name === 'TimeoutError' && !isReset;
}

async function download(body: IncomingMessage, idleMs: number): Promise<Readable> {
  try {
    const chunks = await withTimeout(idleMs, (attempt) => readChunks(body, attempt));
    return Readable.from(chunks, { objectMode: false });
  } catch (error) {
    body.destroy();
    throw error;
  }
}
