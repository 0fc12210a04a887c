import { shellText } from '../../core/commandLine.ts';
import { listSubjects } from '../../core/consent.ts';
import { DrError, refusal } from '../../core/errors.ts';
import type { Observation } from '../../core/evidence.ts';
import type { LogId, ServerId } from '../../core/ids.ts';
import { encodeLogStep } from '../../core/logSteps.ts';
import { logsText } from '../../core/text.ts';
import { type Cluster, logContext, requireRegister } from '../../engines/native/cluster.ts';
import { withArchivesRead } from '../../engines/native/observe/archives.ts';
import { assertNotAlive } from '../../engines/native/observe/liveness.ts';
import { observe } from '../../engines/native/observe/observe.ts';
import { assertCurrent } from '../../engines/native/registers/currentRegister.ts';
import { agreed, askAll, describeReplies } from '../../log/askAll.ts';
import { complete, reconfigure } from '../../log/client/reconfigure/reconfigure.ts';
import type { Draft } from '../../plans/plan.ts';
import { applier, checkStep, type Procedure } from '../../plans/steps.ts';
import type { Step } from '../../runs/step.ts';
import type { Applying } from '../shared/planTarget.ts';
import {
  draftRetire,
  losesMore,
  type RetireConsent,
  type RetirePlan,
  type RetirePlanInput,
} from './draft.ts';

/**
 * Takes a server out of service (protocol §3). The store is retired before the chains record it. Otherwise, a
 * later recovery would ignore a store that still takes part and could hold a successor. If the run is killed
 * in between, the store refuses all clients, and a recovery that cannot reach it is `unproven` until the
 * record is written. That is why a failure in one log does not hold up the others.
 */
export function retireSteps(plan: Draft<RetirePlan>): Procedure<Applying<RetirePlan>, LogId[]> {
  const { server, storeId, alreadyRetired, logs } = plan;
  const unrecorded = logs.filter(({ recorded }) => !recorded).map(({ logId }) => logId);
  const failed = new Map<LogId, DrError>();
  const recordIn = (logId: LogId): Step<Applying<RetirePlan>> => ({
    name: encodeLogStep({ logId, action: 'record' }),
    describe: `Continue log ${logId} in a new loglet that records the store as retired.`,
    run: ({ cluster, plan }) => record(cluster, plan, logId),
    onError: (error) => {
      if (!(error instanceof DrError)) throw error;
      failed.set(logId, error);
    },
  });
  return {
    steps: [
      checkStep(async ({ cluster, plan }) => {
        await assertHolds(cluster, plan);
        if (plan.destroyed) await assertStoresDestroyed(cluster, plan);
      }),
      storeId !== undefined &&
        !alreadyRetired && {
          name: 'retire the store',
          describe: `Instruct ${server} to refuse every generation permanently.`,
          run: ({ cluster, plan }) => retireStore(cluster, plan),
        },
      ...unrecorded.map(recordIn),
    ],
    result: () => {
      const [first] = failed.values();
      if (first === undefined) return unrecorded;
      throw new DrError(first.code, {
        message:
          `${server} is out of service, but this is not yet recorded in ${logsText([...failed.keys()])}: ` +
          `${first.problem}`,
        hint: 'Fix the cause and resume the run. Until then, a recovery of these logs waits for that server.',
        cause: first,
      });
    },
  };
}

export const applyRetire = applier(retireSteps);

export function assertStoresDestroyed(
  cluster: Cluster,
  { server, stores }: Pick<RetirePlan, 'server' | 'stores'>,
): Promise<void> {
  return assertNotAlive(
    cluster,
    stores.map((storeId) => ({ serverId: server, storeId })),
  );
}

/** Checks that the plan still holds, and returns the observation that shows it. */
async function assertHolds(
  cluster: Cluster,
  plan: RetirePlan,
  staying?: ReadonlySet<ServerId>,
): Promise<Observation> {
  const acceptLoss = listSubjects(plan.given, 'accept-loss') as Set<LogId>;
  const consent = { acceptLoss, destroyed: plan.destroyed };
  const observed = await observeRetire(cluster, plan.server, consent);
  const now = draftRetire({ ...observed, ...(staying && { staying }) });
  const holds = now.decision !== 'refuse' && now.stores.join() === plan.stores.join();
  if (holds && !losesMore(now, plan)) return observed.observation;
  throw refusal('E_PLAN_OUT_OF_DATE', {
    message:
      `The cluster has changed since the plan to retire ${plan.server} was made. ` +
      `${now.problems.join(' ')}`,
  });
}

