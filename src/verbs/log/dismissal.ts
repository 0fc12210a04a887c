import type { Chain } from '../../core/chain.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import type { LogId, LogletId } from '../../core/ids.ts';
import { NO_CONSENT } from '../../core/reconstruct/consent.ts';
import { exportCommand, lostBeside } from '../../core/reconstruct/holdings.ts';
import { reconstructLog } from '../../core/reconstruct/reconstruct.ts';
import { type Cluster, requireRegister } from '../../engines/native/cluster.ts';
import { changeChain } from '../../engines/native/currentRegister.ts';
import { observe } from '../../engines/native/observe.ts';
import { type Applying, type PlanKind, refuseByDecision } from '../../plans/flow.ts';
import { withPlanId } from '../../plans/plan.ts';
import type { Journal } from '../../plans/runs/journal.ts';
import { listActions, type Procedure, runProcedure, type Step } from '../../plans/steps.ts';
import { endingText, holdingText, titleOf } from '../../plans/text.ts';
import type { DismissPlan } from './results.ts';

interface DismissRequest {
  readonly logId: LogId;
  /** If absent, all of the log's abandoned loglets are dismissed. */
  readonly logletId?: LogletId;
}

/**
 * A loglet that a recovery left out of the chain remains a finding until an operator declares that its entries have
 * been dealt with. The dismissal is stored in the chain, so that every machine sees it. Nothing is deleted, and no
 * verdict depends on it. A rebuild from the loglets alone loses the dismissal, and the finding reappears.
 */
export async function planDismiss(cluster: Cluster, request: DismissRequest): Promise<DismissPlan> {
  const { logId, logletId } = request;
  const chain = await requireRegister(cluster, logId);
  const observation = await observe(cluster, { useRepository: false });
  const rebuilt = reconstructLog(observation, logId, NO_CONSENT);
  const isForked = rebuilt.branching.forks.length > 0;
  const loglets = lostBeside(rebuilt.branching, chain).filter(
    (one) => logletId === undefined || one.logletId === logletId,
  );
  const decision = isForked ? 'refuse' : loglets.length === 0 ? 'nothing to do' : 'apply';
  return withPlanId({
    schemaVersion: 1 as const,
    kind: 'dismiss' as const,
    cluster: { id: cluster.clusterId, name: cluster.name },
    decision,
    problems: isForked
      ? [
          `Log ${logId} is forked. Choose one side of the fork first with \`vlog-dr rebuild-metastore --from-loglets\`.`,
        ]
      : [],
    needs: [],
    given: [],
    assumptions: loglets.map(
      (one) =>
        `You have dealt with the entries of ${one.logletId}. To write them to a file, run \`${exportCommand(logId, one.logletId)}\`.`,
    ),
    logId,
    loglets,
    actions: decision === 'apply' ? listActions(dismissSteps({ logId, loglets }).steps) : [],
  });
}

function dismissSteps({
  logId,
  loglets,
}: Pick<DismissPlan, 'logId' | 'loglets'>): Procedure<Applying<DismissPlan>, void> {
  const ids = loglets.map(({ logletId }) => logletId);
  const next = (chain: Chain) => {
    const before = chain.dismissed ?? [];
    const dismissed = [...new Set([...before, ...ids])].sort();
    return dismissed.length === before.length ? undefined : { ...chain, dismissed };
  };
  const dismiss: Step<Applying<DismissPlan>> = {
    name: 'dismiss',
    describe: `Record in log ${logId} that the entries of ${ids.join(', ')} were dealt with. They stay on their servers.`,
    run: async ({ cluster }) =>
      void (await changeChain(cluster, logId, { effect: 'Nothing was changed.', next })),
  };
  return { steps: [dismiss], result: () => undefined };
}

export function applyDismiss(cluster: Cluster, plan: DismissPlan, journal: Journal): Promise<void> {
  return runProcedure(dismissSteps(plan), { cluster, plan, journal });
}

export const dismissKind: PlanKind<DismissPlan> = {
  steps: dismissSteps,
  text: (plan) =>
    [
      titleOf(plan, `log ${plan.logId}, dismiss entries that a recovery left out`),
      ...plan.loglets.map((one) => `  ${holdingText(one)}`),
      ...endingText(plan),
    ].join('\n'),
  refuseUnlessApplicable: (plan) => refuseByDecision(plan, 'E_FORK'),
  apply: async (plan, { cluster, journal }) => {
    await applyDismiss(cluster, plan, journal);
    const ids = plan.loglets.map((one) => one.logletId);
    return {
      results: { result: { dismissed: ids } },
      text: `Log ${plan.logId} now records that the entries of ${ids.join(', ')} were dealt with.`,
      exit: EXIT.done,
    };
  },
};
