import { EXIT, type ExitCode } from '../../../core/errorCatalogue.ts';
import { DrError, isPortError, messageOf, NOTHING_CHANGED, refusal } from '../../../core/errors.ts';
import { describeGeneration, greatestGeneration } from '../../../core/generation.ts';
import { type LogId, recoveryId } from '../../../core/ids.ts';
import { logsText } from '../../../core/logNames.ts';
import type { Cluster } from '../../../engines/native/cluster.ts';
import { assertNotAlive } from '../../../engines/native/liveness.ts';
import { observe } from '../../../engines/native/observe.ts';
import { askAll, describeReplies } from '../../../log/askAll.ts';
import type { MetaStore } from '../../../log/metaStore.ts';
import type { Applied, PlanKind } from '../../../plans/flow.ts';
import type { Draft } from '../../../plans/plan.ts';
import { recapRebuild } from '../../../plans/recap.ts';
import { checkStep, type Procedure, planner, runProcedure, StepResult } from '../../../plans/steps.ts';
import { limitRequests } from '../../../repository/limited.ts';
import { answerTogether } from '../../../system/answerTogether.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { readConsent } from './consent.ts';
import { draftRebuild, fingerprintOf, type PlanInput } from './plan.ts';
import { outOfDate, refuseUnlessApplicable } from './refusals.ts';
import { type ApplyInput, logSteps, otherSideStep } from './restoreLog.ts';
import {
  type LogPlan,
  type LogResult,
  planSchema,
  type RebuildPlan,
  type WrittenFile,
  writtenFileSchema,
} from './schema.ts';
import { nextAfterRebuild, nextForRebuild, rebuildText, restoredText } from './text.ts';

export const rebuildKind: PlanKind<RebuildPlan> = {
  recap: ({ logs }) => recapRebuild(logs),
  steps: rebuildSteps,
  text: (plan, { isVerbose }) => rebuildText(plan, isVerbose),
  next: nextForRebuild,
  exitCode: exitOfRebuild,
  refuseUnlessApplicable,
  apply: async (plan, parts): Promise<Applied> => {
    await proveRegisters(plan, parts.into);
    const results = await applyRebuild({ ...parts, plan });
    const isWhole = results.every((log) => log.verdict === 'proven' && log.writable);
    return {
      results: { results },
      text: restoredText(plan, results),
      next: nextAfterRebuild(plan),
      exit: isWhole ? exitOfRebuild(plan) : EXIT.attention,
    };
  },
};

/**
 * Concurrent logs share their requests to the LogServers and the MetaStore, so this number sets the size of
 * the batches. It also bounds how many logs are sealed without a register if the MetaStore fails during the
 * run.
 */
const AT_A_TIME = 350;
/**
 * The limit on concurrent requests to the repository. Unlike requests to the servers, they cannot be batched.
 */
const REPOSITORY_REQUESTS = 32;

/**
 * Checks that the registers are writable before anything is sealed. Otherwise, if the MetaStore were down,
 * the recovery would take a healthy log down. Each existing register is tested, because it may be damaged or
 * full. One test is enough for all missing registers; it uses the longest chain.
 */
export async function proveRegisters({ logs }: RebuildPlan, into: MetaStore): Promise<void> {
  const written = logs.filter(({ decision }) => decision === 'install');
  const [missing] = written
    .filter(({ registerBefore }) => registerBefore === null)
    .sort((a, b) => b.segments.length - a.segments.length);
  const proven = written.filter((log) => log.registerBefore !== null || log === missing);
  await TaskPool.each(proven, AT_A_TIME, (log) => proveRegister(into, log));
}

async function proveRegister(into: MetaStore, { logId, registerBefore, chain }: LogPlan): Promise<void> {
  await into.proveWritable(logId, chain).catch((error: unknown) => {
    // `corrupt` is reported only after the register has accepted a write, so a damaged register is still
    // writable.
    if (registerBefore !== null || !isPortError(error, 'corrupt')) throw error;
  });
}

/**
 * Applies a reviewed plan (protocol §5). The order matters:
 *
 *   - The plan is checked first. If another operator got there first, this run raises no generation that
 *     would lock out that operator's register.
 *   - The generation is claimed in the repository, so that two recoveries that share it never raise the same
 *     generation.
 *   - After the fence, only this recovery can change control state, so planning again detects any change
 *     since the review.
 *
 * A killed run is resumed from its journal. A new run finds the earlier run's work as evidence, and reaches
 * the same result.
 */
