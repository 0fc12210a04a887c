import { randomUUID } from 'node:crypto';
import type { S3Client } from '@aws-sdk/client-s3';
import type { Attempt } from '../progress.ts';
import { type Exchange, type Received, type SdkRequest, transmit } from './client.ts';
import { Resigner, type SigningCredentials } from './resigner.ts';

type Method = 'GET' | 'HEAD' | 'PUT';

interface Template {
  readonly request: SdkRequest;
  /** The request's path without the object's name. */
  readonly directory: string;
  readonly expiresAt: number;
  /** The copies carry the request's date, so they stop if the SDK corrects its clock. */
  readonly clockOffset: number;
  signing?: { readonly credentials: SigningCredentials; readonly resigner: Resigner | undefined };
}

/** The SDK measures the server's clock whenever it sends a request, so it must not be skipped for long. */
const TEMPLATE_MS = 1_000;
/** The SDK's measurements of an unchanged clock differ by less than this. */
const CLOCK_NOISE_MS = 10_000;
/** Such a name appears unchanged in a URL. */
const PLAIN_NAME = /^[\w./-]+$/;

/**
 * Sends a request that differs from a recent one only in its object. For a small object, the SDK spends most
 * of its time on resolving the endpoint and building the request. A copy needs only a signature and the SDK's
 * connections. The SDK must still interpret any response but a plain success.
 */
export class RequestTemplates {
  readonly #config: S3Client['config'];
  readonly #templates = new Map<Method, Template>();

  constructor({ config }: S3Client) {
    this.#config = config;
  }

  /** Returns the observer for a command whose request can serve as the template of its method. */
  learn(method: Method, name: string): NonNullable<Exchange['onSent']> {
    return (request) => {
      if (!request.path.endsWith(`/${name}`)) return;
      const headers = Object.entries(request.headers).map(([key, value]) => [key.toLowerCase(), value]);
      this.#templates.set(method, {
        request: { ...request, headers: Object.fromEntries(headers), body: undefined },
        directory: request.path.slice(0, -name.length),
        expiresAt: performance.now() + TEMPLATE_MS,
        clockOffset: this.#config.systemClockOffset,
      });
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
    if (template === undefined || !this.#isCurrent(template) || !PLAIN_NAME.test(name)) return undefined;
    const resigner = findResigner(template, await this.#config.credentials());
    if (resigner === undefined) return undefined;
    const headers: SdkRequest['headers'] = {
      ...template.request.headers,
      'amz-sdk-invocation-id': randomUUID(),
    };
    if (content !== undefined) {
      headers['content-length'] = String(content.bytes.length);
      headers['x-amz-content-sha256'] = content.digest;
      headers['x-amz-checksum-sha256'] = Buffer.from(content.digest, 'hex').toString('base64');
    }
    const request = { ...template.request, path: template.directory + name, headers, body: content?.bytes };
    headers.authorization = resigner.authorize(request);
    return await transmit(this.#config, request, attempt);
  }

  #isCurrent({ expiresAt, clockOffset }: Template): boolean {
    const correctionMs = Math.abs(this.#config.systemClockOffset - clockOffset);
    return performance.now() <= expiresAt && correctionMs < CLOCK_NOISE_MS;
  }
}

/** Returns `undefined` if the template was signed with other credentials, or in an unusual way. */
function findResigner(template: Template, credentials: SigningCredentials): Resigner | undefined {
  if (template.signing?.credentials !== credentials)
    template.signing = { credentials, resigner: Resigner.from(template.request, credentials) };
  return template.signing.resigner;
}
