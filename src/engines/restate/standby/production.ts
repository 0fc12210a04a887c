import { attempt, causeOf, ignorePortError, isPortError } from '../../../core/errors.ts';
import type { NodeEvidence } from '../../../core/restate/evidence.ts';
import { hasReached, isStopped, type StandbyState } from '../../../core/restate/standby/standby.ts';
import { CHAINS, NODES } from '../../../core/restate/values.ts';
import { waitAtMost } from '../../../system/hedge.ts';
import { withMethods } from '../../../system/ports.ts';
import type { RestateConnection } from '../connection.ts';
import type { RestateContext } from '../context.ts';
import { decodeChains, decodeNodes } from '../format/decode.ts';
import { type ArchiveMarks, askNodes, findClusterSigns } from '../restore/oldCluster.ts';
import type { Standby } from './context.ts';
import { findMisfits } from './rehearsal.ts';
import { readRegister } from './state.ts';
import { readMark } from './switchoverMark.ts';

/** The questions that a promotion asks about production. */

/**
 * A lost region does not refuse connections. The plan has waited for the full timeout, so a run that follows
 * it at once does not. A later run must, because a production that has just returned answers slowly.
 */
const ASK_AGAIN_MS = 1_000;
const STOPPED_MS = 10_000;

export async function findSignsOfLife(
  standby: Standby,
  {
    source,
    fingerprint,
    archiveMarks: since,
  }: { source: string; fingerprint: string; archiveMarks?: ArchiveMarks },
  isHurried = false,
): ReturnType<typeof findClusterSigns> {
  const { cluster } = isHurried ? withShortTimeout(standby) : standby;
  const search = { fingerprints: [BigInt(source)], addresses: [], targets: [], since };
  const { signs, marks } = await findClusterSigns({ ...standby, cluster }, search);
  // An interrupted promotion has already linked the standby itself to production.
  return { marks, signs: signs.filter((sign) => sign.fingerprint !== fingerprint) };
}

/** Unlike the search for signs of life, this does not watch the archive. */
export async function isProductionAnswering(context: RestateContext, source: string): Promise<boolean> {
  return (await askNodes(context, BigInt(source)))?.sign === 'answers';
}

function withShortTimeout(context: RestateContext): RestateContext {
  const observeNode = async (address: string): Promise<NodeEvidence> =>
    (await waitAtMost(context.clock, ASK_AGAIN_MS, context.cluster.observeNode(address))) ?? {
      address,
      answer: { kind: 'silent', reason: 'no answer in time' },
    };
  return { ...context, cluster: withMethods(context.cluster, { observeNode }) };
}

export const CUT_IS_FIXED =
  'A failover has fixed the cut of the standby, so it cannot receive the later records of production.';

/**
 * A recovery can reopen the logs of a sealed production. It may then acknowledge calls that the standby never
 * receives. A production that does not answer is no obstacle, because the standby has all its records.
 */
export async function checkStillStopped({ cluster, clock }: RestateConnection): Promise<string[]> {
  const reading = ignorePortError(() => readRegister(cluster, CHAINS, decodeChains));
  const chains = await waitAtMost(clock, STOPPED_MS, reading);
  return chains === undefined || isStopped(chains)
    ? []
    : ['Production’s logs were reopened after the seal, so it may have work that the standby lacks.'];
}

export interface ProductionCheck {
  /** Whether a switchover has sealed its logs permanently. */
  readonly isSealed: boolean;
  /** The reasons why the standby cannot take over. */
  readonly problems: readonly string[];
}

const SEALED: ProductionCheck = { isSealed: true, problems: [] };

function notSealed(...problems: string[]): ProductionCheck {
  return { isSealed: false, problems };
}

/** Checks whether the standby can take over from the cluster behind this connection. */
export async function checkProduction(
  standby: Standby,
  { cluster, config }: RestateConnection,
  state: StandbyState,
): Promise<ProductionCheck> {
  const source = state.source.fingerprint;
  const nodes = await attempt(() => readRegister(cluster, NODES, decodeNodes));
  if (isPortError(nodes)) {
    if ((await readMark(standby.cluster))?.sealedAt !== undefined) return SEALED;
    return notSealed(
      `Production's metadata store cannot be read: ${causeOf(nodes)} If production is lost, run ` +
        '`vlog-dr standby promote`.',
    );
  }
  if (String(nodes.fingerprint) === source) {
    // After the permanent seal, only the standby can serve, however well it fits.
    if (isStopped(await readRegister(cluster, CHAINS, decodeChains))) return SEALED;
    return hasReached(state, 'final')
      ? notSealed(`${CUT_IS_FIXED} \`vlog-dr assess\` says how to continue.`)
      : notSealed(...(await findMisfits(standby.cluster, cluster)));
  }
  return notSealed(
    `The nodes in ${config.file} belong to cluster ${nodes.fingerprint}, but the standby follows ` +
      `cluster ${source}.`,
  );
}