export function rebuildSteps(plan: Draft<RebuildPlan>): Procedure<ApplyInput, readonly LogResult[]> {
  const fenced = new StepResult<RebuildPlan>(planSchema);
  const reviewed = new Map(
    plan.logs.filter(({ decision }) => decision === 'install').map((log) => [log.logId, log]),
  );
  const forks = plan.logs.flatMap((log) =>
    log.setAsideIn === undefined ? [] : { log, file: new StepResult<WrittenFile>(writtenFileSchema) },
  );
  const answering = plan.servers.filter(({ state }) => state === 'answered').map(({ id }) => id);
  let results: readonly LogResult[] = [];
  return {
    steps: [
      checkStep(assertPlanHolds),
      ...forks.map(({ log, file }) => otherSideStep(log, file)),
      {
        name: 'claim generation',
        describe: `Claim generation ${describeGeneration(plan.generation)} in the repository, if there is one.`,
        run: (input) => claimGeneration(input.cluster, input.plan),
      },
      {
        name: 'fence',
        describe:
          `Lock out the old MetaStore on ${answering.join(', ')} (generation ${plan.generation.number}). ` +
          'Appends continue.',
        run: (input) => raiseFence(input.cluster, input.plan),
      },
      fenced.from({
        name: 'observe behind the fence',
        describe: 'Query everything again, and continue only if the plan still holds.',
        run: planBehindFence,
      }),
      {
        inner: [...reviewed.values()].flatMap((log) => logSteps(log).steps),
        run: async (input) => {
          // A log that was left out stays out even if its servers have returned, because nobody has reviewed
          // a plan for it.
          const logs = fenced.value.logs.filter(
            ({ logId, decision }) => decision === 'install' && reviewed.has(logId),
          );
          // After the fence every register looks outdated, so only the reviewed plan knows which ones were
          // correct.
          const marked = logs.map((log) =>
            reviewed.get(log.logId)?.renewed ? { ...log, renewed: true as const } : log,
          );
          results = await restoreEach(
            { ...inStep(input), plan: fenced.value },
            marked,
            new Map(forks.map(({ log, file }) => [log.logId, file.value])),
          );
        },
      },
    ],
    result: () => results,
  };
}

/** Keeps the logs in step, although the repository and the MetaStore answer only a few of them at a time. */
function inStep(input: ApplyInput): ApplyInput {
  const { cluster } = input;
  const into = answerTogether(input.into, ['get', 'compareAndSet', 'proveWritable'], cluster.clock);
  const snapshots = cluster.snapshots?.through((repository) =>
    answerTogether(limitRequests(repository, REPOSITORY_REQUESTS), ['get', 'putIfAbsent'], cluster.clock),
  );
  // Chains are cached only if they are written to the cluster's own MetaStore, so the two must stay the same
  // object.
  const metaStore = input.into === cluster.metaStore ? into : cluster.metaStore;
  return { ...input, into, cluster: { ...cluster, metaStore, ...(snapshots && { snapshots }) } };
}

export async function applyRebuild(input: ApplyInput): Promise<readonly LogResult[]> {
  refuseUnlessApplicable(input.plan);
  return await runProcedure(rebuildSteps(input.plan), input);
}

async function assertPlanHolds(input: ApplyInput): Promise<void> {
  const { plan } = input;
  // Also plan the registers that have become correct in the meantime, because they no longer hold the values
  // on which the plan was based.
  const again = await planAgain(input, { renew: true });
  if (fingerprintOf(again, plan) !== fingerprintOf(plan)) throw outOfDate(plan, again, NOTHING_CHANGED);
  const givenUp = plan.logs.filter((log) => log.decision === 'install' && log.lastSegment === 'unsealable');
  await assertNotAlive(
    input.cluster,
    givenUp.flatMap(({ segments }) => segments.at(-1)?.nodeset ?? []),
  );
}

async function planAgain(
  { cluster, into, plan, extra }: ApplyInput,
  now: Pick<PlanInput, 'generation' | 'stood' | 'renew'>,
): Promise<RebuildPlan> {
  const file = plan.logs.find(({ setAsideIn }) => setAsideIn !== undefined)?.setAsideIn;
  return planRebuild({
    observation: await observe(cluster, extra, into),
    clusterName: plan.cluster.name,
    consent: readConsent(plan),
    recoveryId: recoveryId(plan.generation.recoveryId),
    reconfigure: plan.reconfigure === true,
    ...now,
    ...(file !== undefined && { setAsideDir: file.slice(0, file.lastIndexOf('/')) }),
  });
}

/**
 * Idempotent. Without a repository there is nowhere to record the claim, but the pair of number and recovery
 * id still orders any two recoveries.
 */
async function claimGeneration(cluster: Cluster, { generation, logs }: RebuildPlan): Promise<void> {
  if (cluster.snapshots === undefined) return;
  const claim = await cluster.snapshots.claimGeneration(generation).catch((error: unknown) => {
    // The next rebuild would treat a repository without this generation's claim as an old copy, and could not
    // use it to prove the logs that are left out now.
    const left = logs.filter(({ decision }) => decision === 'left out').map(({ logId }) => logId);
    if (left.length > 0)
      throw refusal('E_REPOSITORY_UNAVAILABLE', {
        message:
          `Could not claim generation ${describeGeneration(generation)} in the repository ` +
          `(${messageOf(error)}), which may be needed later to prove ${logsText(left)}.`,
        cause: error,
      });
    cluster.reporter.warn(
      `Could not claim generation ${describeGeneration(generation)} in the repository ` +
        `(${String(error)}). Fencing the servers does not depend on the claim.`,
    );
    return { outcome: 'claimed' } as const;
  });
  if (claim.outcome === 'claimed') return;
  throw refusal('E_PLAN_OUT_OF_DATE', {
    message: `Another recovery (${claim.by}) has claimed generation ${generation.number}.`,
  });
}

