import { DrError, isPortError } from '../../../core/errors.ts';
import type { BackedUpEnd } from '../../../core/restate/rebuild/setEvidence.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import { Bases } from '../../../repository/restate/bases/bases.ts';
import { listRegisters } from '../../../repository/restate/bases/format.ts';
import { listLineage, readOrigin } from '../../../repository/restate/bases/origins.ts';
import { findLineage } from '../../../repository/restate/lineage.ts';
import { mayBeTakenDuring } from '../../../repository/restate/records/moments.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import type { SetBackups, SetOwner } from '../../../repository/restate/registerSets.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';
import type { RestateContext } from '../context.ts';
import { decodeSet } from '../format/decode.ts';

/**
 * A summary of one cluster's backups. It is read from a few documents, and does not verify the objects that
 * they name.
 */
export interface BackedUp {
  readonly fingerprint: bigint;
  readonly repository: string;
  /** The newest intact backup of the registers. */
  readonly registers?: FoundSet;
  readonly ends: readonly BackedUpEnd[];
  /** The latest moment for which the repository has snapshots and records. Absent if it has only metadata. */
  readonly dataUntil?: number;
  /** Set if the data is that of an earlier cluster, because this restored one has none of its own yet. */
  readonly dataOf?: bigint;
  /** The latest time at which the backups show the cluster running. */
  readonly lastSeenAt?: number;
}

/**
 * Summarizes the backups of the configured cluster. Without a configured fingerprint, this is the newest
 * cluster of that name in the repository. Returns `undefined` if there is no repository, or no single such
 * cluster.
 */
export async function readBackedUp({
  backups,
  name,
  fingerprint: configured,
}: Pick<RestateContext, 'backups' | 'name' | 'fingerprint'>): Promise<BackedUp | undefined> {
  if (backups === undefined) return undefined;
  if (configured !== undefined) return await summarizeBackups(backups, configured);
  const [only, ...others] = (await listCurrentClusters(backups)).filter((one) => one.name === name);
  return only && others.length === 0 ? await summarizeBackups(backups, only.fingerprint) : undefined;
}

/**
 * Runs a read of the repository, and returns the reason instead if the repository is unreachable or damaged.
 */
export async function orUnreadable<T>(read: () => Promise<T>): Promise<{ value?: T; problem?: string }> {
  try {
    return { value: await read() };
  } catch (error) {
    if (isPortError(error) || (error instanceof DrError && error.code === 'E_BAD_SNAPSHOT'))
      return { problem: error.message };
    throw error;
  }
}

export async function summarizeBackups(backups: SetBackups, fingerprint: bigint): Promise<BackedUp> {
  const { repository } = backups;
  const [refs, registers, own, pointEnds] = await Promise.all([
    backups.list(fingerprint),
    readNewestRegisters(backups, fingerprint),
    readData(backups, fingerprint),
    readPointEnds(backups, fingerprint),
  ]);
  const data =
    own.until === undefined ? await findEarlierData(backups, fingerprint) : { dataUntil: own.until };
  const lastSeenAt = Math.max(own.until ?? 0, refs.at(-1)?.takenAt ?? 0);
  return {
    fingerprint,
    repository: repository.url,
    ...(registers && { registers }),
    ends: [...own.ends, ...pointEnds, ...(registers ? listImpliedEnds(registers) : [])],
    ...data,
    ...(lastSeenAt > 0 && { lastSeenAt }),
  };
}

/** A restored cluster that has no base of its own yet is restored from the data of the cluster that it replaced. */
async function findEarlierData(
  backups: SetBackups,
  newest: bigint,
): Promise<Pick<BackedUp, 'dataUntil' | 'dataOf'>> {
  for await (const { fingerprint } of listLineage(backups.repository, newest)) {
    const until = fingerprint === newest ? undefined : (await readData(backups, fingerprint)).until;
    if (until !== undefined) return { dataUntil: until, dataOf: fingerprint };
  }
  return {};
}

/** Lists the clusters in a repository that no restore has replaced. */
export async function listCurrentClusters(backups: SetBackups): Promise<SetOwner[]> {
  const all = await backups.clusters();
  const origins = await Promise.all(all.map((fingerprint) => readOrigin(backups.repository, fingerprint)));
  const replaced = origins.flatMap((origin) => (origin === undefined ? [] : BigInt(origin.replaces)));
  // A cluster that was never backed up may stand between two that were.
  const hasGap = replaced.some((one) => !all.includes(one));
  const named = await Promise.all(
    all.map(async (fingerprint) => {
      const mayBeReplaced = hasGap || replaced.includes(fingerprint);
      if (mayBeReplaced && (await findLineage(backups, fingerprint)).current !== fingerprint) return [];
      const name = (await readNewestRegisters(backups, fingerprint))?.nodes?.clusterName;
      return name === undefined ? [] : [{ fingerprint, name }];
    }),
  );
  return named.flat();
}

export async function readNewestRegisters(
  backups: SetBackups,
  fingerprint: bigint,
): Promise<FoundSet | undefined> {
  for (const ref of (await backups.list(fingerprint)).toReversed()) {
    const item = await backups.read(ref);
    if ('document' in item) return decodeSet('backup', 'the newest backup', item.document.set).set;
  }
  return undefined;
}

/**
 * A log has reached the start of its last segment. It also has a record if it has had a leader, which
 * announces itself.
 */
function listImpliedEnds({ chains, epochs }: FoundSet): BackedUpEnd[] {
  return [...(chains?.logs ?? [])].flatMap(([logId, segments]) => {
    const last = segments.at(-1);
    if (last === undefined) return [];
    const wasLed = epochs.some(({ partitionId, leader }) => partitionId === logId && leader !== undefined);
    return { logId, segmentIndex: last.index, end: wasLed && last.base === 1n ? 2n : last.base };
  });
}

/** Only the newest history counts, because a later history may have reused the LSNs of an earlier one. */
async function readData(
  { repository }: SetBackups,
  fingerprint: bigint,
): Promise<{ readonly ends: BackedUpEnd[]; readonly until: number | undefined }> {
  const [{ histories }, refs] = await Promise.all([
    new RecordArchive(repository, fingerprint).summarize(),
    new Bases(repository, fingerprint).list(),
  ]);
  const continued = histories.filter((history) => refs.some((ref) => mayBeTakenDuring(ref, history)));
  const times = [...continued.map(({ completeUntil = 0 }) => completeUntil), ...refs.map(({ at }) => at)];
  const ends = (histories.at(-1)?.logs ?? []).flatMap(({ logId, next, last }) =>
    last === undefined
      ? []
      : { logId, end: next, segmentIndex: last.segmentIndex, segmentBase: last.segmentBase },
  );
  return { ends, until: times.length === 0 ? undefined : times.reduce((a, b) => Math.max(a, b)) };
}

async function readPointEnds({ repository }: SetBackups, fingerprint: bigint): Promise<BackedUpEnd[]> {
  const points = new RestorePoints(repository);
  const ref = (await points.list(String(fingerprint))).at(-1);
  const item = ref && (await points.read(ref));
  if (item === undefined || !('point' in item) || item.point.engine !== 'restate') return [];
  const { chains } = decodeSet('backup', 'the restore point', listRegisters(item.point)).set;
  return item.point.logs.flatMap(({ logId, end }) => {
    const last = chains?.logs.get(Number(logId))?.at(-1);
    return last === undefined ? [] : { logId: Number(logId), end, segmentIndex: last.index };
  });
}
