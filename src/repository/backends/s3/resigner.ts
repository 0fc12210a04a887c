import { createHmac } from 'node:crypto';
import { sha256 } from '../../../core/canonical.ts';
import type { SdkRequest } from './client.ts';

export interface SigningCredentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

/** A plain Signature Version 4. Directory buckets and multi-region access points have other scopes. */
const AUTHORIZATION =
  /^(?<head>AWS4-HMAC-SHA256 Credential=[^,]*\/(?<scope>\d{8}\/[^/]+\/s3\/aws4_request), SignedHeaders=(?<names>[^,]+), Signature=)/;

/**
 * Signs variants of a request that the SDK has just signed. They keep its date, credentials and list of signed
 * headers, so a signature takes two hashes. The SDK's signer would derive all of these again.
 */
export class Resigner {
  readonly #head: string;
  readonly #scope: string;
  readonly #names: readonly string[];
  readonly #query: string;
  readonly #key: Buffer;

  /** Returns `undefined` unless the result reproduces the SDK's signature of this request. */
  static from(request: SdkRequest, credentials: SigningCredentials): Resigner | undefined {
    const { authorization = '', 'x-amz-security-token': token = '' } = request.headers;
    const { accessKeyId, sessionToken = '' } = credentials;
    if (token !== sessionToken || !authorization.includes(` Credential=${accessKeyId}/`)) return undefined;
    const resigner = new Resigner(request, credentials);
    return resigner.authorize(request) === authorization ? resigner : undefined;
  }

  private constructor({ headers, query = {} }: SdkRequest, { secretAccessKey }: SigningCredentials) {
    const {
      head = '',
      scope = '',
      names = '',
    } = AUTHORIZATION.exec(headers.authorization ?? '')?.groups ?? {};
    this.#head = head;
    this.#scope = scope;
    this.#names = names.split(';');
    this.#query = Object.entries(query)
      .map(([name, value]) => `${name}=${value}`)
      .join('&');
    this.#key = scope.split('/').reduce(hmac, Buffer.from(`AWS4${secretAccessKey}`));
  }

  /** Returns the `authorization` header. The path and the values of the headers must need no escaping. */
  authorize({ method, path, headers }: SdkRequest): string {
    const lines = this.#names.map((name) => `${name}:${headers[name]}\n`).join('');
    const canonical = [
      method,
      path,
      this.#query,
      lines,
      this.#names.join(';'),
      headers['x-amz-content-sha256'],
    ];
    const signed = ['AWS4-HMAC-SHA256', headers['x-amz-date'], this.#scope, sha256(canonical.join('\n'))];
    return this.#head + createHmac('sha256', this.#key).update(signed.join('\n')).digest('hex');
  }
}

function hmac(key: Buffer, text: string): Buffer {
  return createHmac('sha256', key).update(text).digest();
}
