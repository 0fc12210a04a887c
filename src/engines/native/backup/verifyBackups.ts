import { attempt, isPortError } from '../../../core/errors.ts';
import type { LogId, Position } from '../../../core/ids.ts';
import { MAX_POSITION } from '../../../core/ids.ts';
import {
  type Chain,
  type RegisterState,
  registerState,
  rewrittenSegments,
} from '../../../core/native/chain.ts';
import { type Generation, sameGeneration } from '../../../core/native/generation.ts';
import { type ProgressDeps, withReadProgress } from '../../../repository/checks/readProgress.ts';
import type { NamedData } from '../../../repository/native/data/format.ts';
import { allDataPrefix, dataPrefix, isTwin, toManifestRef } from '../../../repository/native/data/format.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import { listArchivedNeeds, narrowNeed } from '../../../repository/native/resolve/needs.ts';
import { Resolver } from '../../../repository/native/resolve/resolver.ts';
import type { PointNeeds } from '../../../repository/native/resolve/retained.ts';
import { neededByPoints } from '../../../repository/native/resolve/retained.ts';
import type {
  LogDocument,
  SnapshotDocument,
  SnapshotRef,
} from '../../../repository/native/snapshots/format.ts';
import { toArray } from '../../../system/concurrency.ts';
import type { BackupsVerifyResult, HistoryProblem, LogVerdict } from '../../common/backupReports.ts';
import { type ChainBackups, formatId, mapLogs } from './snapshots.ts';

/** Collects the problem of each data object that was read, or `undefined` if it is intact. */
export type ReadResults = Map<string, string | undefined>;

interface VerifyOptions {
  readonly logs?: readonly LogId[];
  /** Without it, no entry is read. */
  readonly archive?: LogArchive;
  readonly results?: ReadResults;
  /** A restore has taken over from this cluster, so no reader uses its chains. */
  readonly isSource?: boolean;
}

/**
 * Reads every document in the repository, and checks the documents against each other and against the
 * registers. Writes nothing.
 */
export async function verifyBackups(
  deps: ChainBackups,
  options: VerifyOptions = {},
): Promise<BackupsVerifyResult> {
  const { archive } = options;
  const data = archive && {
    archive,
    isSource: options.isSource === true,
    results: options.results ?? new Map(),
    points: await neededByPoints(archive),
  };
  const logs = await mapLogs(deps, options.logs, (limited, logId, listed) =>
    verifyLog(limited, { logId, listed }, data),
  );
  return {
    // An empty repository has no problems, but it is not ok, because nothing can be restored from it.
    ok: logs.length > 0 && logs.every(({ problems, newest }) => problems.length === 0 && newest !== null),
    repository: deps.snapshots.repository.url,
    logs,
  };
}

/** Like `verifyBackups` with an archive, and shows how far it has read. */
export function verifyWithEntries(
  progress: ProgressDeps,
  deps: ChainBackups,
  { archive, ...options }: VerifyOptions & { readonly archive: LogArchive },
): Promise<BackupsVerifyResult> {
  const { repository, clusterId } = archive;
  const prefixes = options.logs?.map((logId) => dataPrefix(clusterId, logId)) ?? [allDataPrefix(clusterId)];
  return withReadProgress(progress, { repository, prefixes }, (counted) =>
    verifyBackups(deps, { ...options, archive: archive.withRepository(counted) }),
  );
}