/**
 * Calls `adopt` on every server that answered during planning, and requires all of them to accept. A server
 * that refuses is held by another recovery, and one that has become unreachable could still be used by the
 * old control plane.
 */
export async function raiseFence(cluster: Cluster, plan: RebuildPlan): Promise<void> {
  const wanted = plan.servers.filter((server) => server.state === 'answered').map((server) => server.id);
  const replies = await askAll(cluster.logServers, wanted, (server) => server.adopt(plan.generation));
  const refused = replies.filter((reply) => reply.kind === 'no' && reply.refusal.code === 'staleGeneration');
  if (refused.length > 0) {
    throw new DrError('E_STALE_GENERATION', {
      message:
        `${describeReplies(refused)}: another recovery has taken over the cluster. Servers that accepted ` +
        `generation ${describeGeneration(plan.generation)} keep it; no log and no register was changed.`,
    });
  }
  const missing = replies.filter((reply) => reply.kind !== 'yes');
  if (missing.length > 0) {
    throw new DrError('E_UNREACHABLE', {
      message:
        `${describeReplies(missing)}: the plan depends on these servers, but they were not fenced. ` +
        'No log and no register was changed; appends continue.',
      hint: 'Plan again without them, or bring them back and resume.',
    });
  }
}

async function planBehindFence(input: ApplyInput): Promise<RebuildPlan> {
  const { plan } = input;
  const stood = greatestGeneration(plan.servers.flatMap(({ generation }) => generation ?? []));
  const again = await planAgain(input, { generation: plan.generation, ...(stood && { stood }) });
  if (fingerprintOf(again, plan) === fingerprintOf(plan)) return again;
  const effect =
    `The servers are now at generation ${describeGeneration(plan.generation)}; ` +
    'no log and no register was changed, and appends continue. ' +
    'A register of an earlier generation cannot be changed until it is rebuilt.';
  throw outOfDate(plan, again, effect);
}

/**
 * Restores each log separately, so that one failure does not leave the other logs without a register. Throws
 * if no log could be rebuilt.
 */
async function restoreEach(
  input: ApplyInput,
  logs: readonly LogPlan[],
  otherSides: ReadonlyMap<LogId, WrittenFile>,
): Promise<LogResult[]> {
  const stage = input.cluster.reporter.stage(`rebuilding ${logsText(logs.map(({ logId }) => logId))}`);
  const failures: unknown[] = [];
  const restore = async (log: LogPlan): Promise<LogResult> => {
    try {
      return await runProcedure(logSteps(log, otherSides.get(log.logId)), input);
    } catch (error) {
      await assertCanContinue(input, log, error);
      failures.push(error);
      const code = error instanceof DrError ? { code: error.code } : {};
      const { logId, verdict } = log;
      return { logId, verdict, writable: false, failed: { ...code, message: messageOf(error) } };
    }
  };
  try {
    const results = await TaskPool.each(logs, AT_A_TIME, restore, (count) =>
      stage.update(`${count} of ${logs.length}`),
    );
    if (failures.length > 0 && failures.length === results.length) throw failures[0];
    stage.done();
    return results;
  } catch (error) {
    stage.failed('stopped');
    throw error;
  }
}

/**
 * Throws if the MetaStore is down or another recovery has raised its fence, because each further log would be
 * sealed and then get no register.
 */
async function assertCanContinue({ into }: ApplyInput, log: LogPlan, error: unknown): Promise<void> {
  const isOfLog = isPortError(error) || (error instanceof DrError && !OVERTAKEN.has(error.code));
  if (!isOfLog) throw error;
  await proveRegister(into, log);
}

const OVERTAKEN: ReadonlySet<string> = new Set(['E_STALE_GENERATION', 'E_FENCED']);

/**
 * A plan that needs a decision gives `attention` rather than `refused`, because only a plan was requested. A
 * contradiction gives `refused`, because no flag can override it.
 */
export function exitOfRebuild(plan: RebuildPlan): ExitCode {
  if (plan.logs.some(({ verdict, decision }) => verdict === 'contradiction' && decision !== 'left out'))
    return EXIT.refused;
  if (plan.missingLogs !== undefined) return EXIT.attention;
  if (plan.logs.length === 0 && plan.unlistedLogsMayBeOn !== undefined) return EXIT.attention;
  const open = plan.logs.filter((log) => log.decision !== 'nothing to do');
  const isClear = open.every(
    ({ decision, verdict, loss }) =>
      decision === 'install' && verdict === 'proven' && loss.lost.length + loss.possiblyLost.length === 0,
  );
  return isClear ? EXIT.done : EXIT.attention;
}

export const planRebuild = planner(draftRebuild, rebuildSteps);
