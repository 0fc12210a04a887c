import { smallest } from '../../../../core/compare.ts';
import type { ClusterId } from '../../../../core/ids.ts';
import type { ClusterProgress, Restore } from '../../../../core/native/lineage/lineage.ts';
import { listOf } from '../../../../core/text.ts';
import type { Origin } from '../../../../repository/native/lineage/origins.ts';
import { listGrowth, type MeasuredBackups, sumEnds } from '../../../../repository/native/lineage/restores.ts';

/** Releases up to 0.6.0 did not record what a restore was meant to do, so it is inferred from the backups. */

type NamedBackups = MeasuredBackups & { readonly name: string | undefined };

export interface EarlierOrigin {
  readonly origin: Origin;
  readonly own: NamedBackups;
  readonly source: NamedBackups;
  /** The cluster's backups show every log of its origin. */
  readonly isFinished: boolean;
}

/** The restore has replaced the cluster whose id it took over, and a source with the same name. Pure. */
export function inferRestore(
  { origin, own, source, isFinished }: EarlierOrigin,
  origins: ReadonlyMap<ClusterId, Origin>,
): Origin & Restore {
  const { formerId, restoredAt } = origin;
  const hasEntries = listGrowth(origin.logs, own.logs).length > 0;
  const areNamesKnown = own.name !== undefined && source.name !== undefined;
  const hasSameName = areNamesKnown ? own.name === source.name : formerId !== undefined || hasEntries;
  const then = convertSourceHad(origin, source, origins.get(origin.source)?.logs ?? []);
  const findStart = (one: ClusterProgress): number => origins.get(one.clusterId)?.restoredAt ?? 0;
  const replaces = listOf<ClusterProgress>(
    (formerId === origin.source || hasSameName) && then,
    formerId !== undefined && formerId !== origin.source && { clusterId: formerId, lastAt: restoredAt },
  ).sort((a, b) => findStart(b) - findStart(a));
  // A cluster that was never backed up, while its source kept running, was a rehearsal whatever its name.
  const isRehearsal = isFinished && !hasEntries && own.lastAt === 0 && source.lastAt > then.lastAt;
  if (replaces.length > 0 && !isRehearsal) return { ...origin, isFinished, replaces };
  const undeclared = {
    hasOwnEntries: own.entries > sumEnds(origin.logs),
    hasSourceContinued:
      then.entries === undefined ? source.lastAt > then.lastAt : source.entries > then.entries,
  };
  return { ...origin, isFinished, replaces: [], undeclared };
}

/** `restored` has the ends with which the source itself was restored. Its upload of those entries is not new work. */
function convertSourceHad(
  { sourceHad }: Origin,
  now: MeasuredBackups,
  restored: Origin['logs'],
): ClusterProgress {
  const { clusterId } = now;
  const { pointAt: lastAt, logs } = sourceHad;
  if (logs === undefined) return { clusterId, lastAt };
  const grown = listGrowth(logs, now.logs).map(({ logId, to }) => ({ logId, end: to }));
  const hasGrown = listGrowth(restored, grown).length > 0;
  return { clusterId, lastAt, entries: hasGrown ? smallest(sumEnds(logs), now.entries - 1n) : now.entries };
}
