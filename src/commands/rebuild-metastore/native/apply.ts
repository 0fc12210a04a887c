import { chainSchema } from '../../../core/codec/shapes.ts';
import { DrError, messageOf, NOTHING_CHANGED } from '../../../core/errors.ts';
import { type LogId, recoveryId } from '../../../core/ids.ts';
import { encodeLogStep } from '../../../core/logSteps.ts';
import { lastSegment } from '../../../core/native/chain.ts';
import { describeGeneration, greatestGeneration } from '../../../core/native/generation.ts';
import {
  type LogPlan,
  type LogResult,
  type RestoredLog,
  readConsent,
  type WrittenFile,
  writtenFileSchema,
} from '../../../core/native/reconstruct/rebuild.ts';
import { logsText, plural } from '../../../core/text.ts';
import { observe } from '../../../engines/native/observe/observe.ts';
import { assertDestroyed } from '../../../engines/native/observe/usableMetaStore.ts';
import {
  awaitsSnapshot,
  extendLog,
  releaseLog,
  snapshotChain,
} from '../../../engines/native/registers/finish.ts';
import {
  assertCanContinue,
  claimGeneration,
  LOGS_REBUILT_AT_A_TIME,
  raiseFence,
  withBatchedReplies,
} from '../../../engines/native/registers/rebuild.ts';
import {
  assertLossRemains,
  completeActivation,
  fenceRepository,
  installChain,
  type RebuildInput,
  sealOrphans,
  sealOtherSide,
  sealTip,
  setAsideLoglets,
  writeOtherSide,
} from '../../../engines/native/registers/restoreRegister.ts';
import type { Draft } from '../../../plans/plan.ts';
import { checkStep, completePlan, forLog, type Procedure, runProcedure } from '../../../plans/steps.ts';
import { isResumed } from '../../../runs/journal.ts';
import { type Step, StepResult, type Steps, stepResult } from '../../../runs/step.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { gatherWarnings } from '../../../system/warnings.ts';
import type { Applying } from '../../shared/planTarget.ts';
import { draftRebuild, fingerprintOf, type PlanInput } from './draft.ts';
import { assertServersLost } from './lostServers.ts';
import { outOfDate, refuseUnlessApplicable } from './refusals.ts';
import { extendedStepSchema, planSchema, type RebuildPlan } from './schema.ts';

export type ApplyInput = RebuildInput &
  Applying<RebuildPlan> & {
    /** Throws if the store that `into` replaces still serves. By default, the configured one is asked. */
    readonly assertReplacedGone?: () => Promise<void>;
  };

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
  const lockOut = `Lock out the old MetaStore on ${answering.join(', ')}`;
  const keepsAppending = [...reviewed.values()].every((log) => log.lastSegment === 'active' && !log.extend);
  const appends = keepsAppending ? ' Appends continue.' : '';
  let results: readonly LogResult[] = [];
  return {
    steps: [
      checkStep(assertPlanHolds),
      ...forks.map(({ log, file }) => otherSideStep(log, file)),
      {
        name: 'claim generation',
        summary: `Claim generation ${plan.generation.number} in the repository.`,
        needsRepository: true,
        describe: `Claim generation ${describeGeneration(plan.generation)} in the repository, if there is one.`,
        run: (input) => claimGeneration(input.cluster, input.plan),
      },
      {
        name: 'fence',
        summary: `${lockOut}.${appends}`,
        describe: `${lockOut} (generation ${plan.generation.number}).${appends}`,
        run: (input) => raiseFence(input.cluster, input.plan),
      },
      fenced.from({
        name: 'observe behind the fence',
        summary: false,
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
            { ...withBatchedReplies(input), plan: fenced.value },
            marked,
            new Map(forks.map(({ log, file }) => [log.logId, file.value])),
          );
        },
      },
    ],
    result: () => results,
  };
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
  if (plan.consent.oldMetaStoreDestroyed)
    await (input.assertReplacedGone?.() ?? assertDestroyed(input.cluster.metaStore, input.into));
  await assertServersLost(input.cluster, plan);
}

