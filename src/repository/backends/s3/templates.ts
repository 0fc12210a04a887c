import type { S3Client } from '@aws-sdk/client-s3';
import type { Attempt } from '../progress.ts';
import { type Exchange, type Received, type SdkRequest, transmit } from './client.ts';

type Method = 'GET' | 'HEAD' | 'PUT';

interface Template {
  readonly request: SdkRequest;
  /** The request's path without the object's name. */
  readonly directory: string;
  readonly region: string;
  readonly expiresAt: number;
}

/** The SDK measures the server's clock whenever it sends a request, so it must not be skipped for long. */
const TEMPLATE_MS = 1_000;
/** Such a name appears unchanged in a URL. */
const PLAIN_NAME = /^[\w./-]+$/;
/** The scope of a plain Signature Version 4. Directory buckets and multi-region access points have others. */
const SCOPE = /^AWS4-HMAC-SHA256 Credential=[^,]*\/\d{8}\/([^/]+)\/s3\/aws4_request,/;

/**
 * Sends a request that differs from a recent one only in its object. For a small object, the SDK spends most
 * of its time on resolving the endpoint and building the request. A copy needs only the SDK's signer and its
 * connections. The SDK must still interpret any response but a plain success.
 */
export class RequestTemplates {
  readonly #config: S3Client['config'];
  readonly #templates = new Map<Method, Template>();
  #signer: ReturnType<S3Client['config']['signer']> | undefined;

  constructor({ config }: S3Client) {
    this.#config = config;
  }

  /** Returns the observer for a command whose request can serve as the template of its method. */
  learn(method: Method, name: string): NonNullable<Exchange['onSent']> {
    return (request) => {
      const region = SCOPE.exec(request.headers.authorization ?? '')?.[1];
      if (region === undefined || !request.path.endsWith(`/${name}`)) return;
      const directory = request.path.slice(0, -name.length);
      const expiresAt = performance.now() + TEMPLATE_MS;
      this.#templates.set(method, { request: { ...request, body: undefined }, directory, region, expiresAt });
    };
  }

  /** Returns `undefined` without sending anything if there is no recent template. */
  async send(
    method: Method,
    name: string,
    attempt: Attempt,
    content?: { readonly bytes: Buffer; readonly digest: string },
  ): Promise<Received | undefined> {
    const template = this.#templates.get(method);
    if (template === undefined || performance.now() > template.expiresAt || !PLAIN_NAME.test(name))
      return undefined;
    // The signer replaces the date and the signature. The credentials may have changed to some without a token.
    const { 'amz-sdk-invocation-id': _, 'x-amz-security-token': __, ...headers } = template.request.headers;
    if (content !== undefined) {
      headers['content-length'] = String(content.bytes.length);
      headers['x-amz-content-sha256'] = content.digest;
      headers['x-amz-checksum-sha256'] = Buffer.from(content.digest, 'hex').toString('base64');
    }
    this.#signer ??= this.#config.signer();
    const signed = await (await this.#signer).sign(
      { ...template.request, path: template.directory + name, headers, body: content?.bytes },
      {
        signingDate: new Date(Date.now() + this.#config.systemClockOffset),
        signingRegion: template.region,
        signingService: 's3',
      },
    );
    return await transmit(this.#config, signed as SdkRequest, attempt);
  }
}
