import type { HeadObjectCommandOutput, PutObjectCommandInput } from '@aws-sdk/client-s3';
import { PortError, type PortFailure } from '../core/errors.ts';
import { errorCodes, NOT_SENT } from '../system/network.ts';

interface S3Failure {
  readonly name: string;
  readonly message: string;
  readonly status: number | undefined;
  readonly codes: readonly string[];
  /** Where the server names it: the bucket that is not there. */
  readonly bucket?: string;
}

/** Names under which the SDK says that it has no usable credentials. */
const NO_CREDENTIALS = /Credential|TokenProvider|SSO/i;
const WRONG_BYTES =
  /BadDigest|InvalidDigest|XAmzContentSHA256Mismatch|XAmzContentChecksumMismatch|Checksum mismatch/i;

export function statusOf(error: unknown): number | undefined {
  return describe(error).status;
}

export function isMissingKey(error: unknown): boolean {
  const { name, status } = describe(error);
  // A bucket that is not there must not look like one without the object.
  return status === 404 && name !== 'NoSuchBucket';
}

/** `writes`: a lost answer leaves open whether it was done. Nothing of the request is repeated: it may hold secrets. */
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

/** What S3 is asked to encrypt with. */
export interface Encryption {
  readonly algorithm: 'AES256' | 'aws:kms';
  readonly kmsKeyId?: string;
}

/** How long nobody may delete or overwrite a version. `compliance`: not even the account's owner. */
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

/** What an object says of itself, against what was asked. */
export function encryptionProblems(
  { algorithm, kmsKeyId }: Encryption,
  head: Pick<HeadObjectCommandOutput, 'ServerSideEncryption' | 'SSEKMSKeyId'>,
): string[] {
  const is = head.ServerSideEncryption;
  if (is !== algorithm)
    return [`It was asked to encrypt with ${algorithm}, and says ${is ?? 'nothing of it'}.`];
  const isOtherKey =
    kmsKeyId !== undefined && head.SSEKMSKeyId !== undefined && !head.SSEKMSKeyId.endsWith(kmsKeyId);
  return isOtherKey ? ['It encrypts with another key than the one that was named.'] : [];
}
