import {
  ListObjectVersionsCommand,
  type ListObjectVersionsOutput,
  type ObjectVersion,
} from '@aws-sdk/client-s3';
import { parseJson } from '../../../core/codec/json.ts';
import { isPortError } from '../../../core/errors.ts';
import { DAY_MS } from '../../../core/quantities.ts';
import { Semaphore } from '../../../system/concurrency.ts';
import { checkPages, followTokens, type PageEnd } from '../../../system/pages.ts';
import { choosePageSize, isBeyond, isInRange, type KeyRange } from '../../keyRange.ts';
import type { Requester } from '../requester.ts';
import type { S3Bucket } from './bucket.ts';
import { REPLACEABLE } from './protection.ts';

export interface Version {
  readonly id: string | undefined;
  readonly storedAt: number;
  readonly size?: number | undefined;
  /** False if a later version or a delete marker hides this one. */
  readonly isCurrent: boolean;
}

/** The stored versions of one object, oldest first. Delete markers are not included. */
export interface History {
  readonly name: string;
  readonly versions: readonly Version[];
}

/**
 * The lock of one version. Its mode and date are absent if it has none, or if the account may not read them.
 */
export interface Lock {
  readonly versionId: string | undefined;
  readonly mode: 'COMPLIANCE' | 'GOVERNANCE' | undefined;
  readonly until: number | undefined;
  readonly isReplaceable: boolean;
}

/** Below the 50 connections of the S3 client. */
export const PARALLEL_HEADS = 32;
const MAX_REMEMBERED = 100_000;

/**
 * A follower writes several batches of records each second, and a lock of one is extended only within
 * minutes. Listings therefore need not read the lock of every batch that a prune has deleted.
 */
const BATCH = /(^|\/)(restate-records\/\d+\/\d{10}|clusters\/[^/]+)\/batches\//;

/**
 * Reads the versions in a bucket. Object Lock protects a version from being removed, but anyone with write
 * access can still hide it behind a delete marker or a later version. A repository with retention therefore
 * reads the oldest version that is still locked, whatever has been stored on top of it.
 */
export class S3Versions {
  readonly #bucket: S3Bucket;
  readonly #requests: Requester;
  readonly #retentionMs: number;
  readonly #heads = new Semaphore(PARALLEL_HEADS);
  /**
   * The hidden versions whose locks have ended. Most of them were pruned, and every listing meets them again.
   */
  readonly #unlocked = new Set<string>();
  #isUnsupported = false;

  constructor(bucket: S3Bucket, requests: Requester, retentionMs: number) {
    this.#bucket = bucket;
    this.#requests = requests;
    this.#retentionMs = retentionMs;
  }

  /**
   * Whether the server has refused to list versions, for lack of permission or because it has no such
   * request.
   */
  get isUnsupported(): boolean {
    return this.#isUnsupported;
  }