async function planAgain(
  { cluster, into, plan, extra }: ApplyInput,
  now: Pick<PlanInput, 'generation' | 'stood' | 'renew'>,
): Promise<RebuildPlan> {
  const file = plan.logs.find(({ setAsideIn }) => setAsideIn !== undefined)?.setAsideIn;
  const draft = draftRebuild({
    observation: await observe(cluster, extra, into),
    clusterName: plan.cluster.name,
    consent: readConsent(plan),
    recoveryId: recoveryId(plan.generation.recoveryId),
    reconfigure: plan.reconfigure === true,
    ...now,
    ...(file !== undefined && { setAsideDir: file.slice(0, file.lastIndexOf('/')) }),
  });
  return completePlan(draft, rebuildSteps);
}

async function planBehindFence(input: ApplyInput): Promise<RebuildPlan> {
  const { plan } = input;
  const stood = greatestGeneration(plan.servers.flatMap(({ generation }) => generation ?? []));
  const again = await planAgain(input, { generation: plan.generation, ...(stood && { stood }) });
  if (fingerprintOf(again, plan) === fingerprintOf(plan)) return again;
  const effect =
    `The servers are now at generation ${describeGeneration(plan.generation)}; ` +
    'no log and no register was changed, and no append was interrupted. ' +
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
  const { reporter, flush } = gatherWarnings(input.cluster.reporter);
  const quiet = { ...input, cluster: { ...input.cluster, reporter } };
  const restore = async (log: LogPlan): Promise<LogResult> => {
    try {
      return await runProcedure(logSteps(log, otherSides.get(log.logId)), quiet);
    } catch (error) {
      await assertCanContinue(input.into, log, error);
      failures.push(error);
      const code = error instanceof DrError ? { code: error.code } : {};
      const { logId, verdict } = log;
      return { logId, verdict, writable: false, failed: { ...code, message: messageOf(error) } };
    }
  };
  try {
    const results = await TaskPool.each(logs, LOGS_REBUILT_AT_A_TIME, restore, (count) =>
      stage.update(`${count} of ${logs.length}`),
    );
    if (failures.length > 0 && failures.length === results.length) throw failures[0];
    stage.done();
    return results;
  } catch (error) {
    stage.failed('stopped');
    throw error;
  } finally {
    flush();
  }
}

/**
 * The steps for one log, which run after the fence. Each step checks again the facts that it relies on:
 *
 *   - The last loglet and the orphans are sealed first, so that the plan's conclusions about them hold before
 *     they are used.
 *   - The chain is installed by compare-and-set over exactly the planned value, so a concurrent write is
 *     never overwritten.
 *   - The snapshot is written before the activation that it guards.
 */
