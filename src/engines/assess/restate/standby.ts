import { attempt, causeOf, isPortError } from '../../../core/errors.ts';
import type { Assessment } from '../../../core/findings/assessment.ts';
import { type Finding, hasProblem } from '../../../core/findings/finding.ts';
import { checkStandby, reportUnreadableStandby } from '../../../core/findings/restate/checks/standby.ts';
import { reportFindings } from '../../../core/findings/restate/findings.ts';
import type { NodeEvidence } from '../../../core/restate/evidence.ts';
import { sameAddress } from '../../../core/restate/rebuild/setEvidence.ts';
import { hasOwnSegment, isFed } from '../../../core/restate/standby/standby.ts';
import { isMoveUnfinished } from '../../../core/restate/standby/standbyHealth.ts';
import { CHAINS } from '../../../core/restate/values.ts';
import { readOrigin } from '../../../repository/restate/bases/origins.ts';
import type { RestateContext } from '../../restate/context.ts';
import { decodeChains, decodedOrUndefined } from '../../restate/format/decode.ts';
import { decodeOwner } from '../../restate/format/partitionSnapshots.ts';
import { wasSeededAsStandby, withUnlistedClusters } from '../../restate/moments/unlisted.ts';
import { orUnreadable } from '../../restate/observe/backedUp.ts';
import { cachedNodes } from '../../restate/observe/identity.ts';
import type { RestateObservation } from '../../restate/observe/observe.ts';
import { observeStandby } from '../../restate/standby/observe.ts';
import { isProductionAnswering } from '../../restate/standby/production.ts';
import { readState } from '../../restate/standby/state.ts';

/**
 * Returns the findings of a standby, or `undefined` if the nodes are not one. They replace all other
 * findings: a standby has no leaders, no services and another fingerprint on purpose, and a "repair" would
 * start a second production.
 */
export async function findStandby(
  context: RestateContext,
  nodes: readonly NodeEvidence[],
): Promise<Finding[] | undefined> {
  const { cluster, fingerprint } = context;
  const cached = nodes.flatMap(({ answer }) => {
    const chains =
      answer.kind === 'answered' ? decodedOrUndefined(answer.caches.get(CHAINS), decodeChains) : undefined;
    return [...(chains?.logs.values() ?? [])];
  });
  const looksLikeStandby =
    cached.length > 0
      ? cached.flat().some(isFed) && !cached.some(hasOwnSegment)
      : await isRestartingStandby(context, nodes);
  const isOther =
    fingerprint !== undefined &&
    nodes.some((node) => (cachedNodes(node)?.fingerprint ?? fingerprint) !== fingerprint);
  if (!looksLikeStandby && !isOther) return undefined;
  const observation = await attempt(async () => {
    const state = await readState(cluster);
    return state === undefined || state.phase === 'promoted'
      ? undefined
      : await observeStandby(context, state);
  });
  if (isPortError(observation))
    return looksLikeStandby ? reportUnreadableStandby(causeOf(observation)) : undefined;
  if (observation === undefined) return undefined;
  const { source } = observation.state;
  const isFailingOver =
    isMoveUnfinished(observation) && observation.switchover === undefined && !observation.archive.failure;
  const { value } = await orUnreadable(
    async () => isFailingOver && (await isProductionAnswering(context, source.fingerprint)),
  );
  return checkStandby(observation, value);
}

/**
 * Nodes that restart without a majority know no chains. Their snapshot destination still shows what they are.
 */
async function isRestartingStandby(
  context: RestateContext,
  nodes: readonly NodeEvidence[],
): Promise<boolean> {
  const { partitionSnapshots: destination, backups, fingerprint } = withUnlistedClusters(context);
  const hasStore = nodes.some(
    ({ answer }) =>
      answer.kind === 'answered' && ['MEMBER', 'STARTING_UP'].includes(answer.ident.metadataServer ?? ''),
  );
  if (!hasStore || !destination || !backups || !fingerprint) return false;
  const { value = false } = await orUnreadable(async () => {
    const latest = await destination.get('0/latest.json');
    const owner = latest && decodeOwner(latest);
    if (!owner || owner === fingerprint || !(await wasSeededAsStandby(destination, owner))) return false;
    // A promotion records an origin.
    return (await readOrigin(backups.repository, owner)) === undefined;
  });
  return value;
}

/** Describes a cluster that does not serve its logs: a standby, a sealed production or an unfinished recovery. */
export function describeStandby(
  { name, cluster, clock }: RestateContext,
  { nodes, store }: RestateObservation,
  findings: Finding[],
): Assessment {
  const own = nodes.map(cachedNodes).find(Boolean);
  return {
    cluster: {
      id: own?.fingerprint.toString() ?? 'unknown',
      name,
      engine: 'restate',
      generation: null,
    },
    takenAt: clock.now(),
    metaStore: { ...store.health, kind: cluster.registers.description.kind, problem: null },
    logServers: nodes.map(({ address, answer }) => {
      const id = answer.kind === 'answered' ? answer.ident.node?.id : undefined;
      const node = own?.nodes.find((one) => one.id === id || sameAddress(one.address, address));
      const state = answer.kind === 'silent' ? 'unreachable' : id === undefined ? 'waiting' : 'ok';
      return { id: node?.name ?? address, state, location: node?.location ?? '', generation: null };
    }),
    logs: [],
    backup: { lastVersion: null, behind: null, ageSeconds: null, last: null },
    ...reportFindings(findings),
    verdict: hasProblem(findings) ? 'attention' : 'ok',
  };
}
