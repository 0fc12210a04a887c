import { PutObjectRetentionCommand } from '@aws-sdk/client-s3';
import { isPortError } from '../../../core/errors.ts';
import { DAY_MS } from '../../../core/quantities.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { LOCK_LEAD_MS, type Locks } from '../../repository.ts';
import type { Requester } from '../requester.ts';
import type { S3Bucket } from './bucket.ts';
import { explainMissingLock, lockMode, type Retention } from './protection.ts';
import type { Lock, S3Versions } from './versions.ts';

/**
 * A lock is extended this far beyond the retention period, so that most backups need no request for it. This
 * must stay below the extra day for which a prune leaves old backups alone.
 */
const SLACK_MS = DAY_MS / 2;
const PARALLEL_REQUESTS = 16;
const FORGET_EVERY_MS = DAY_MS / 24;

interface S3LocksOptions {
  readonly bucket: S3Bucket;
  readonly requests: Requester;
  readonly versions: S3Versions;
  readonly prefix: string;
  readonly retention: Retention;
}

/** S3 locks each object version until its own date, which can be moved later but never earlier. */
export class S3Locks implements Locks {
  readonly #deps: S3LocksOptions;
  /** For each key, a time until which the object is known to be locked. */
  readonly #lockedUntil = new Map<string, number>();
  #forgottenAt = 0;

  constructor(deps: S3LocksOptions) {
    this.#deps = deps;
  }

  async extend(keys: readonly string[]): Promise<void> {
    this.#forgetExpiring();
    await TaskPool.each([...new Set(keys)], PARALLEL_REQUESTS, async (key) => {
      if ((this.#lockedUntil.get(key) ?? 0) >= this.#endOfPeriod() + LOCK_LEAD_MS) return;
      const until = await this.#extendOne(this.#deps.prefix + key);
      if (until !== undefined) this.#lockedUntil.set(key, until);
    });
  }

  async isLocked(key: string): Promise<boolean> {
    const { versions, prefix } = this.#deps;
    return (await versions.findRetained(await versions.history(prefix + key))) !== undefined;
  }

  /** A lock that must be extended again saves no request, so only the objects that are in use stay in memory. */
  #forgetExpiring(): void {
    const needed = this.#endOfPeriod() + LOCK_LEAD_MS;
    if (needed - this.#forgottenAt < FORGET_EVERY_MS) return;
    this.#forgottenAt = needed;
    for (const [key, until] of this.#lockedUntil) if (until < needed) this.#lockedUntil.delete(key);
  }

  /** Returns the end of the object's lock, or `undefined` if the object does not exist. */
  async #extendOne(name: string): Promise<number | undefined> {
    const { versions, retention } = this.#deps;
    // If a delete marker or a later version hides the object, the hidden version is the one that reads
    // return.
    const hidden = await versions.findHidden(await versions.history(name));
    const lock = await versions.readLock(name, hidden);
    if (lock === undefined) return undefined;
    const needed = this.#endOfPeriod() + LOCK_LEAD_MS;
    if ((lock.until ?? 0) >= needed) return lock.until;
    const until = this.#endOfPeriod() + SLACK_MS;
    try {
      await this.#setLock(name, { ...lock, mode: lockMode(retention), until });
    } catch (error) {
      if (!isPortError(error, 'denied')) throw error;
      // Another writer may have set a later date meanwhile. A store may also refuse to change the mode of a
      // lock.
      const current = await versions.readLock(name, hidden);
      if (current === undefined || (current.until ?? 0) >= needed) return current?.until;
      if (current.mode === undefined || current.mode === lockMode(retention)) throw error;
      await this.#setLock(name, { ...current, until });
    }
    return until;
  }

  async #setLock(name: string, { versionId, mode, until }: Lock & { readonly until: number }): Promise<void> {
    const { bucket, requests } = this.#deps;
    const subject = `extend the lock of ${name}`;
    const Retention = { Mode: mode, RetainUntilDate: new Date(until) };
    const input = { Bucket: bucket.name, Key: name, VersionId: versionId, Retention };
    await requests.write(subject, (attempt) =>
      bucket.send(new PutObjectRetentionCommand(input), attempt).catch(explainMissingLock(subject)),
    );
  }

  #endOfPeriod(): number {
    return this.#deps.bucket.serverTime() + this.#deps.retention.days * DAY_MS;
  }
}
