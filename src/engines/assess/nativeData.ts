import type { Span } from '../../core/archive.ts';
import { positionsIn, union, within, without } from '../../core/archive.ts';
import { grouped, largest } from '../../core/compare.ts';
import type { ArchiveState } from '../../core/findings/native/archive.ts';
import type { ClusterState } from '../../core/findings/native/clusterState.ts';
import type { DataStanding } from '../../core/findings/native/report.ts';
import { type LogId, type LogletId, MAX_POSITION, type Position } from '../../core/ids.ts';
import type { Chain } from '../../core/native/chain.ts';
import { withoutKnownDamage } from '../../repository/checks/knownDamage.ts';
import { DataOutline } from '../../repository/native/resolve/dataIndex.ts';
import type { Cluster } from '../native/cluster.ts';

interface AssessedData {
  readonly standings: Map<LogId, DataStanding>;
  /** The number of each log's entries that the repository holds after the first one that it lacks. */
  readonly heldLater: Map<LogId, bigint>;
}

/** Finds how far each log is backed up, by the names of its intact objects. It leaves out the logs without a backup. */
export async function assessData(
  { archive }: Cluster,
  { logs }: ClusterState,
  batched: ArchiveState['batched'],
): Promise<AssessedData> {
  const data: AssessedData = { standings: new Map(), heldLater: new Map() };
  const chains = logs.flatMap(({ register }) => register ?? []);
  if (archive === undefined || chains.length === 0) return data;
  const { clusterId } = archive;
  // Every repository failure is reported as a separate finding.
  const index = await withoutKnownDamage(archive.repository, clusterId)
    .then((repository) => DataOutline.list({ repository, clusterId }))
    .catch(() => undefined);
  if (index === undefined) return data;
  const byLoglet = grouped(batched, ({ logletId }) => logletId);
  for (const chain of chains) {
    const { heldLater, ...standing } = assessLog(chain, index, byLoglet);
    if (standing.whole > 0 || standing.upTo > chain.trimPoint || heldLater > 0n)
      data.standings.set(chain.logId, standing);
    data.heldLater.set(chain.logId, heldLater);
  }
  return data;
}

/** The repository has every entry from the trim point to `upTo`, and a manifest of `whole` complete segments. */
function assessLog(
  chain: Chain,
  index: DataOutline,
  batched: ReadonlyMap<LogletId, readonly Span[]>,
): DataStanding & { readonly heldLater: bigint } {
  const { trimPoint, segments } = chain;
  const declared = grouped(index.listWholeSegments(chain), ({ logletId }) => logletId);
  let upTo: Position | undefined;
  let whole = 0;
  let heldLater = 0n;
  for (const { logletId, start, end } of segments) {
    const span = { from: largest(start, trimPoint), to: end ?? MAX_POSITION };
    const held = index.listHeld(logletId);
    const all = [...held, ...(batched.get(logletId) ?? [])];
    const hasManifest = declared.get(logletId)?.some(({ from, to }) => from <= span.from && to === end);
    if (span.to <= span.from || (hasManifest && without(span, held).length === 0)) whole += 1;
    else upTo ??= without(span, all)[0]?.from;
    const from = largest(span.from, upTo ?? span.to);
    if (from < span.to) heldLater += positionsIn(within({ from, to: span.to }, union(all)));
  }
  return { upTo: upTo ?? trimPoint, whole, heldLater };
}