/**
 * Retires the store. The order of the steps protects against two concurrent runs that retire the only two
 * copies of an entry:
 *
 *   1. Read this server's pledge count.
 *   2. Collect pledges to stay from the other servers.
 *   3. Check the plan against the servers that pledged.
 *
 * Of two such runs, one either raises the other server's count before that server is told to retire, or sees
 * that the other server is already retired.
 */
async function retireStore(cluster: Cluster, plan: RetirePlan): Promise<void> {
  const { server: id, generation, storeId } = plan;
  if (generation === undefined || storeId === undefined)
    throw new Error(`a plan to retire ${id} names no store`);
  const { servers } = await assertHolds(cluster, plan);
  const answer = servers.find(({ serverId }) => serverId === id)?.answer;
  const pledged = answer?.kind === 'answered' ? answer.status.pledged : undefined;
  const others = [...cluster.logServers.keys()].filter((other) => other !== id);
  const staying = agreed(await askAll(cluster.logServers, others, (server) => server.pledge(generation)));
  await assertHolds(cluster, plan, staying);
  const [reply] = await askAll(cluster.logServers, [id], (server) =>
    server.retire(generation, storeId, pledged),
  );
  if (reply?.kind === 'yes') return;
  if (reply?.kind === 'no' && reply.refusal.code === 'pledgedSince')
    throw new DrError('E_PLAN_OUT_OF_DATE', {
      message:
        `${id} was not retired. Since the plan was made, it has received a new loglet, or it has ` +
        'become the last holder of entries because another server is being retired at the same time. ' +
        'It is still serving; no chain was changed.',
      hint:
        'Plan again, one server at a time. ' +
        `\`vlog-dr reconfigure LOG --exclude ${shellText([id])} --apply\` moves a log off the server.`,
    });
  if (reply?.kind === 'no')
    throw new DrError('E_PLAN_OUT_OF_DATE', {
      message: `${id} was not retired: ${describeReplies([reply])}. No chain was changed.`,
    });
  throw new DrError('E_UNREACHABLE', {
    message:
      `${id} did not reply to the request to retire, so it may or may not be retired. ` +
      'No chain was changed.',
    hint: 'Resume the run when the server is reachable.',
  });
}

/** If another client wins the race, its loglet lacks the retirement record, so we try again. */
const MAX_ROUNDS = 8;

/**
 * The retirement record counts only in an *activated* loglet. If the chain already has the record, the
 * pending reconfiguration is therefore completed.
 */
async function record(cluster: Cluster, plan: RetirePlan, logId: LogId): Promise<void> {
  const ctx = logContext(cluster, logId);
  for (let round = 0; round < MAX_ROUNDS; round += 1) {
    const chain = await requireRegister(cluster, logId);
    if (plan.stores.every((store) => chain.retired.includes(store))) {
      await complete(ctx);
      return;
    }
    await reconfigure(ctx, { retire: plan.stores, exclude: [plan.server] });
  }
  throw new DrError('E_OUTCOME_UNKNOWN', {
    message:
      `Other clients kept reconfiguring log ${logId}, so it does not yet record ${plan.server} as retired. ` +
      'The server itself refuses all requests; no entry was changed.',
    hint: 'Resume the run.',
  });
}

/**
 * Observes the cluster for `planRetire`. A server that was removed from the configuration can still be named,
 * if a loglet lists it.
 */
export async function observeRetire(
  cluster: Cluster,
  server: ServerId,
  consent: RetireConsent,
): Promise<RetirePlanInput> {
  // The server may hold the last good copy of a restored segment, so an object counts only if it was read.
  const observation = await withArchivesRead(cluster.archive, await observe(cluster), ({ segment }) =>
    [...segment.nodeset, ...(segment.copies ?? [])].some(({ serverId }) => serverId === server),
  );
  if (!observation.servers.some((one) => one.serverId === server))
    throw refusal('E_UNKNOWN_SERVER', {
      message: `${server} is neither in the configuration nor named by any loglet.`,
    });
  // The plan counts only the entries of the register's chain, and the server may hold the other side of a
  // fork.
  await assertCurrent(cluster, { seen: observation, refusesForks: true });
  return { observation, clusterName: cluster.name, server, consent };
}
