import { ArchivedObject, PortError, type PortFailure, RepositoryFull } from '../../core/errors.ts';
import { listOf } from '../../core/text.ts';
import { NOT_SENT, tlsFailure } from '../../system/network.ts';

/** A failed request to an object store, in terms that are common to S3, Google Cloud Storage and Azure. */
export interface StoreFailure {
  /** The service's error code, or the name of the SDK's error. */
  readonly name: string;
  readonly message: string;
  /** Absent if no response arrived. */
  readonly status: number | undefined;
  /** Node's error codes, such as `ECONNREFUSED`. */
  readonly codes: readonly string[];
  /**
   * Whether the SDK has corrected the cause, such as the offset of its clock, so that a retry may succeed.
   */
  readonly isCorrected?: boolean;
  /** The bucket's region, if the response names it. */
  readonly region?: string | undefined;
  /** Advice that applies only to this service. It replaces any other. */
  readonly advice?: string | undefined;
}

interface Cause {
  readonly failure: PortFailure;
  readonly isTransient?: boolean;
  readonly type?: typeof PortError;
  /** What the operator can do. It replaces the general advice to check the credentials. */
  readonly advice?: string;
}

interface KnownCause extends Cause {
  /** Matched against the failure's name and message. */
  readonly pattern: RegExp;
}

/**
 * Failures whose status is misleading. The services mostly answer 400 or 403, although the credentials are
 * fine. The server has rejected the request in each case, so it had no effect.
 */
const KNOWN_CAUSES: readonly KnownCause[] = [
  {
    pattern:
      /BadDigest|InvalidDigest|XAmzContent(SHA256|Checksum)Mismatch|Checksum mismatch|Md5Mismatch|doesn't match calculated/i,
    failure: 'corrupt',
  },
  {
    pattern:
      /^(RequestTimeout|IncompleteBody|SlowDown|(KMS\.)?ThrottlingException|(user)?RateLimitExceeded)\b/i,
    failure: 'unavailable',
  },
  {
    pattern: /^(InvalidObjectState|BlobArchived|BlobBeingRehydrated)\b/,
    failure: 'unavailable',
    isTransient: false,
    type: ArchivedObject,
    advice:
      'The object is in an archive storage class. ' +
      'Restore it there, and exclude the repository from the lifecycle rule that archived it',
  },
  {
    pattern: /^RequestTimeTooSkewed\b/,
    failure: 'denied',
    advice: "This machine's clock differs too much from the server's. Correct the clock",
  },
  {
    pattern: /^Error Region is missing/,
    failure: 'unavailable',
    isTransient: false,
    advice: 'Set `region` or AWS_REGION. Most self-hosted stores accept us-east-1',
  },
  {
    pattern: /the server expects HTTPS/,
    failure: 'denied',
    advice: 'Write `endpoint` with https://',
  },
  {
    pattern: /SSL routines.*(wrong version number|packet length too long)/,
    failure: 'unavailable',
    isTransient: false,
    advice: 'The server does not use TLS on this port. Check the scheme and the port of `endpoint`',
  },
  {
    pattern: /^NotImplemented\b/,
    failure: 'denied',
    advice:
      'The server lacks a feature that this request needs: conditional writes, ' +
      'checksums, encryption or Object Lock',
  },
  {
    pattern: /^(QuotaExceeded|XMinioAdminBucketQuotaExceeded|XMinioStorageFull|InsufficientStorage)\b/,
    failure: 'unavailable',
    isTransient: false,
    type: RepositoryFull,
  },
  {
    pattern: /^KMS\./,
    failure: 'denied',
    advice: 'The KMS key cannot be used. Check `repository.encryption.kmsKeyId` and the state of the key',
  },
  {
    pattern: /^(BlobImmutableDueTo\w+|retentionPolicyNotMet)\b/,
    failure: 'denied',
    advice: "The bucket's retention policy protects the object. Wait until its retention period has ended",
  },
];

/** The hint of an error whose message already says what to do. */
export const CORRECT_IT = 'Correct this, and then run `vlog-dr doctor`.';

