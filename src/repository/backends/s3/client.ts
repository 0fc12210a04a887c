import { Readable } from 'node:stream';
import {
  type $Command,
  GetObjectCommand,
  ListObjectsV2Command,
  ListObjectVersionsCommand,
  S3Client,
  type S3ClientConfig,
  type S3ClientResolvedConfig,
  type ServiceInputTypes,
  type ServiceOutputTypes,
} from '@aws-sdk/client-s3';
import { omitUndefined } from '../../../core/compare.ts';
import { PortError } from '../../../core/errors.ts';
import { readCredentialReply, readXmlReply } from '../../../system/input.ts';
import { hasProxyVariable } from '../../../system/proxy.ts';
import type { BucketOptions } from '../bucketRepository.ts';
import { missingCredentials, selectEnvironment } from '../credentials.ts';
import {
  type Attempt,
  isUnframed,
  type ReplyHeaders,
  readChunks,
  SLICE_BYTES,
  streamUpload,
} from '../progress.ts';
import { findEnvironmentEndpoint } from './environment.ts';
import { trustPrivateCa } from './privateCa.ts';
import { EnvironmentAgent, POOL } from './proxyAgent.ts';

export interface S3ClientOptions extends BucketOptions {
  readonly region?: string;
  readonly pathStyle?: boolean;
  readonly caFile?: string;
}

/** Creates a client that tries each request once, because `Requester` must know about every attempt. */
export function createS3Client(url: string, options: S3ClientOptions): S3Client {
  const { endpoint, region, pathStyle, requestTimeoutMs = 30_000 } = options;
  const secureContext = trustPrivateCa(url, options);
  const needsAgent = hasProxyVariable() || secureContext !== undefined;
  const client: S3Client = new S3Client({
    ...(endpoint === undefined ? {} : { endpoint, region: region ?? process.env.AWS_REGION ?? 'us-east-1' }),
    ...(region === undefined ? {} : { region }),
    ...selectCredentials(url, options),
    ...limitCredentialReplies(() => client),
    forcePathStyle: pathStyle ?? (endpoint !== undefined || hasSelfHostedEndpoint()),
    maxAttempts: 1,
    retryMode: 'standard',
    // Callers check everything that they read against its own digest, so hashing it here as well would add
    // nothing.
    responseChecksumValidation: 'WHEN_REQUIRED',
    // `HttpProxyAgent` sends the headers twice if the request asks for `100 Continue`, and the SDK waits for
    // that response only with its own agents.
    ...(needsAgent && { expectContinueHeader: false }),
    requestHandler: {
      connectionTimeout: Math.min(requestTimeoutMs, 5_000),
      httpAgent: needsAgent ? new EnvironmentAgent(requestTimeoutMs) : POOL,
      httpsAgent: needsAgent ? new EnvironmentAgent(requestTimeoutMs, secureContext) : POOL,
    },
  });
  signByChecksum(client);
  return client;
}

/**
 * Whether the environment names a store such as `http://minio:9000`, which has no host name for each bucket.
 * Other addresses keep the SDK's default, because some public services refuse a bucket in the path.
 */
function hasSelfHostedEndpoint(): boolean {
  const endpoint = findEnvironmentEndpoint() ?? '';
  if (!URL.canParse(endpoint)) return false;
  const { hostname, port } = new URL(endpoint);
  return port !== '' || !hostname.includes('.') || /\.(svc|local)$/.test(hostname);
}

/** The client passes this to its provider chain, which otherwise reads each file only once per process. */
const UNCACHED = { ignoreCache: true };

/** The provider chain passes `clientConfig` to the clients that it creates for STS and for single sign-on. */
function limitCredentialReplies(parent: () => S3Client): object {
  const handle: S3ClientResolvedConfig['requestHandler']['handle'] = async (request, options) => {
    const result = await parent().config.requestHandler.handle(request, options);
    const response: RawResponse = result.response;
    response.body = Readable.from([await readCredentialReply(response.body)]);
    return result;
  };
  return { clientConfig: { requestHandler: { handle } } };
}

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

export type Sender = <Input extends ServiceInputTypes, Output extends ServiceOutputTypes>(
  command: $Command<Input, Output, S3ClientResolvedConfig, ServiceInputTypes, ServiceOutputTypes>,
  attempt: Attempt,
) => Promise<Output>;

/** Sends commands, and reports the progress of their uploads and downloads, so that only a stall times out. */
export function createSender(client: S3Client): Sender {
  return (command, attempt) => {
    command.middlewareStack.add(
      (next) => async (args) => {
        // Preparing the first request takes the SDK a while, which must not count against the server.
        attempt.progress();
        const request = args.request as { readonly method: string; body: unknown };
        if (Buffer.isBuffer(request.body) && request.body.length > SLICE_BYTES)
          request.body = streamUpload([request.body], attempt);
        const result = await next(args);
        attempt.progress();
        const response = result.response as RawResponse;
        const isObject = command instanceof GetObjectCommand && response.statusCode < 300;
        const isListing =
          command instanceof ListObjectsV2Command || command instanceof ListObjectVersionsCommand;
        response.body = Readable.from(
          isObject
            ? await readChunks(response.body, attempt, () => response.headers)
            : [
                await readXml(
                  response,
                  attempt,
                  isListing || (request.method === 'GET' && isUnframed(response.headers)),
                ),
              ],
        );
        assertFromStore(response);
        return result;
      },
      // This is the last middleware: the request is already signed, and the response is not yet parsed.
      { step: 'deserialize', priority: 'low' },
    );
    return client.send(command, { abortSignal: attempt.signal });
  };
}

interface RawResponse {
  readonly statusCode: number;
  readonly headers: ReplyHeaders;
  body: Readable;
}

/** The SDK rejects XML that was cut off, but it would take an empty body for an empty listing. */
async function readXml(response: RawResponse, attempt: Attempt, needsBody: boolean): Promise<Buffer> {
  const xml = await readXmlReply(response.body, attempt);
  if (needsBody && response.statusCode === 200 && !/<[^?]/.test(xml.toString('latin1', 0, 1024)))
    throw new Error('the reply ended before its body');
  return xml;
}

/** The SDK would take a proxy's web page for an empty listing, an object or a successful write. */
function assertFromStore({ statusCode, headers }: RawResponse): void {
  if (statusCode !== 200 || !headers['content-type']?.startsWith('text/html') || headers.etag) return;
  throw new PortError('unavailable', {
    subject: 's3',
    message:
      'the reply is a web page, so it is not from an S3 store. Check the endpoint, and any proxy before it',
    isTransient: false,
  });
}
