import type { NodeControl } from '../../engines/restate/cluster.ts';
import type { DoctorCheck } from './clocks.ts';

/** Logs in to every node as a recovery would, and checks its process and its directory. Changes nothing. */
export async function checkNodeAccess(control: NodeControl): Promise<DoctorCheck> {
  const check = 'Stopping and starting nodes';
  const { locations, through } = control;
  if (locations.length === 0)
    return { check, state: 'failed', detail: 'the configuration lists no `nodes`, so none can be stopped' };
  const found = await Promise.all(
    locations.map(async (node) => {
      const obstacle = await control.findObstacle?.(node);
      return obstacle === undefined ? [] : [`${node.name} (${obstacle})`];
    }),
  );
  const obstacles = found.flat();
  return obstacles.length === 0
    ? { check, state: 'ok', detail: `vlog-dr controls all nodes through ${through}` }
    : { check, state: 'failed', detail: `cannot control ${obstacles.join(', ')} through ${through}` };
}
