import { X509Certificate } from 'node:crypto';
import tls, { type SecureContext } from 'node:tls';
import { messageOf, PortError } from '../../../core/errors.ts';
import { filesNow } from '../../../system/files.ts';
import { readSecretFile } from '../../../system/input.ts';
import { CORRECT_IT } from '../bucketFailures.ts';
import type { BucketOptions } from '../bucketRepository.ts';
import { selectEnvironment } from '../credentials.ts';

/**
 * Returns a getter for a TLS context that trusts the current content of `caFile` or `AWS_CA_BUNDLE`, or
 * `undefined` if neither applies. Node's usual CAs stay trusted, because the variable also applies to a second
 * store, and the SDK may request its credentials from a public service.
 */
export function trustPrivateCa(
  url: string,
  { caFile, credentials, endpoint = '', warn }: BucketOptions & { readonly caFile?: string },
): (() => SecureContext) | undefined {
  const file = caFile || selectEnvironment(credentials).AWS_CA_BUNDLE || process.env.AWS_CA_BUNDLE;
  if (!file || /^http:/i.test(endpoint)) return undefined;
  const explain = (error: unknown): string =>
    `cannot use ${file} (${caFile ? '`caFile`' : 'AWS_CA_BUNDLE'}): ${messageOf(error)}`;
  try {
    const current = filesNow(
      [file],
      (): { text: string; context?: SecureContext } => ({ text: readCertificates(file) }),
      (error) => warn?.(`${explain(error)}. The previous certificates stay in use.`),
    );
    return () => {
      const ca = current();
      // Parsing all the certificates takes about 0.1 s, and many commands never contact the store.
      ca.context ??= tls.createSecureContext({ ca: [ca.text, ...listDefaultCas()] });
      return ca.context;
    };
  } catch (error) {
    throw new PortError('denied', { subject: `open ${url}`, message: explain(error), hint: CORRECT_IT });
  }
}

/** Node would silently ignore a file that holds no certificate. */
function readCertificates(file: string): string {
  const text = readSecretFile(file);
  try {
    new X509Certificate(text);
  } catch {
    throw new Error('it holds no certificate in PEM format');
  }
  return text;
}

function listDefaultCas(): readonly string[] {
  // Node has this function from version 22.15 on.
  const { getCACertificates } = tls as { getCACertificates?: () => string[] };
  if (getCACertificates !== undefined) return getCACertificates();
  const extra = process.env.NODE_EXTRA_CA_CERTS;
  try {
    return extra ? [...tls.rootCertificates, readSecretFile(extra)] : tls.rootCertificates;
  } catch {
    // Node has already warned about the unreadable file.
    return tls.rootCertificates;
  }
}
