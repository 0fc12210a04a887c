import type { HeadObjectCommandOutput, PutObjectCommandInput } from '@aws-sdk/client-s3';
import { PortError, type PortFailure } from '../core/errors.ts';
import { errorCodes, NOT_SENT } from '../system/network.ts';

interface S3Failure {
  readonly name: string;
  readonly message: string;
  readonly status: number | undefined;
  readonly codes: readonly string[];
  /** The missing bucket, if the server names it. */
  readonly bucket?: string;
}

/** The error names with which the SDK reports that it has no usable credentials. */
const NO_CREDENTIALS = /Credential|TokenProvider|SSO/i;
const WRONG_BYTES =
  /BadDigest|InvalidDigest|XAmzContentSHA256Mismatch|XAmzContentChecksumMismatch|Checksum mismatch/i;

export function statusOf(error: unknown): number | undefined {
  return describe(error).status;
}

export function isMissingKey(error: unknown): boolean {
  const { name, status } = describe(error);
  // A missing bucket must not be mistaken for a missing object.
  return status === 404 && name !== 'NoSuchBucket';
}

/**
 * Converts an SDK error to a `PortError`. If `writes` is set, a lost response means that the outcome is unknown. The
 * message quotes nothing from the request, which may hold secrets.
 */
export function translate(subject: string, error: unknown, { writes }: { writes: boolean }): PortError {
  if (error instanceof PortError) return error;
  const text = describe(error);
  const status = text.status === undefined ? '' : ` (${text.status})`;
  const name = text.name === 'Error' ? 'no answer' : text.name;
  const message = `${name}${status}: ${text.message}${text.bucket === undefined ? '' : ` (${text.bucket})`}`;
  return new PortError(toFailure(text, writes), { subject, message, cause: error });
}

function toFailure({ name, message, status, codes }: S3Failure, writes: boolean): PortFailure {
  if (WRONG_BYTES.test(`${name} ${message}`)) return 'corrupt';
  if (status === 404) return 'notFound';
  if (status === 409 || status === 429 || name === 'SlowDown') return 'unavailable';
  if (status !== undefined && status >= 300 && status < 500) return 'denied';
  if (status === undefined && NO_CREDENTIALS.test(name)) return 'denied';
  if (codes.some((code) => NOT_SENT.includes(code))) return 'unavailable';
  return writes ? 'outcomeUnknown' : 'unavailable';
}

function describe(error: unknown): S3Failure {
  if (!(error instanceof Error))
    return { name: 'Error', message: String(error), status: undefined, codes: [] };
  const metadata = '$metadata' in error ? (error.$metadata as { httpStatusCode?: number }) : undefined;
  return {
    name: error.name,
    message: error.message,
    status: metadata?.httpStatusCode,
    codes: errorCodes(error),
    ...('BucketName' in error && { bucket: String(error.BucketName) }),
  };
}

/** The server-side encryption to request from S3. */
export interface Encryption {
  readonly algorithm: 'AES256' | 'aws:kms';
  readonly kmsKeyId?: string;
}

/** How long a version cannot be deleted or overwritten. In `compliance` mode, this also binds the account's owner. */
export interface Retention {
  readonly mode: 'governance' | 'compliance';
  readonly days: number;
}

export interface Protection {
  readonly encryption?: Encryption;
  readonly retention?: Retention;
}

const DAY_MS = 86_400_000;

export function encryptionHeaders(encryption: Encryption | undefined): Partial<PutObjectCommandInput> {
  if (encryption === undefined) return {};
  const { algorithm, kmsKeyId } = encryption;
  return { ServerSideEncryption: algorithm, ...(kmsKeyId === undefined ? {} : { SSEKMSKeyId: kmsKeyId }) };
}

export function retentionHeaders(
  retention: Retention | undefined,
  now: number,
): Partial<PutObjectCommandInput> {
  if (retention === undefined) return {};
  return {
    ObjectLockMode: retention.mode === 'compliance' ? 'COMPLIANCE' : 'GOVERNANCE',
    ObjectLockRetainUntilDate: new Date(now + retention.days * DAY_MS),
  };
}

/** Compares the encryption in an object's metadata with the encryption that was requested. */
export function encryptionProblems(
  { algorithm, kmsKeyId }: Encryption,
  head: Pick<HeadObjectCommandOutput, 'ServerSideEncryption' | 'SSEKMSKeyId'>,
): string[] {
  const is = head.ServerSideEncryption;
  if (is !== algorithm)
    return [`Encryption with ${algorithm} was requested, but the store reports ${is ?? 'no encryption'}.`];
  const isOtherKey =
    kmsKeyId !== undefined && head.SSEKMSKeyId !== undefined && !head.SSEKMSKeyId.endsWith(kmsKeyId);
  return isOtherKey ? ['It encrypts with a different key than the configured one.'] : [];
}
