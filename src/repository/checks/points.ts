import { listHolesOfCut } from '../native/resolve/open.ts';
import { Bases } from '../restate/bases/bases.ts';
import { type PointRef, RestorePoints } from '../restorePoints.ts';
import type { KnownDamage } from './knownDamage.ts';
import type { ObjectProblem } from './problem.ts';

/**
 * Returns the objects of a restore point that are missing or known to be damaged. It lists the data without
 * reading it. Returns `undefined` if the point's data is not in the repository, but on the volumes of
 * Restate's nodes.
 */
export async function checkPoint(damage: KnownDamage, ref: PointRef): Promise<ObjectProblem[] | undefined> {
  const known = new Map(damage.problems.map((problem) => [problem.key, problem]));
  return (await findUnusable(damage, ref))?.map((problem) => known.get(problem.key) ?? problem);
}

async function findUnusable({ intact }: KnownDamage, ref: PointRef): Promise<ObjectProblem[] | undefined> {
  const item = await new RestorePoints(intact).read(ref);
  if ('problem' in item) return [{ key: ref.key, state: 'damaged', problem: item.problem }];
  const { point } = item;
  if (point.engine === 'native')
    return [...new Set((await listHolesOfCut(intact, point)).flatMap(({ problem }) => problem ?? []))];
  if (point.base === undefined) return undefined;
  const bases = new Bases(intact, BigInt(point.cluster.fingerprint));
  const found = await bases.read(bases.refOf(point.base));
  if ('problem' in found) {
    const isListed = (await bases.list()).some(({ key }) => key === found.ref.key);
    const problem = isListed ? found.problem : 'It lists the snapshots and records of the point.';
    return [{ key: found.ref.key, state: isListed ? 'damaged' : 'missing', problem }];
  }
  const missing = await bases.findMissingChunks(found.base);
  return missing.map((key) => ({ key, state: 'missing', problem: 'It held a part of the data.' }));
}