async function verifyLog(
  deps: ChainBackups,
  { logId, listed }: { readonly logId: LogId; readonly listed: readonly SnapshotRef[] | undefined },
  data:
    | {
        readonly archive: LogArchive;
        readonly points: ReadonlyMap<LogId, PointNeeds> | undefined;
        readonly results: ReadResults;
        readonly isSource: boolean;
      }
    | undefined,
): Promise<LogVerdict> {
  const check = new HistoryCheck();
  for await (const found of deps.snapshots.documents(logId, listed)) {
    if ('problem' in found) check.damaged(formatId(found.ref), found.ref, found.problem);
    else check.sound(formatId(found.ref), found.document);
  }
  const { newest, snapshots, gaps, problems } = check;
  const id = newest === undefined ? null : formatId(newest);
  const register = await attempt(() => deps.metaStore.get(logId));
  const chain = isPortError(register) ? newest?.chain : register;
  const trimPoint = chain?.trimPoint ?? 0n;
  const ofPoints = data?.points === undefined ? 0n : (data.points.get(logId)?.from ?? trimPoint);
  const from = ofPoints < trimPoint ? ofPoints : trimPoint;
  const read =
    data &&
    (await verifyData(data.archive, logId, {
      chain,
      isSource: data.isSource,
      from,
      results: data.results,
    }));
  const standing = isPortError(register) ? 'unknown' : REPORTED[registerState(register, newest?.chain)];
  // If the two histories differ, the backup's may be the wrong one. A MetaStore that was lost or rolled back
  // does not mean that anything is wrong with the backups.
  const message = 'The history in the MetaStore differs from this snapshot.';
  if (standing === 'differs') problems.push({ kind: 'differs', id: id ?? logId, message });
  return {
    logId,
    snapshots,
    gaps,
    newest: id,
    register: standing,
    problems: [...problems, ...(read?.problems ?? [])],
    ...(read && { data: read.data }),
  };
}

/**
 * Checks the documents of one log against each other, oldest first. Each snapshot must link to the previous
 * one, the versions of a generation must have no hole, nothing may follow a fence, and no later chain may
 * rewrite a segment that an earlier one had ended. Pruned documents may be missing only at the old end.
 * Documents are processed one at a time, and only the last is kept in memory.
 */
class HistoryCheck {
  readonly problems: HistoryProblem[] = [];
  snapshots = 0;
  gaps = 0;
  newest: SnapshotDocument | undefined;
  /** True after a damaged document, because the next snapshot's link to its predecessor cannot be checked. */
  #isBlind = false;
  #generation: Generation | undefined;
  #opening: number | undefined;
  /** The version of the last document in this generation. */
  #last: number | undefined;
  #isFenced = false;

  damaged(id: string, at: { generation: Generation; version: number }, problem: string): void {
    this.#enter(at.generation);
    this.#report('damaged', id, problem);
    this.#isBlind = true;
    this.#last = at.version;
  }

  sound(id: string, document: LogDocument): void {
    this.#enter(document.generation);
    if (document.kind === 'opening') {
      this.#opening = document.generationStart;
      return;
    }
    if (document.version > 0) this.#checkPlace(id, document);
    this.#last = document.version;
    if (document.kind === 'fence') this.#isFenced = true;
    if (document.kind === 'gap') this.gaps += 1;
    if (document.kind === 'snapshot') this.#addSnapshot(id, document);
  }

  #enter(generation: Generation): void {
    if (this.#generation !== undefined && sameGeneration(this.#generation, generation)) return;
    this.#generation = generation;
    this.#opening = undefined;
    this.#last = undefined;
    this.#isFenced = false;
  }

  #checkPlace(id: string, document: LogDocument): void {
    const { version } = document;
    if (this.#isFenced)
      this.#report('pastFence', id, 'This snapshot was written after a recovery closed its generation.');
    if (this.#opening === undefined && this.#last === undefined)
      this.#report('openingMissing', id, 'The record of the first version of its generation is missing.');
    const isFirst = this.#last === undefined;
    const isOldest = isFirst && this.newest === undefined;
    const expected = isFirst ? (this.#opening ?? version) : (this.#last ?? 0) + 1;
    if (version !== expected && !isOldest)
      this.#report('hole', id, `Version ${expected}, which should precede it, is missing.`);
  }

  #addSnapshot(id: string, document: SnapshotDocument): void {
    this.snapshots += 1;
    const before = this.newest;
    const { previous } = document;
    if (!this.#isBlind && before !== undefined && previous?.digest !== before.digest)
      this.#report('linkBroken', id, 'It does not link to the preceding snapshot.');
    if (before !== undefined && sameGeneration(before.generation, document.generation))
      for (const index of rewrittenSegments(before.chain, document.chain))
        this.#report(
          'rewritten',
          id,
          `Segment ${index} differs from the same segment in the previous version.`,
        );
    for (const key of document.damagedCopies ?? []) this.#reportCopy(key);
    this.newest = document;
    this.#isBlind = false;
  }

  /** Many snapshots share a part, and its damage is reported once. */
  #reportCopy(key: string): void {
    if (this.problems.some(({ id }) => id === key)) return;
    this.#report(
      'damaged',
      key,
      'This copy of a part of the chain is damaged or missing. ' +
        'The other copy is intact, so every snapshot can still be read.',
    );
  }

  #report(kind: HistoryProblem['kind'], id: string, message: string): void {
    this.problems.push({ kind, id, message });
  }
}

