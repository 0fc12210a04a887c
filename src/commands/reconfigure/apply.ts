import { describeDurability } from '../../core/durability.ts';
import { refusal } from '../../core/errors.ts';
import type { LogletId } from '../../core/ids.ts';
import { lastSegment } from '../../core/native/chain.ts';
import { logContext, requireRegister } from '../../engines/native/cluster.ts';
import { rulesFor } from '../../engines/native/reconfigure/observe.ts';
import { placementText, toPlacement } from '../../engines/native/reconfigure/placement.ts';
import { registerToExtendAgain } from '../../engines/native/registers/currentRegister.ts';
import { probeServers } from '../../log/client/reconfigure/provision.ts';
import { type Reconfiguration, reconfigure } from '../../log/client/reconfigure/reconfigure.ts';
import { recordLog } from '../../log/client/recordLog.ts';
import type { Draft } from '../../plans/plan.ts';
import { applier, checkStep, type Procedure } from '../../plans/steps.ts';
import { stepResult } from '../../runs/step.ts';
import type { Applying } from '../shared/planTarget.ts';
import {
  matchesRequest,
  needsIntermediate,
  type ReconfiguredStep,
  type ReconfigurePlan,
  type ReconfigureResult,
  reconfiguredStepSchema,
} from './draft.ts';

/**
 * When a killed run is resumed, it finds its own loglet or another client's already installed, and completes
 * that reconfiguration (`log/client/reconfigure`).
 */
export function reconfigureSteps(
  plan: Draft<ReconfigurePlan>,
): Procedure<Applying<ReconfigurePlan>, ReconfigureResult> {
  const { logId, wish, last, prepare, successor } = plan;
  const installed = stepResult(reconfiguredStepSchema);
  const change = wish.durability
    ? `the policy ${describeDurability(wish.durability)}. Changing the policy`
    : 'ZooKeeper. This first move to the ensemble';
  return {
    steps: [
      checkStep(assertLast, `Check that loglet ${last.logletId} is still the last one.`),
      prepare &&
        installed.from({
          name: 'prepare',
          describe:
            `Seal loglet ${last.logletId}, and continue in a loglet that allows its successor to use ` +
            `${change} takes two reconfigurations.`,
          run: async (input) => toStepResult(await run(input, { suspect: last.logletId })),
        }),
      installed.from({
        name: 'reconfigure',
        describe:
          `Seal ${prepare ? 'that loglet' : `loglet ${last.logletId}`} and continue in a new ` +
          `one on ${successor && placementText(successor)}.`,
        run: async (input) => toStepResult(await moveLog(input, (installed.optional ?? last).logletId)),
      }),
    ],
    result: async ({ cluster }) => {
      // The result comes from the register, because another client may have replaced our loglet already.
      const now = toStepResult({ outcome: 'superseded', chain: await requireRegister(cluster, logId) });
      const result = now.logletId === installed.value.logletId ? installed.value : now;
      return { ...result, asWished: result.logletId !== last.logletId && matchesRequest(result, wish) };
    },
  };
}

export const applyReconfigure = applier(reconfigureSteps);

async function assertLast({ cluster, plan }: Applying<ReconfigurePlan>): Promise<void> {
  const chain = await registerToExtendAgain(cluster, plan.logId);
  const last = lastSegment(chain);
  if (last.logletId === plan.last.logletId) return;
  throw refusal('E_PLAN_OUT_OF_DATE', {
    message:
      `Loglet ${plan.last.logletId} was the last loglet of log ${plan.logId} when the plan was made, ` +
      `but now the last one is ${last.logletId} (version ${chain.version}).`,
  });
}

const MAX_ATTEMPTS = 8;

/**
 * A writer that meets our seal installs a successor of its own choice, and may win the race. That loglet is
 * then replaced in turn. A loglet that was installed before our seal is left alone.
 */
async function moveLog(input: Applying<ReconfigurePlan>, planned: LogletId): Promise<Reconfiguration> {
  const { logId, wish } = input.plan;
  let chain = await requireRegister(input.cluster, logId);
  if (lastSegment(chain).logletId !== planned) return await run(input, { suspect: planned });
  for (let attempt = 1; ; attempt += 1) {
    const isAllowed = !needsIntermediate(chain, input.plan);
    const result = await run(input, { ...(isAllowed && wish), suspect: lastSegment(chain).logletId });
    chain = result.chain;
    const isOurs = isAllowed && result.outcome === 'installed';
    if (isOurs || matchesRequest(toStepResult(result), wish) || attempt === MAX_ATTEMPTS) return result;
  }
}

async function run(
  { cluster, plan }: Applying<ReconfigurePlan>,
  request: Parameters<typeof reconfigure>[1],
): Promise<Reconfiguration> {
  const { durability } = plan.wish;
  const nextRules = durability === undefined ? cluster.policy.nextRules : rulesFor(cluster, durability);
  const ctx = logContext({ ...cluster, policy: { ...cluster.policy, nextRules } }, plan.logId);
  const result = await reconfigure(ctx, request);
  // Earlier releases did not record their logs. A trim has already recorded the log on every store.
  const { trimPoint, frozen, clusterId } = result.chain;
  if (trimPoint === 0n && frozen !== true)
    await recordLog(cluster.logServers, plan.logId, (await probeServers(ctx, clusterId)).candidates);
  return result;
}

function toStepResult({ outcome, chain }: Reconfiguration): ReconfiguredStep {
  const last = lastSegment(chain);
  const { logletId, start } = last;
  const { version, segments } = chain;
  return { outcome, version, segments: segments.length, logletId, start, ...toPlacement(last) };
}
