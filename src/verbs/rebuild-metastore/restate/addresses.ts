import type { RegisterSet } from '../../../core/registerSet.ts';
import { newAddress } from '../../../core/restate/movedNodes.ts';
import { NODES, toServerId } from '../../../core/restate/values.ts';
import type { RestateCluster } from '../../../engines/restate/cluster.ts';
import { decodedOrUndefined, decodeNodes } from '../../../engines/restate/format/decode.ts';
import { patchNodes } from '../../../engines/restate/format/encode.ts';
import { identAt } from '../../../engines/restate/nodes/nodeControl.ts';
import type { RegistersPlan } from './schema.ts';

/**
 * Puts the addresses that the waiting nodes advertise into the nodes configuration of a new built-in store. The store
 * admits a second member before that node has recorded its address. With an old address, the store would then lose its
 * majority permanently. The addresses are read now and not at planning time, because a pod that the rebuild has restarted
 * may have moved again.
 */
export async function withCurrentAddresses(
  cluster: Pick<RestateCluster, 'observe'>,
  plan: Pick<RegistersPlan, 'nodes'>,
  values: RegisterSet,
): Promise<RegisterSet> {
  const register = values.get(NODES);
  const observed = await cluster.observe();
  const changes = (decodedOrUndefined(register, decodeNodes)?.nodes ?? []).flatMap((node) => {
    const planned = plan.nodes.filter(({ id }) => id === toServerId(node.id));
    const [address] = planned.flatMap((one) => newAddress(node, identAt(observed, one.address)) ?? []);
    return address === undefined ? [] : [[node.id, { address }] as const];
  });
  if (register === undefined || changes.length === 0) return values;
  const bytes = patchNodes(register.bytes, register.version, new Map(changes));
  return new Map([...values, [NODES, { ...register, bytes }]]);
}