const WRITE_DENIED =
  "Check the account's permissions. If the bucket's policy demands server-side encryption, set " +
  '`repository.encryption`; `vlog-dr doctor` finds the algorithm.';

const WRONG_REGION = /^(AuthorizationHeaderMalformed|IllegalLocationConstraintException)$/;

/** The errors with which the SDKs report that they have no usable credentials. */
const NO_CREDENTIALS = /Credential|TokenProvider|SSO/i;

/**
 * Converts a failure to a `PortError`. If `writes` is set, a lost response means that the outcome is unknown.
 * The message quotes nothing from the request, which may hold secrets.
 */
export function toPortError(
  subject: string,
  found: StoreFailure,
  { writes }: { readonly writes: boolean },
): PortError {
  const status = found.status === undefined ? '' : ` (${found.status})`;
  const untrusted = explainTls(found);
  const unnamed = found.status === undefined ? 'no answer' : 'unexpected response';
  const name = found.name === 'Error' ? unnamed : found.name;
  const text = `${untrusted === undefined ? name : 'TLS failed'}${status}: ${found.message.trim()}`;
  const cause: Cause = KNOWN_CAUSES.find(({ pattern }) => pattern.test(`${found.name} ${found.message}`)) ??
    untrusted ??
    explainRedirect(found) ?? { failure: byStatus(found, writes) };
  const { failure, isTransient, type: ErrorType = PortError } = cause;
  const advice = found.advice ?? cause.advice;
  return new ErrorType(failure, {
    subject,
    message: advice === undefined ? text : `${text.replace(/\.$/, '')}. ${advice}`,
    ...(isTransient !== undefined && { isTransient }),
    ...(writes && found.name === 'AccessDenied' && { hint: WRITE_DENIED }),
    ...(advice !== undefined && { hint: CORRECT_IT }),
  });
}

/**
 * A rejected certificate ends the handshake, so no request was sent. Other TLS errors, such as a damaged
 * record, can occur after the server has carried out the request.
 */
function explainTls({ codes }: StoreFailure): Cause | undefined {
  const meaning = tlsFailure(codes.filter((code) => /CERT|^UNABLE_TO_|UNKNOWN_CA|HANDSHAKE/.test(code)));
  if (meaning === undefined) return undefined;
  const isUnknownCa = codes.some((code) => /SELF_SIGNED|^UNABLE_TO_|^CERT_SIGNATURE/.test(code));
  const advice = isUnknownCa
    ? "This machine does not trust the CA of the store's certificate. Name the CA's file in " +
      '`repository.caFile` or AWS_CA_BUNDLE for S3, or in NODE_EXTRA_CA_CERTS for any store'
    : `The store is reachable, but ${meaning}`;
  return { failure: 'unavailable', isTransient: false, advice };
}

/** A redirect is never followed, because the backups would go to a host that is not configured. */
function explainRedirect({ name, status = 0, region }: StoreFailure): Cause | undefined {
  const isRedirect = status >= 300 && status < 400;
  if (!isRedirect && !WRONG_REGION.test(name)) return undefined;
  const sentences = listOf(
    isRedirect ? 'The store redirects the request' : 'The request was probably signed for the wrong region',
    region !== undefined && `The bucket is in the region ${region}`,
    'Check `region` and `endpoint`',
  );
  return { failure: 'denied', advice: sentences.join('. ') };
}

function byStatus({ name, status, codes }: StoreFailure, writes: boolean): PortFailure {
  if (status === 404) return 'notFound';
  if (status === 408 || status === 409 || status === 429) return 'unavailable';
  // 501 means that the server does not implement the request, so it has certainly not carried it out.
  if (status !== undefined && ((status >= 300 && status < 500) || status === 501)) return 'denied';
  if (status === undefined && NO_CREDENTIALS.test(name)) return 'denied';
  if (codes.some((code) => NOT_SENT.includes(code))) return 'unavailable';
  return writes ? 'outcomeUnknown' : 'unavailable';
}