/** Results use the opposite point of view: they describe the snapshot relative to the register. */
export const REPORTED = {
  lost: 'lost',
  older: 'backwards',
  same: 'same',
  diverged: 'differs',
  newer: 'behind',
} as const satisfies Record<RegisterState, BackupsVerifyResult['logs'][number]['register']>;

/**
 * Verifies every object and manifest of a log against its digest, and then resolves the entries of each manifest
 * and of the chain's archived segments. It writes nothing, and holds one object in memory at a time.
 * `from` is the first position that is still needed; objects below it may have been pruned.
 */
export async function verifyData(
  archive: LogArchive,
  logId: LogId,
  {
    chain,
    from: needed = 0n,
    results,
    isSource = false,
  }: {
    readonly chain?: Chain | undefined;
    readonly from?: Position;
    readonly results?: ReadResults;
    readonly isSource?: boolean;
  } = {},
) {
  const data = { manifests: 0, objects: 0, bytes: 0 };
  const problems = new Map<string, string>();
  const resolver = new Resolver(archive);
  const needs = (isSource ? [] : (chain?.segments ?? [])).flatMap((segment) =>
    listArchivedNeeds(archive, logId, segment),
  );
  const names = await toArray(archive.names(logId));
  const intact: NamedData[] = [];
  for (const named of names) {
    const { key, logletId } = named;
    try {
      const manifest = toManifestRef(named);
      if (manifest !== undefined) {
        const { spans } = await archive.manifest(key, manifest.digest);
        for (const span of spans) needs.push({ logId, logletId, ...span, manifest });
        data.manifests += 1;
      } else if (named.kind === 'object') {
        await archive.verifyObject(logId, logletId, named.object);
        data.objects += 1;
        data.bytes += named.object.sizeBytes;
      }
      intact.push(named);
      results?.set(key, undefined);
    } catch (error) {
      if (!isPortError(error, 'corrupt', 'notFound')) throw error;
      // A prune may have deleted it since it was listed. If it is still needed, that shows below.
      if (error.failure === 'notFound') continue;
      results?.set(key, error.detail);
      problems.set(key, `It cannot be used: ${error.message}.`);
    }
  }
  for (const named of names.filter(({ key }) => problems.has(key)))
    if (intact.some((other) => isTwin(named, other))) problems.delete(named.key);

  // No backup repairs a source, so its damaged object counts only if no other object has the entries.
  for (const named of isSource ? names.filter(({ key }) => problems.has(key)) : []) {
    if (named.kind !== 'object') continue;
    const { from, to } = named.object;
    const { holes } = await resolver.verify({ logId, logletId: named.logletId, from, to });
    if (holes.length === 0) problems.delete(named.key);
  }

  const missing: HistoryProblem[] = [];
  for (const need of needs.flatMap((one) => narrowNeed(one, [{ from: needed, to: MAX_POSITION }])))
    for (const { from, to, problem } of (await resolver.resolve(need)).holes) {
      const id = need.manifest?.key ?? logId;
      const message =
        problem?.key === id
          ? `Positions ${from} to ${to} are read through this manifest, which is missing or damaged.`
          : `The data object for positions ${from} to ${to} is missing.`;
      if (!missing.some((one) => one.id === id && one.message === message))
        missing.push({ kind: 'data', id, message });
    }
  const damaged = [...problems].map(([id, message]): HistoryProblem => ({ kind: 'data', id, message }));
  return { data, problems: [...damaged, ...missing] };
}
