import { attempt, isPortError } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import { type RegisterState, registerState, rewrittenSegments } from '../../../core/native/chain.ts';
import { type Generation, sameGeneration } from '../../../core/native/generation.ts';
import { type ProgressDeps, withReadProgress } from '../../../repository/checks/readProgress.ts';
import { allDataPrefix, dataPrefix } from '../../../repository/native/data/format.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import { ObjectChecker } from '../../../repository/native/data/objectChecker.ts';
import type { PointNeeds } from '../../../repository/native/resolve/retained.ts';
import { neededByPoints } from '../../../repository/native/resolve/retained.ts';
import type {
  LogDocument,
  SnapshotDocument,
  SnapshotRef,
} from '../../../repository/native/snapshots/format.ts';
import type { BackupsVerifyResult, HistoryProblem, LogVerdict } from '../../common/backupReports.ts';
import { type ChainBackups, formatId, mapLogs } from './snapshots.ts';
import { type DataOptions, type ReadResults, verifyData } from './verifyData.ts';

interface VerifyOptions {
  readonly logs?: readonly LogId[];
  /** Without it, no entry is read. */
  readonly archive?: LogArchive;
  readonly results?: ReadResults;
  /** Shared by the checks of related clusters, so that an inherited object is downloaded once. */
  readonly checker?: ObjectChecker;
  readonly onRead?: (key: string) => void;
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
    checker: options.checker ?? new ObjectChecker(archive),
    onRead: options.onRead,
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
  return withReadProgress(progress, { repository, prefixes }, (onRead) =>
    verifyBackups(deps, { ...options, archive, onRead }),
  );
}

async function verifyLog(
  deps: ChainBackups,
  { logId, listed }: { readonly logId: LogId; readonly listed: readonly SnapshotRef[] | undefined },
  data:
    | (DataOptions & {
        readonly archive: LogArchive;
        readonly points: ReadonlyMap<LogId, PointNeeds> | undefined;
      })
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
  const read = data && (await verifyData(data.archive, logId, { ...data, chain, from }));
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
