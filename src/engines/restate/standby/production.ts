import { attempt, causeOf, isPortError } from '../../../core/errors.ts';
import type { NodeEvidence } from '../../../core/restate/evidence.ts';
import { NODES } from '../../../core/restate/values.ts';
import { waitAtMost } from '../../../system/hedge.ts';
import { withMethods } from '../../../system/ports.ts';
import type { RestateConnection } from '../../connection.ts';
import { decodeNodes } from '../format/decode.ts';
import { type ArchiveMarks, findClusterSigns } from '../load/oldCluster.ts';
import type { Standby } from './context.ts';
import { findMisfits } from './rehearsal.ts';
import { readRegister } from './state.ts';

/** The questions that a promotion asks about production. */

/**
 * A lost region does not refuse connections. The plan has waited for the full timeout, so the run does not.
 */
const ASK_AGAIN_MS = 1_000;

export async function findSignsOfLife(
  standby: Standby,
  {
    source,
    fingerprint,
    archiveMarks: since,
  }: { source: string; fingerprint: string; archiveMarks?: ArchiveMarks },
): ReturnType<typeof findClusterSigns> {
  const observeNode = async (address: string): Promise<NodeEvidence> =>
    (await waitAtMost(standby.clock, ASK_AGAIN_MS, standby.cluster.observeNode(address))) ?? {
      address,
      answer: { kind: 'silent', reason: 'no answer in time' },
    };
  const cluster = since === undefined ? standby.cluster : withMethods(standby.cluster, { observeNode });
  const search = { fingerprints: [BigInt(source)], addresses: [], targets: [], since };
  const { signs, marks } = await findClusterSigns({ ...standby, cluster }, search);
  // An interrupted promotion has already linked the standby itself to production.
  return { marks, signs: signs.filter((sign) => sign.fingerprint !== fingerprint) };
}

/** Lists the reasons why the standby cannot take over from the cluster behind this connection. */
export async function checkProduction(
  standby: Standby,
  { cluster, config }: RestateConnection,
  source: string,
): Promise<string[]> {
  const nodes = await attempt(() => readRegister(cluster, NODES, decodeNodes));
  if (isPortError(nodes))
    return [
      `Production's metadata store cannot be read: ${causeOf(nodes)} If production is lost, run ` +
        '`vlog-dr standby promote`.',
    ];
  if (String(nodes.fingerprint) === source) return await findMisfits(standby.cluster, cluster);
  return [
    `The nodes in ${config.file} belong to cluster ${nodes.fingerprint}, but the standby follows ` +
      `cluster ${source}.`,
  ];
}
