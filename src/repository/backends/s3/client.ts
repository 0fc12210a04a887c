import { Readable } from 'node:stream';
import { S3Client, type S3ClientConfig } from '@aws-sdk/client-s3';
import { omitUndefined } from '../../../core/compare.ts';
import { hasProxyVariable } from '../../../system/proxy.ts';
import type { BucketOptions } from '../bucketRepository.ts';
import { missingCredentials, selectEnvironment } from '../credentials.ts';
import { type Attempt, SLICE_BYTES, streamUpload } from '../progress.ts';
import { readResponse, SHARED_READS } from './download.ts';
import { EnvironmentAgent } from './proxyAgent.ts';

export interface S3ClientOptions extends BucketOptions {
  readonly region?: string;
  readonly pathStyle?: boolean;
}

/** Creates a client that tries each request once. Every command must be passed through `during`. */
export function createS3Client(url: string, options: S3ClientOptions): S3Client {
  const { endpoint, region, pathStyle = endpoint !== undefined, requestTimeoutMs = 30_000 } = options;
  // At every start, the SDK warns that it will need a newer Node in future. package.json pins a version that
  // runs on Node 20, and npm chooses the SDK's other packages by the Node version that they declare.
  process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED ??= 'true';
  const client = new S3Client({
    ...(endpoint === undefined ? {} : { endpoint, region: region ?? process.env.AWS_REGION ?? 'us-east-1' }),
    ...(region === undefined ? {} : { region }),
    ...selectCredentials(url, options),
    forcePathStyle: pathStyle,
    maxAttempts: 1,
    retryMode: 'standard',
    cacheMiddleware: true,
    // Callers check everything that they read against its own digest, so hashing it here as well would add
    // nothing.
    responseChecksumValidation: 'WHEN_REQUIRED',
    // `HttpProxyAgent` sends the headers twice if the request asks for `100 Continue`.
    ...(hasProxyVariable() && { expectContinueHeader: false }),
    requestHandler: {
      connectionTimeout: Math.min(requestTimeoutMs, 5_000),
      ...selectAgents(requestTimeoutMs),
    },
  });
  // This middleware copies every request and response for a log that we do not use.
  client.middlewareStack.remove('loggerMiddleware');
  signByChecksum(client);
  reportProgress(client);
  return client;
}

/**
 * Makes a command part of an attempt. The attempt travels with the command, because the SDK builds its
 * middleware anew for every `send` that has options.
 */
export function during<Command extends object>(
  attempt: Attempt,
  command: Command,
  exchange?: Exchange,
): Command {
  return Object.assign(command, { attempt }, exchange);
}

export interface Exchange {
  readonly onSent?: ((request: SdkRequest) => void) | undefined;
  /** The request has already been sent, and the SDK only interprets this response. */
  readonly received?: Received | undefined;
}

export type SdkRequest = Parameters<Awaited<ReturnType<S3Client['config']['signer']>>['sign']>[0];

export interface Received {
  readonly response: { readonly statusCode: number; readonly headers: Record<string, string>; body: unknown };
  readonly chunks: readonly Buffer[];
}

function selectAgents(timeoutMs: number) {
  if (!hasProxyVariable()) return { httpAgent: { onread: SHARED_READS } };
  return { httpAgent: new EnvironmentAgent(timeoutMs), httpsAgent: new EnvironmentAgent(timeoutMs) };
}

/** The client passes this to its provider chain, which otherwise reads each file only once per process. */
const UNCACHED = { ignoreCache: true };

/** Without `credentials`, the SDK's default provider chain applies. */
function selectCredentials(url: string, { credentials }: S3ClientOptions): S3ClientConfig {
  const { envPrefix, profile } = credentials ?? {};
  if (envPrefix === undefined) return { ...UNCACHED, ...omitUndefined({ profile }) };
  const env = selectEnvironment(credentials);
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey } = env;
  if (!accessKeyId || !secretAccessKey)
    throw missingCredentials(url, envPrefix, ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY']);
  const sessionToken = env.AWS_SESSION_TOKEN;
  return { credentials: { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) } };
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
 * Sends the request in place of the SDK's last step, so that the attempt sees the progress of both transfers.
 */
function reportProgress({ middlewareStack, config }: S3Client): void {
  middlewareStack.add(
    () => async (args) => {
      const { attempt, request, received, onSent } = args as typeof args &
        Exchange & { attempt: Attempt; request: SdkRequest };
      if (received === undefined) onSent?.(request);
      const { response, chunks } = received ?? (await transmit(config, request, attempt));
      response.body = Readable.from(chunks, { objectMode: false });
      return { response };
    },
    { step: 'deserialize', priority: 'low' },
  );
}

/** Sends a signed request, and reads the whole response. */
export async function transmit(
  { requestHandler }: S3Client['config'],
  request: SdkRequest,
  attempt: Attempt,
): Promise<Received> {
  // Preparing the first request takes the SDK a while, which must not count against the server.
  attempt.progress();
  const { body } = request;
  const isLarge = Buffer.isBuffer(body) && body.length > SLICE_BYTES;
  const sent = isLarge ? { ...request, body: streamUpload([body], attempt) } : request;
  const { response } = await requestHandler.handle(sent, { abortSignal: attempt.signal });
  attempt.progress();
  return { response, chunks: await readResponse(response.body, attempt) };
}