  /** Yields the objects under a prefix in ascending order. Yields nothing if versions cannot be listed. */
  async *histories(prefix: string, range: KeyRange = {}): AsyncIterable<History> {
    let pending: { name: string; versions: Version[] } | undefined;
    const pages = followTokens((token, index) => {
      const marker: Marker = token === undefined ? { KeyMarker: range.after } : (parseJson(token) as Marker);
      return this.#page(prefix, { ...marker, MaxKeys: choosePageSize(index, range) }, index === 0);
    });
    for await (const { versions } of checkPages(`versions of ${prefix}`, pages, this.#requests.interrupt)) {
      for (const { Key: name = '', VersionId: id, LastModified, IsLatest, Size: size } of versions) {
        if (!isInRange(name, range)) continue;
        // The versions of one object can span pages, so an object is complete only when the next one begins.
        if (pending !== undefined && pending.name !== name) yield pending;
        if (pending?.name !== name) pending = { name, versions: [] };
        pending.versions.unshift({
          id,
          size,
          storedAt: LastModified?.getTime() ?? 0,
          isCurrent: IsLatest === true,
        });
      }
      if (isBeyond(versions.at(-1)?.Key ?? '', range)) break;
    }
    if (pending !== undefined) yield pending;
  }

  async history(name: string): Promise<History> {
    // The object itself sorts before all others whose names start with its name.
    for await (const first of this.histories(name))
      return first.name === name ? first : { name, versions: [] };
    return { name, versions: [] };
  }

  /** Returns the version that retention protects, if something hides it. */
  findHidden({ name, versions }: History): Promise<Version | undefined> {
    return this.findRetained({ name, versions: versions.filter(({ isCurrent }) => !isCurrent) });
  }

  /** Returns the version that retention protects, if there is one. */
  async findRetained({ name, versions }: History): Promise<Version | undefined> {
    // A bucket without versioning calls its only version `null`. Such a version cannot be locked.
    for (const version of versions.filter((one) => isVersioned(one) || !one.isCurrent)) {
      const id = `${version.id} ${name}`;
      const now = this.#bucket.serverTime();
      const firstEnd = version.storedAt + this.#retentionMs;
      if (this.#unlocked.has(id) || (BATCH.test(name) && firstEnd + DAY_MS < now)) continue;
      const lock = await this.readLock(name, version);
      // If the date of the lock is unknown, a write-once version counts as locked for the period after it was
      // written.
      const assumedEnd = lock?.isReplaceable === false && isVersioned(version) ? firstEnd : 0;
      if ((lock?.until ?? assumedEnd) > now) return version;
      if (this.#unlocked.size >= MAX_REMEMBERED) this.#unlocked.clear();
      if (!version.isCurrent) this.#unlocked.add(id);
    }
    return undefined;
  }

  /**
   * Reads the lock of a version, by default of the current one. Returns `undefined` if the version does not
   * exist.
   */
  async readLock(name: string, version?: Version): Promise<Lock | undefined> {
    // Only a hidden version is requested by its id, because that needs an extra permission.
    const id = version?.isCurrent === false ? version.id : undefined;
    const head = await this.#heads.take(() =>
      this.#requests.read(`head ${name}`, (attempt) => this.#bucket.head(name, attempt, id)),
    );
    return (
      head && {
        versionId: head.VersionId,
        mode: head.ObjectLockMode,
        until: head.ObjectLockRetainUntilDate?.getTime(),
        isReplaceable: head.Metadata?.['vlog-dr'] === REPLACEABLE['vlog-dr'],
      }
    );
  }

  async #page(prefix: string, marker: Marker, isFirst: boolean): Promise<VersionsPage> {
    const input = { Bucket: this.#bucket.name, Prefix: prefix, ...marker };
    try {
      const page = await this.#requests.read(`versions of ${prefix}`, (attempt) =>
        this.#bucket.send(new ListObjectVersionsCommand(input), attempt),
      );
      this.#isUnsupported = false;
      return toVersionsPage(page);
    } catch (error) {
      if (!isFirst || !isPortError(error, 'denied')) throw error;
      this.#isUnsupported = true;
      return { versions: [], last: undefined, next: undefined };
    }
  }
}

type Marker = Pick<ListObjectVersionsCommand['input'], 'KeyMarker' | 'VersionIdMarker' | 'MaxKeys'>;

interface VersionsPage extends PageEnd {
  readonly versions: readonly ObjectVersion[];
}

/** The SDK has no paginator for versions, whose position consists of two markers. */
function toVersionsPage(page: ListObjectVersionsOutput): VersionsPage {
  const { Versions: versions = [], NextKeyMarker: KeyMarker, NextVersionIdMarker } = page;
  const last = versions.at(-1) ?? page.DeleteMarkers?.at(-1);
  return {
    versions,
    last: last && `${last.VersionId} ${last.Key}`,
    next: KeyMarker && JSON.stringify({ KeyMarker, VersionIdMarker: NextVersionIdMarker || undefined }),
    isTruncated: page.IsTruncated,
  };
}

export function isVersioned({ id }: Pick<Version, 'id'>): boolean {
  return id !== undefined && id !== 'null';
}
