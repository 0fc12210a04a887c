import type { HeadObjectCommandOutput, PutObjectCommandInput } from '@aws-sdk/client-s3';
import { PortError } from '../../../core/errors.ts';
import { errorCodes } from '../../../system/network.ts';
import { CORRECT_IT, type StoreFailure, toPortError } from '../bucketFailures.ts';

export function statusOf(error: unknown): number | undefined {
  return describe(error).status;
}

export function isMissingKey(error: unknown): boolean {
  const { name, status } = describe(error);
  // A missing bucket must not be mistaken for a missing object.
  return status === 404 && name !== 'NoSuchBucket';
}

/** Whether the server will never answer this request: it lacks the feature, or the account lacks the permission. */
export function isUnsupported(error: unknown): boolean {
  return translate('', error, { writes: false }).failure === 'denied';
}

/** Converts an SDK error to a `PortError`. `locks` says that the request asked for a retention period. */
export function translate(
  subject: string,
  error: unknown,
  { writes, locks = false }: { readonly writes: boolean; readonly locks?: boolean },
): PortError {
  if (error instanceof PortError) return error;
  const found = describe(error);
  // AWS says that the Object Lock configuration is missing. Ceph sends the same code without a message.
  if (locks && found.name === 'InvalidRequest' && /object ?lock|^UnknownError/i.test(found.message)) {
    const message =
      'the bucket does not have Object Lock, which `repository.retention` requires. Enable it, or remove the setting';
    return new PortError('denied', { subject, message, hint: CORRECT_IT, cause: error });
  }
  return toPortError(subject, found, { writes, cause: error });
}

function describe(error: unknown): StoreFailure {
  if (!(error instanceof Error))
    return { name: 'Error', message: String(error), status: undefined, codes: [] };
  const metadata = '$metadata' in error ? (error.$metadata as { httpStatusCode?: number }) : undefined;
  const status = metadata?.httpStatusCode;
  return {
    name: error.name,
    message: 'BucketName' in error ? `${error.message} (${String(error.BucketName)})` : error.message,
    // If a successful response breaks off, the SDK still attaches its status.
    status: status !== undefined && status < 300 ? undefined : status,
    codes: errorCodes(error),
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

export const DAY_MS = 86_400_000;

export function encryptionHeaders(encryption: Encryption | undefined): Partial<PutObjectCommandInput> {
  if (encryption === undefined) return {};
  const { algorithm, kmsKeyId } = encryption;
  return { ServerSideEncryption: algorithm, ...(kmsKeyId === undefined ? {} : { SSEKMSKeyId: kmsKeyId }) };
}

export function lockMode({ mode }: Retention): 'COMPLIANCE' | 'GOVERNANCE' {
  return mode === 'compliance' ? 'COMPLIANCE' : 'GOVERNANCE';
}

export function retentionHeaders(
  retention: Retention | undefined,
  now: number,
): Partial<PutObjectCommandInput> {
  if (retention === undefined) return {};
  return {
    ObjectLockMode: lockMode(retention),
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
  // S3 reports the ARN of the key. Only KMS could tell which key an alias refers to, so an alias is not compared.
  const isComparable = kmsKeyId !== undefined && !/(^|:)alias\//.test(kmsKeyId);
  const isOtherKey = isComparable && head.SSEKMSKeyId !== undefined && !head.SSEKMSKeyId.endsWith(kmsKeyId);
  return isOtherKey ? ['It encrypts with a different key than the configured one.'] : [];
}
