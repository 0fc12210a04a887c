import { ArchivedObject, PortError, type PortFailure } from '../../core/errors.ts';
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
}

interface KnownCause {
  /** Matched against the failure's name and message. */
  readonly pattern: RegExp;
  readonly failure: PortFailure;
  readonly isTransient?: boolean;
  readonly type?: typeof PortError;
  /** What the operator can do. It replaces the general advice to check the credentials. */
  readonly advice?: string;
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
    pattern: /^(PermanentRedirect|AuthorizationHeaderMalformed|IllegalLocationConstraintException)\b/,
    failure: 'denied',
    advice: 'The bucket is probably in another region. Check `region` and `endpoint`',
  },
  {
    pattern: /^NotImplemented\b/,
    failure: 'denied',
    advice:
      'The server lacks a feature that this request needs: conditional writes, ' +
      'checksums, encryption or Object Lock',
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
  const text = `${found.name === 'Error' ? 'no answer' : found.name}${status}: ${found.message}`;
  const known = KNOWN_CAUSES.find(({ pattern }) => pattern.test(`${found.name} ${found.message}`));
  if (known === undefined) return new PortError(byStatus(found, writes), { subject, message: text });
  const { failure, isTransient, advice, type: ErrorType = PortError } = known;
  return new ErrorType(failure, {
    subject,
    message: advice === undefined ? text : `${text.replace(/\.$/, '')}. ${advice}`,
    ...(isTransient !== undefined && { isTransient }),
    ...(advice !== undefined && { hint: CORRECT_IT }),
  });
}

function byStatus({ name, status, codes }: StoreFailure, writes: boolean): PortFailure {
  if (status === 404) return 'notFound';
  if (status === 408 || status === 409 || status === 429) return 'unavailable';
  // 501 means that the server does not implement the request, so it has certainly not carried it out.
  if (status !== undefined && ((status >= 300 && status < 500) || status === 501)) return 'denied';
  if (status === undefined && NO_CREDENTIALS.test(name)) return 'denied';
  if (codes.some((code) => NOT_SENT.includes(code)) || tlsFailure(codes) !== undefined) return 'unavailable';
  return writes ? 'outcomeUnknown' : 'unavailable';
}
