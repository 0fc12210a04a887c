import { type Chain, lastSegment } from '../../core/chain.ts';
import { sameDurability } from '../../core/durability.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { DrError } from '../../core/errors.ts';
import { type Cluster, logContext, registerOf } from '../../engines/native/cluster.ts';
import { currentRegister } from '../../engines/native/currentRegister.ts';
import { reconfigure } from '../../log/client/reconfigure/reconfigure.ts';
import { type Applying, refuseByDecision } from '../../plans/flow.ts';
import type { LogVerb } from '../../plans/severalLogs/flow.ts';
import { rulesFor } from './observe.ts';
import {
  type ReconfiguredStep,
  type ReconfigurePlan,
  reconfiguredStepSchema,
  reconfiguredText,
  reconfigureSummary,
  reconfigureText,
} from './plan.ts';

interface ReconfigureResult extends ReconfiguredStep {
  /** Whether the chain's last loglet is what was asked for: another client may have been quicker. */
  readonly asWished: boolean;
}

/**
 * Whoever comes next completes the steps inside (`log/client/reconfigure`): a run that was killed finds its own loglet
 * installed, or another client's, and finishes that.
 */
export async function applyReconfigure({
  cluster,
  plan,
  journal,
}: Applying<ReconfigurePlan>): Promise<ReconfigureResult> {
  const { logId, wish, last } = plan;
  await journal.step('check the plan', () => mustBeLast(cluster, plan));
  const nextRules =
    wish.durability === undefined ? cluster.policy.nextRules : rulesFor(cluster, wish.durability);
  const ctx = logContext({ ...cluster, policy: { ...cluster.policy, nextRules } }, logId);
  const step = (name: string, request: Parameters<typeof reconfigure>[1]) =>
    journal.step(name, () => run(ctx, request), reconfiguredStepSchema.parse);
  const suspect = plan.prepare ? (await step('prepare', { suspect: last.logletId })).logletId : last.logletId;
  const done = await step('reconfigure', { ...wish, suspect });
  // Read back: what stands in the register, not what we believe to have put there.
  const now = stepOf('installed', await registerOf(cluster, logId));
  const result = now.logletId === done.logletId ? done : { ...now, outcome: 'superseded' as const };
  return { ...result, asWished: result.logletId !== last.logletId && isAsWished(result, wish) };
}

async function mustBeLast(cluster: Cluster, plan: ReconfigurePlan): Promise<void> {
  const chain = await currentRegister(cluster, plan.logId);
  const last = lastSegment(chain);
  if (last.logletId === plan.last.logletId) return;
  throw new DrError('E_PLAN_OUT_OF_DATE', {
    message: `Loglet ${plan.last.logletId} was the last of log ${plan.logId} when this was planned; now it is ${last.logletId}, in version ${chain.version}. Nothing was changed.`,
  });
}

async function run(...reconfiguring: Parameters<typeof reconfigure>): Promise<ReconfiguredStep> {
  const { outcome, chain } = await reconfigure(...reconfiguring);
  return stepOf(outcome, chain);
}

function stepOf(outcome: ReconfiguredStep['outcome'], chain: Chain): ReconfiguredStep {
  const { logletId, start, nodeset, durability } = lastSegment(chain);
  const { version, segments } = chain;
  return { outcome, version, segments: segments.length, logletId, start, nodeset, durability };
}

/** Whether a loglet lies where it was asked for, under the policy that was asked for. */
export function isAsWished(
  { nodeset, durability: actual }: Pick<ReconfiguredStep, 'nodeset' | 'durability'>,
  { servers, exclude = [], durability, nodesetSize }: ReconfigurePlan['wish'],
): boolean {
  const members = nodeset.map((member) => member.serverId);
  return (
    (servers === undefined || [...servers].sort().join() === [...members].sort().join()) &&
    !exclude.some((id) => members.includes(id)) &&
    (durability === undefined || sameDurability(durability, actual)) &&
    (nodesetSize === undefined || servers !== undefined || members.length === nodesetSize)
  );
}

export const reconfigureKind: LogVerb<ReconfigurePlan> = {
  command: 'reconfigure',
  summary: reconfigureSummary,
  applyOne: async (input) => (await applyReconfigure(input)).asWished,
  text: reconfigureText,
  refuseUnlessApplicable: (plan) =>
    refuseByDecision(plan, plan.last.sealable ? 'E_NO_ADMISSIBLE_NODESET' : 'E_UNSEALABLE'),
  apply: async (plan, { cluster, journal }) => {
    const result = await applyReconfigure({ cluster, plan, journal });
    return {
      results: { result },
      text: reconfiguredText(plan, result),
      next: result.asWished ? undefined : 'the same command again.',
      exit: result.asWished ? EXIT.done : EXIT.attention,
    };
  },
};