function logSteps(log: LogPlan, written?: WrittenFile): Procedure<ApplyInput, RestoredLog> {
  const [otherSide, installed] = [stepResult(writtenFileSchema), stepResult(chainSchema)];
  const [extended, released] = [stepResult(extendedStepSchema), stepResult(chainSchema)];
  const last = log.segments.at(-1);
  const orphans = log.orphans.map(({ logletId }) => logletId);
  const otherLoglets = setAsideLoglets(log).map(({ logletId }) => logletId);
  const isActive = log.lastSegment === 'active';
  const install = `Write the chain of ${plural(log.segments.length, 'segment')} as version ${log.version}.`;
  const saving =
    log.endProof === 'repository fence'
      ? `Fence the repository, and save version ${log.version} in it.`
      : `Save version ${log.version} in the repository.`;
  const continuing =
    !isActive &&
    last !== undefined &&
    last.responders.length > 0 &&
    `Seal the last loglet on ${last.responders.join(', ')}, and continue the log in a new one.`;
  const steps: Steps<ApplyInput> = [
    log.endProof === 'repository fence' && {
      name: 'fence the repository',
      summary: saving,
      describe: 'Reserve the key of the next snapshot, so that a delayed writer cannot activate a loglet.',
      run: (input) => fenceRepository(input, log),
    },
    !isActive &&
      last && {
        name: 'seal',
        ...(continuing && { summary: continuing }),
        describe:
          last.responders.length > 0
            ? `Seal ${last.logletId} on ${last.responders.join(', ')}, ` +
              'and copy any missing entries up to its tail to those servers.'
            : `End loglet ${last.logletId}, of which no reachable server has any data.`,
        run: (input) => sealTip(input, log),
      },
    log.setAsideIn !== undefined &&
      otherSide.from({
        name: 'seal the other side',
        describe:
          `Seal ${otherLoglets.join(', ')}: the other side takes no more appends. ` +
          'What it took meanwhile is added to the file. Nothing of it is deleted.',
        run: (input) => sealOtherSide(input, log, written),
      }),
    // A log with a correct register can still be reconfigured until the fence is raised, which can leave new
    // orphans.
    (orphans.length > 0 || log.renewed) && {
      name: 'set aside',
      describe:
        `Seal ${orphans.join(', ') || 'any loglet that is'}` +
        `${orphans.length > 0 ? ',' : ''} not part of the chain.`,
      ...(orphans.length === 0 && { isNeeded: () => false, summary: false as const }),
      run: (input) => sealOrphans(input, log),
    },
    installed.from({
      name: 'install',
      describe: install,
      run: async (input) => {
        if (isResumed(input.journal)) await assertLossRemains(input, log);
        return await installChain(input, log);
      },
    }),
    {
      name: 'snapshot',
      summary: saving,
      needsRepository: true,
      describe: `Write version ${log.version} to the repository, if there is one.`,
      run: async ({ cluster }) => {
        const isAwaited = isActive && (await awaitsSnapshot(cluster, installed.value));
        await snapshotChain(cluster, installed.value, { isAwaited });
      },
    },
    extended.from(
      isActive && !log.extend
        ? {
            name: 'activate',
            // It only delivers the installed chain's decision to servers that missed it.
            summary: install,
            describe: 'Activate the last segment on any server that missed the activation.',
            run: (input) => completeActivation(input, installed.value),
          }
        : {
            name: 'extend',
            ...(continuing && { summary: continuing }),
            describe: log.extend
              ? 'Seal the last loglet, and continue the chosen chain in a new loglet.'
              : 'Install a new last segment on reachable servers, so that the log accepts appends again.',
            run: ({ cluster, into }) => extendLog(cluster, into, installed.value),
          },
    ),
    released.from({
      name: 'verify',
      describe: 'Read everything back, then allow trimming and garbage collection again.',
      run: ({ cluster, into }) => releaseLog(cluster, into, extended.value.chain),
    }),
  ];
  return {
    steps: forLog(log.logId, steps),
    result: () => ({
      logId: log.logId,
      verdict: log.verdict,
      version: released.value.version,
      segments: released.value.segments.length,
      tail: lastSegment(released.value).start,
      writable: extended.value.writable,
      ...(otherSide.optional && { otherSide: otherSide.optional }),
    }),
  };
}

/**
 * Handles the sides of a fork that are not kept (protocol §5), in this order:
 *
 *   1. Write their entries to a file before anything is changed. If this fails, nothing has happened.
 *   2. Seal them after the fence, so that they accept no more appends.
 *   3. Write the file again if they have accepted entries in the meantime, before a register leaves them out.
 *
 * None of their data is deleted. The file name is unique to this plan, so a killed run can safely write the
 * file again.
 */
function otherSideStep(log: LogPlan, written: StepResult<WrittenFile>): Step<ApplyInput> {
  return written.from({
    name: encodeLogStep({ logId: log.logId, action: 'write the other side to a file' }),
    describe:
      `Write the entries of the other side of log ${log.logId} to ${log.setAsideIn}. ` +
      'If that fails, nothing is changed.',
    run: (input) => writeOtherSide(input, log),
  });
}
