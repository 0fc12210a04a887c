import type { HeadObjectCommandOutput, PutObjectCommandInput } from '@aws-sdk/client-s3';
import { PortError } from '../../../core/errors.ts';
import { DAY_MS } from '../../../core/quantities.ts';
import { CORRECT_IT } from '../bucketFailures.ts';

/**
 * The metadata of objects that `put` writes. They are written without a lock, because they may be
 * overwritten.
 */
export const REPLACEABLE = { 'vlog-dr': 'replaceable' } as const;

/** Returns an error handler for a request that asks for a retention period. */
export function explainMissingLock(subject: string): (error: unknown) => never {
  return (error) => {
    // AWS says that the Object Lock configuration is missing. Ceph sends the same code without a message.
    const isMissing =
      error instanceof Error &&
      error.name === 'InvalidRequest' &&
      /object ?lock|^UnknownError/i.test(error.message);
    if (!isMissing) throw error;
    const message =
      'the bucket does not have Object Lock, which `repository.retention` requires. ' +
      'Enable it, or remove the setting';
    throw new PortError('denied', { subject, message, hint: CORRECT_IT });
  };
}

/** The server-side encryption to request from S3. */
export interface Encryption {
  readonly algorithm: 'AES256' | 'aws:kms';
  readonly kmsKeyId?: string;
}

/**
 * How long a version cannot be deleted or overwritten. In `compliance` mode, this also binds the account's
 * owner.
 */
export interface Retention {
  readonly mode: 'governance' | 'compliance';
  readonly days: number;
}

export interface Protection {
  readonly encryption?: Encryption;
  readonly retention?: Retention;
}

export function encryptionHeaders(encryption: Encryption | undefined): Partial<PutObjectCommandInput> {
  if (encryption === undefined) return {};
  const { algorithm, kmsKeyId } = encryption;
  return { ServerSideEncryption: algorithm, ...(kmsKeyId === undefined ? {} : { SSEKMSKeyId: kmsKeyId }) };
}

export function lockMode({ mode }: Retention): 'COMPLIANCE' | 'GOVERNANCE' {
  return mode === 'compliance' ? 'COMPLIANCE' : 'GOVERNANCE';
}

export function retentionHeaders(retention: Retention, now: number): Partial<PutObjectCommandInput> {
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
  // S3 reports the ARN of the key. Only KMS could tell which key an alias refers to, so an alias is not
  // compared.
  const isComparable = kmsKeyId !== undefined && !/(^|:)alias\//.test(kmsKeyId);
  const isOtherKey = isComparable && head.SSEKMSKeyId !== undefined && !head.SSEKMSKeyId.endsWith(kmsKeyId);
  return isOtherKey ? ['It encrypts with a different key than the configured one.'] : [];
}
