import { omitUndefined, sumBy } from '../../../core/compare.ts';
import type { NativeCut } from '../../../repository/native/resolve/needs.ts';
import { listNeeds } from '../../../repository/native/resolve/needs.ts';
import { openResolver } from '../../../repository/native/resolve/open.ts';
import { describeHole } from '../../../repository/native/resolve/resolution.ts';
import type { Repository } from '../../../repository/repository.ts';
import type { PointItem, PointRef, RestorePoints } from '../../../repository/restorePoints.ts';
import type { Reporter } from '../../../system/ports.ts';
import { mapLimit } from './observePoint.ts';
export interface VerifiedCut {
  /** The number of bytes that were read and checked against their digests. */
  readonly bytes: number;
  /** Empty if the cut could be restored now. */
  readonly problems: readonly string[];
}

export interface VerifiedPoint extends VerifiedCut, Pick<PointRef, 'id' | 'name' | 'at'> {}

/** Reads every byte that a point needs. Objects that two points share are read once for each point. */
export async function verifyPoint(
  points: RestorePoints,
  ref: PointRef,
  reporter: Reporter,
): Promise<VerifiedPoint> {
  const { id, name, at } = ref;
  const stage = reporter.stage(`reading restore point ${name ?? id}`);
  const found = await verifyItem(points.repository, await points.read(ref));
  stage.done(`${found.bytes} bytes`);
  return { id, at, ...omitUndefined({ name }), ...found };
}

async function verifyItem(repository: Repository, item: PointItem): Promise<VerifiedCut> {
  if ('problem' in item) return { bytes: 0, problems: [item.problem] };
  if (item.point.engine !== 'native') return { bytes: 0, problems: ['It belongs to a Restate cluster.'] };
  return await verifyCut(repository, item.point);
}

/** Reads a point or a moment exactly as its restore would. */
export async function verifyCut(repository: Repository, cut: NativeCut): Promise<VerifiedCut> {
  const resolver = await openResolver(repository, cut);
  const found = await mapLimit(cut.logs.flatMap(listNeeds), async (need) => {
    const { pieces, holes } = await resolver.verify(need);
    return {
      bytes: sumBy(pieces, ({ object }) => object.sizeBytes),
      problems: holes.map((hole) => describeHole(need.logId, hole)),
    };
  });
  return { bytes: sumBy(found, ({ bytes }) => bytes), problems: found.flatMap(({ problems }) => problems) };
}
