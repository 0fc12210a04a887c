import { liveNodes } from '../../../core/restate/rebuildPlan.ts';
import { NODES } from '../../../core/restate/values.ts';
import { disableLostNodes } from '../../../engines/restate/observe/corrections.ts';
import type { Draft } from '../../../plans/plan.ts';
import {
  completePlan,
  ifNeeded,
  type Procedure,
  type Step,
  StepResult,
  type Steps,
} from '../../../plans/steps.ts';
import { inspectionSteps } from './inspect.ts';
import { etcdSteps } from './newEtcd.ts';
import { draftRegisters, type RegistersPlanInput } from './plan.ts';
import { type RegistersApplyInput, replanAndSave, type SavedRebuild, withSaved } from './replan.ts';
import { type RegistersPlan, savedStepSchema } from './schema.ts';
import { type RegistersOutcome, restartSteps, settleSteps } from './settle.ts';
import { describeFill, fillSteps, prepareStoreSteps } from './write.ts';

/**
 * Writes a reviewed set of registers. The values may exist only in the memory of a node that is about to be
 * stopped, so they are first saved to a file that belongs to the run. If nodes are given up, the surviving
 * nodes first flush their partitions. A killed run resumes from that file.
 *
 * The first step plans again, because the cluster may have changed. Steps that the new plan might require are
 * listed as "if needed".
 */
export function registersSteps(plan: Draft<RegistersPlan>): Procedure<RegistersApplyInput, RegistersOutcome> {
  const saved = new StepResult<SavedRebuild>(savedStepSchema);
  const { steps, result } = settleSteps(plan, saved);
  return {
    steps: [
      saved.from({
        name: 'keep',
        describe:
          'Query everything again, continue only if the plan still holds, ' +
          `and save all ${plan.registers.length} registers to a file that only you can read.`,
        run: (input) => replanAndSave(input),
      }),
      ...(plan.newEtcd === undefined ? inPlaceSteps(plan, saved) : etcdSteps(plan, plan.newEtcd, saved)),
      ...steps,
    ],
    result,
  };
}

/**
 * Writes the registers into the cluster's existing store. If nodes are given up, the cluster may be inspected
 * first.
 */
function inPlaceSteps(
  plan: Draft<RegistersPlan>,
  saved: StepResult<SavedRebuild>,
): Steps<RegistersApplyInput> {
  const givesUpNodes = plan.stated.lost !== undefined;
  // Fillers can be stored only on nodes that have joined, so a store that does not serve always needs the
  // inspection.
  const mustInspect = plan.inspection !== undefined && plan.store.state !== 'serves';
  const holding = new StepResult<SavedRebuild>(savedStepSchema);
  const inspection = inspectionSteps(plan, saved, holding);
  // An inspection ends by replacing the plan in `saved`, so only `holding` shows afterwards that it took place.
  const wasInspected = (): boolean => holding.optional !== undefined;
  const isInspected = (): boolean => wasInspected() || saved.value.plan.inspection !== undefined;
  const inspectOrPrepare = mustInspect
    ? inspection
    : [...ifNeeded(isInspected, inspection), ...ifNeeded(() => !wasInspected(), prepareStoreSteps(plan))];
  const isRestarted = (name: string): boolean =>
    saved.value.plan.nodes.some((node) => node.name === name && node.restart);
  const fillers = plan.logs.reduce((sum, log) => sum + (log.fillers?.count ?? 0n), 0n);
  return [
    ...(givesUpNodes ? liveNodes(plan) : []).map(
      ({ name, address }): Step<RegistersApplyInput> => ({
        name: `flush ${name}`,
        describe:
          `Flush the applied partition state of ${name} to disk. ` +
          'The node will be restarted, and the records that its partitions would replay may be lost.',
        run: ({ cluster }) => cluster.flushPartitions(address),
      }),
    ),
    ...(givesUpNodes ? inspectOrPrepare : prepareStoreSteps(plan)),
    ...fillSteps(saved, {
      describe: plan.inspection
        ? 'Write the registers that end the logs and let the partitions elect leaders.'
        : describeFill(plan),
      describeArchived: describeArchived(plan),
      describeFillers:
        givesUpNodes || fillers > 0n
          ? `Store about ${fillers} records that have no effect after the ends of the shortened logs. ` +
            "They advance each partition's sequence numbers, " +
            'so that other partitions do not drop its new messages as duplicates.'
          : undefined,
      // Disable the lost nodes only after the restart. An inspected partition reads its old loglet up to the
      // seal that held the log. If the lost nodes were already disabled, the partition could repair that
      // loglet and read past the log's new end.
      postponed: () => (wasInspected() ? NODES : undefined),
    }),
    ...restartSteps(plan, ' as written', whyRestarted(plan), isRestarted),
    givesUpNodes && {
      name: 'disable the lost nodes',
      describe: 'Disable the lost nodes in the nodes configuration.',
      isNeeded: wasInspected,
      run: (input) => disableLostNodes(withSaved(input, saved)),
    },
  ];
}

function describeArchived({ logs }: Draft<RegistersPlan>): string | undefined {
  const ranges = logs.flatMap(({ logId, archived }) =>
    archived === undefined ? [] : [`${archived.from} to ${archived.to - 1n} of log ${logId}`],
  );
  if (ranges.length === 0) return undefined;
  return (
    `Copy records ${ranges.join(', ')} from the record archive to the surviving nodes, ` +
    'so that they are not lost.'
  );
}

function whyRestarted({ stated, releasesHeldLogs }: Draft<RegistersPlan>): string {
  return stated.lost !== undefined || releasesHeldLogs
    ? 'to resume the partitions with the logs in their current state'
    : 'to replace any leader that does not answer calls with one that has a higher epoch';
}

export function planRegisters(input: RegistersPlanInput) {
  const { plan, values } = draftRegisters(input);
  return { plan: completePlan(plan, registersSteps), values };
}
