import { applyRetire, observeRetire } from '../../../src/commands/retire/apply.ts';
import { planRetire } from '../../../src/commands/retire/plan.ts';
import { type Chain, lastSegment } from '../../../src/core/native/chain.ts';
import { entryKey } from '../../../src/log/server/groupCommit.ts';
import { seal } from '../chores.ts';
import { findOmitted } from '../oracle/provenLoss.ts';
import { recover } from '../recovery.ts';
import type { MixedCluster } from './cluster.ts';
import { checkPlan } from './plans.ts';

/** The steps of a mixed history in which an operator consents to a risk. */

/**
 * One member falls behind, most of the others fail, and the operator ends the last loglet with the survivors.
 */
export async function acceptLoss(cluster: MixedCluster): Promise<void> {
  const { rng } = cluster;
  if (cluster.usable().length >= 2 * cluster.world.scenario.nodesetSize && rng.chance(0.6))
    await cluster.asClient((client) => client.reconfigure({ kind: 'striped', separateNodesets: true }));
  const { nodeset } = lastSegment(cluster.chain());
  const lagging = rng.pick(nodeset);
  if (rng.chance(0.7)) {
    await cluster.setDown([lagging.serverId]);
    await cluster.append(rng.between(2, 6));
  }
  const failed = nodeset
    .filter((member) => member.stripe === lagging.stripe && (member !== lagging || rng.chance(0.3)))
    .map(({ serverId }) => serverId);
  if (rng.chance(0.3)) await cluster.replaceDisks(failed);
  else await cluster.setDown(failed);
  cluster.tell('seal --accept-loss');
  cluster.world.operatorNames.add('sealer');
  const before = cluster.chain();
  await cluster.asOperator((one) => seal(one, true));
  noteAcceptedLoss(cluster, before);
}

/**
 * The MetaStore is lost while some servers are down. The operator rebuilds it, and accepts whatever the plan
 * asks.
 */
export async function rebuild(cluster: MixedCluster): Promise<void> {
  const { world, rng, log } = cluster;
  await cluster.setDown(cluster.all().filter(() => rng.chance(0.25)));
  const into = world.addMetaStore(`rebuilt ${world.metaStores.size}`).name;
  const truth = cluster.truth();
  world.operatorNames.add('rebuilder');
  const { recovery } = await recover(world, {
    operator: 'rebuilder',
    into,
    caches: new Map(),
    consents: true,
    oldMetaStoreDestroyed: true,
    isolate: () => {},
  });
  const planned = world.observations.at(-1);
  if (planned !== undefined) checkPlan(cluster, truth, planned);
  const [applied] = (recovery.fencedPlan ?? recovery.plan)?.logs ?? [];
  if (applied === undefined || world.oracle.registerAt(into, log) === undefined) return;
  cluster.metaStore = into;
  // This plan has been judged, and its decision is final. Later plans are not expected to bring the entries
  // back.
  const omitted = findOmitted(cluster.entries, { ...applied, loss: { lost: [], possiblyLost: [] } });
  cluster.entries = cluster.entries.filter((entry) => !omitted.includes(entry));
  const tip = applied.chain?.segments.at(-1)?.logletId;
  if (tip !== undefined && applied.verdict !== 'proven') cluster.endedByConsent.add(tip);
}

/** Retires a server, which may be down. The operator does not accept any loss for it. */
export async function retireSome(cluster: MixedCluster): Promise<void> {
  const server = cluster.rng.pick([...cluster.world.servers.keys()]);
  const consent = { acceptLoss: new Set<never>(), destroyed: !cluster.world.server(server).running };
  cluster.tell(`retire ${server}`);
  await cluster.asOperator(async (one) => {
    const plan = planRetire(await observeRetire(one.cluster, server, consent));
    if (plan.decision !== 'apply') return;
    if (consent.destroyed) cluster.world.destroyed.add(server);
    await applyRetire({ ...one, plan });
  });
}

/**
 * An accepted loss gives up only the entries that no surviving member holds. Their positions are never used
 * again.
 */
function noteAcceptedLoss(cluster: MixedCluster, before: Chain): void {
  const { world } = cluster;
  const { logletId, nodeset, loss } = lastSegment(cluster.chain());
  if (loss === undefined || lastSegment(before).loss !== undefined) return;
  cluster.endedByConsent.add(logletId);
  const givenUp = cluster.entries.filter((one) => one.logletId === logletId && one.position >= loss.from);
  cluster.entries = cluster.entries.filter((entry) => !givenUp.includes(entry));
  for (const { serverId } of nodeset) {
    const disk = world.servers.get(serverId)?.disk;
    const copy = disk?.loglets.get(logletId)?.copy;
    if (copy === undefined || loss.fencedOutside.includes(serverId)) continue;
    const held = givenUp.find(({ position }) => disk?.entries.has(entryKey(copy, position)));
    if (held !== undefined)
      world.oracle.violate(
        'an accepted loss gives up only what is lost',
        `the log ends at ${loss.from}, ` +
          `but ${serverId} answered and holds the acknowledged position ${held.position}`,
      );
  }
}
