import { IncomingMessage } from 'node:http';
import { S3Client } from '@aws-sdk/client-s3';
import { errorCodes } from '../system/network.ts';
import { type BucketOptions, SILENCE_MS } from './BucketRepository.ts';

export interface S3ClientOptions extends BucketOptions {
  readonly region?: string;
  readonly pathStyle?: boolean;
}

/** The number of times that the SDK itself tries one request. */
const ATTEMPTS = 3;
const MEASURABLE_SKEW_MS = 60_000;

/** Creates a client whose requests all end in bounded time. Credentials come from the SDK's default provider chain. */
export function createS3Client(options: S3ClientOptions): S3Client {
  const { endpoint, region, pathStyle = endpoint !== undefined } = options;
  const { requestTimeoutMs = 30_000, firstAnswerMs = 5_000 } = options;
  // At every start, the SDK warns that it will need a newer Node in future. The lock file pins a version that runs
  // here.
  process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED ??= 'true';
  const client = new S3Client({
    ...(endpoint === undefined ? {} : { endpoint, region: region ?? process.env.AWS_REGION ?? 'us-east-1' }),
    ...(region === undefined ? {} : { region }),
    forcePathStyle: pathStyle,
    maxAttempts: ATTEMPTS,
    retryMode: 'standard',
    cacheMiddleware: true,
    // Callers check everything that they read against its own digest, so hashing it here as well would add nothing.
    responseChecksumValidation: 'WHEN_REQUIRED',
    requestHandler: {
      connectionTimeout: Math.min(requestTimeoutMs, 5_000),
      requestTimeout: requestTimeoutMs,
      throwOnRequestTimeout: true,
    },
  });
  // This middleware copies every request and response for a log that we do not use.
  client.middlewareStack.remove('loggerMiddleware');
  signByChecksum(client);
  hurryFirst(client.config, Math.min(firstAnswerMs, requestTimeoutMs));
  abortStalledBodies(client.config, requestTimeoutMs);
  return client;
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
 * Gives the first request a single try with a short timeout. An unhealthy server may accept every connection and never
 * respond, and the waits would add up: observing a cluster takes several requests, and the SDK retries each of them.
 * Once the server has responded, requests get the full timeout that large objects need.
 */
function hurryFirst({ requestHandler }: S3Client['config'], firstAnswerMs: number): void {
  const handle = requestHandler.handle.bind(requestHandler);
  let hasAnswered = false;
  let silentUntil = 0;
  requestHandler.handle = async (request, options) => {
    if (hasAnswered) return await handle(request, options);
    if (Date.now() < silentUntil) throw new Error(`no response within ${firstAnswerMs} ms`);
    try {
      const answer = await handle(request, { ...options, requestTimeout: firstAnswerMs });
      hasAnswered = true;
      return answer;
    } catch (error) {
      // The SDK also reports a connection that the server closed as a `TimeoutError`.
      const isReset = errorCodes(error).some((code) => code === 'ECONNRESET' || code === 'EPIPE');
      if (error instanceof Error && error.name === 'TimeoutError' && !isReset)
        silentUntil = Date.now() + SILENCE_MS;
      throw error;
    }
  };
}

/**
 * The SDK's timeouts end when the response headers arrive. This one limits the silence within the body, so a slow
 * download continues and a stalled one fails.
 */
function abortStalledBodies({ requestHandler }: S3Client['config'], idleMs: number): void {
  const handle = requestHandler.handle.bind(requestHandler);
  requestHandler.handle = async (request, options) => {
    const answer = await handle(request, options);
    const { body } = answer.response as { readonly body: unknown };
    if (body instanceof IncomingMessage && !body.complete)
      body.setTimeout(idleMs, () => body.destroy(new Error(`the response stalled for ${idleMs} ms`)));
    return answer;
  };
}
