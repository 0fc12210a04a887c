import { sumBy } from '../../../core/compare.ts';
import { attempt, isPortError } from '../../../core/errors.ts';
import { type LogId, MAX_POSITION, type Position } from '../../../core/ids.ts';
import type { Chain } from '../../../core/native/chain.ts';
import { isTwin, type NamedData, toManifestRef } from '../../../repository/native/data/format.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import { ObjectChecker } from '../../../repository/native/data/objectChecker.ts';
import { listArchivedNeeds, type Need, narrowNeed } from '../../../repository/native/resolve/needs.ts';
import { OBJECTS_AT_A_TIME, Resolver } from '../../../repository/native/resolve/resolver.ts';
import { TaskPool, toArray } from '../../../system/concurrency.ts';
import type { HistoryProblem, LogVerdict } from '../../common/backupReports.ts';

/** Collects the problem of each data object that was read, or `undefined` if it is intact. */
export type ReadResults = Map<string, string | undefined>;

export interface DataOptions {
  readonly chain?: Chain | undefined;
  /** The first position that is still needed. Objects below it may have been pruned. */
  readonly from?: Position;
  readonly results?: ReadResults;
  /** A restore has taken over from this cluster, so no reader uses its chains. */
  readonly isSource?: boolean;
  readonly checker?: ObjectChecker;
  readonly onRead?: ((key: string) => void) | undefined;
}

interface DataVerdict {
  readonly data: NonNullable<LogVerdict['data']>;
  readonly problems: HistoryProblem[];
}

/**
 * Verifies every object and manifest of a log against its digest, and then resolves the entries of each manifest
 * and of the chain's archived segments. It writes nothing.
 */
export async function verifyData(
  archive: LogArchive,
  logId: LogId,
  options: DataOptions = {},
): Promise<DataVerdict> {
  const {
    chain,
    from: needed = 0n,
    results,
    isSource = false,
    checker = new ObjectChecker(archive),
  } = options;
  const resolver = new Resolver(archive);
  /** Returns the entries that a manifest promises. */
  const read = async (named: NamedData): Promise<Need[]> => {
    const { logletId } = named;
    if (named.kind === 'object')
      await checker.verify({ clusterId: archive.clusterId, logId, logletId }, named.object);
    const manifest = toManifestRef(named);
    if (manifest === undefined) return [];
    const { spans, objects } = await archive.manifest(manifest.key, manifest.digest);
    resolver.remember(manifest, objects);
    return spans.map((span) => ({ logId, logletId, ...span, manifest }));
  };
  const found = await TaskPool.each(await toArray(archive.names(logId)), OBJECTS_AT_A_TIME, async (named) => {
    const outcome = await attempt(() => read(named), 'corrupt', 'notFound');
    options.onRead?.(named.key);
    return { named, outcome };
  });

  const intact = found.flatMap(({ named, outcome }) => (isPortError(outcome) ? [] : named));
  for (const { key } of intact) results?.set(key, undefined);
  const damaged: HistoryProblem[] = [];
  for (const { named, outcome } of found) {
    // A prune may have deleted an object since it was listed. If it is still needed, that shows below.
    if (!isPortError(outcome, 'corrupt')) continue;
    results?.set(named.key, outcome.detail);
    if (intact.some((other) => isTwin(named, other))) continue;
    // No backup repairs a source, so its damaged object counts only if no other object has the entries.
    if (isSource && named.kind === 'object') {
      const { from, to } = named.object;
      const { holes } = await resolver.verify({ logId, logletId: named.logletId, from, to });
      if (holes.length === 0) continue;
    }
    damaged.push({ kind: 'data', id: named.key, message: `It cannot be used: ${outcome.message}.` });
  }

  const needs = [
    ...(isSource ? [] : (chain?.segments ?? [])).flatMap((one) => listArchivedNeeds(archive, logId, one)),
    ...found.flatMap(({ outcome }) => (isPortError(outcome) ? [] : outcome)),
  ].flatMap((need) => narrowNeed(need, [{ from: needed, to: MAX_POSITION }]));
  const objects = intact.flatMap((named) => (named.kind === 'object' ? named.object : []));
  const data = {
    manifests: intact.filter((named) => toManifestRef(named) !== undefined).length,
    objects: objects.length,
    bytes: sumBy(objects, ({ sizeBytes }) => sizeBytes),
  };
  return { data, problems: [...damaged, ...(await findMissing(resolver, needs))] };
}

async function findMissing(resolver: Resolver, needs: readonly Need[]): Promise<HistoryProblem[]> {
  const missing = new Map<string, HistoryProblem>();
  for (const need of needs)
    for (const { from, to, problem } of (await resolver.resolve(need)).holes) {
      const id = need.manifest?.key ?? need.logId;
      const message =
        problem?.key === id
          ? `Positions ${from} to ${to} are read through this manifest, which is missing or damaged.`
          : `The data object for positions ${from} to ${to} is missing or cannot be used.`;
      missing.set(`${id} ${message}`, { kind: 'data', id, message });
    }
  return [...missing.values()];
}
