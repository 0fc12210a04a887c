import { canonicalJson } from '../../core/canonical.ts';
import { refusal } from '../../core/errors.ts';
import type { Observation } from '../../core/evidence.ts';
import type { ServerId } from '../../core/ids.ts';
import { describeGeneration } from '../../core/native/generation.ts';
import { listKnownLogs } from '../../core/native/missingLogs.ts';
import { plural } from '../../core/text.ts';
import type { Cluster } from '../../engines/native/cluster.ts';
import { observe } from '../../engines/native/observe/observe.ts';
import { askAll, describeReplies } from '../../log/askAll.ts';
import { recordLog } from '../../log/client/recordLog.ts';
import type { Draft } from '../../plans/plan.ts';
import { applier, checkStep, type Procedure } from '../../plans/steps.ts';
import { isNotMade } from '../../repository/backends/file.ts';
import { TaskPool } from '../../system/concurrency.ts';
import type { Applying } from '../shared/planTarget.ts';
import {
  type AdmitPlan,
  type AdmitPlanInput,
  draftAdmit,
  listStores,
  type PlannedStore,
  selectNewServers,
} from './draft.ts';

/**
 * Gives each store its first generation. A store's identity is part of the plan, so another disk is refused.
 */
export function admitSteps(plan: Draft<AdmitPlan>): Procedure<Applying<AdmitPlan>, void> {
  const generation = plan.generation && describeGeneration(plan.generation);
  const admissions = listStores(plan).map((store, index) => ({
    name: index === 0 ? 'admit' : `admit ${store.server}`,
    describe:
      `Admit store ${store.storeId} of ${store.server} at generation ${generation}, ` +
      "and record the names of the cluster's logs on it.",
    run: async (input: Applying<AdmitPlan>) => {
      await admit(input, store);
      await recordLogs(input.cluster, store.server);
    },
  }));
  return { steps: [checkStep(assertHolds), ...admissions], result: () => undefined };
}

export const applyAdmit = applier(admitSteps);

async function assertHolds({ cluster, plan }: Applying<AdmitPlan>): Promise<void> {
  const input = await observeAdmit(cluster, plan.server);
  for (const store of listStores(plan))
    assertStoreHolds(plan, store, draftAdmit({ ...input, server: store.server }));
}

function assertStoreHolds(plan: AdmitPlan, store: PlannedStore, now: Draft<AdmitPlan>): void {
  // Clients keep reconfiguring, so a later chain snapshot of a log counts as the same source.
  const toSource = (name: string): string => name.replace(/^snapshot \d+/, 'snapshot');
  const sources = new Set(now.toldBy.map(toSource));
  const isSame =
    now.storeId === store.storeId &&
    canonicalJson(now.generation ?? null) === canonicalJson(plan.generation ?? null) &&
    plan.toldBy.every((name) => sources.has(toSource(name)));
  if (now.decision === 'nothing to do' || (now.decision === 'apply' && isSame)) return;
  throw refusal('E_PLAN_OUT_OF_DATE', {
    message: [
      `The cluster has changed since the plan to admit ${store.server} was made.`,
      ...now.problems,
    ].join(' '),
  });
}

async function admit(
  { cluster, plan }: Applying<AdmitPlan>,
  { server: id, storeId }: PlannedStore,
): Promise<void> {
  const { generation } = plan;
  if (generation === undefined || storeId === undefined)
    throw new Error(`a plan to admit ${id} names no store`);
  const [reply] = await askAll(cluster.logServers, [id], (server) =>
    server.admit(generation, storeId, cluster.clusterId),
  );
  if (reply?.kind === 'yes') return;
  // Another operator may have admitted the store, or a recovery may have fenced it in the meantime.
  if (reply?.kind === 'no' && reply.refusal.code === 'alreadyAdmitted') return;
  throw refusal(reply?.kind === 'no' ? 'E_PLAN_OUT_OF_DATE' : 'E_UNREACHABLE', {
    message: `${id} was not admitted: ${describeReplies(reply === undefined ? [] : [reply])}.`,
  });
}

const LOGS_AT_A_TIME = 64;

/** Without the names, a cluster would forget its logs once all of its original disks had been replaced. */
async function recordLogs(cluster: Cluster, server: ServerId): Promise<void> {
  const observation = await observe(cluster);
  const answer = observation.servers.find(({ serverId }) => serverId === server)?.answer;
  const store = answer?.kind === 'answered' ? answer : undefined;
  const recorded = new Set(store?.trims.map(({ logId }) => logId));
  const unrecorded = listKnownLogs(observation).filter((logId) => !recorded.has(logId));
  let failures = 0;
  await TaskPool.each(unrecorded, LOGS_AT_A_TIME, async (logId) => {
    // One failure ends the attempt, because each further call to a dead server would cost a timeout.
    const [reply] = store && failures === 0 ? await recordLog(cluster.logServers, logId, [store.status]) : [];
    if (reply?.kind !== 'yes') failures += 1;
  });
  if (failures > 0)
    cluster.reporter.warn(
      `${server} is admitted, but has not recorded the names of ${plural(failures, 'log')}. ` +
        '`vlog-dr reconfigure --all --apply` records them.',
    );
}

/** Observes the cluster for the admission of the named servers, or of all new ones if none is named. */
export async function observeAdmit(cluster: Cluster, ...named: ServerId[]): Promise<AdmitPlanInput> {
  const unknown = named.find((id) => !cluster.logServers.has(id));
  if (unknown !== undefined)
    throw refusal('E_UNKNOWN_SERVER', { message: `${unknown} is not in the configuration.` });
  const observation = await observe(cluster);
  const [server, ...others] = named.length > 0 ? new Set(named) : selectNewServers(observation);
  if (server === undefined) throw new Error('the cluster has no servers');
  const repositoryKnows = await mayRepositoryKnow(cluster, observation);
  return { observation, clusterName: cluster.name, server, others, repositoryKnows };
}

/**
 * A repository that gave no evidence may still hold an existing cluster, if it is unreachable or if it is an
 * empty directory, as an unmounted share would be. An empty bucket holds none.
 */
async function mayRepositoryKnow(
  { snapshots }: Pick<Cluster, 'snapshots'>,
  { repository, rejected, numberTaken }: Observation,
): Promise<boolean> {
  if (snapshots === undefined || repository !== undefined) return false;
  const { url } = snapshots.repository;
  if (/^file:/i.test(url)) return !(await isNotMade(url));
  return numberTaken !== undefined || rejected.some(({ source }) => source === 'snapshot');
}
