import { liveNodes } from '../../../core/restate/rebuildPlan.ts';
import { listOf } from '../../../core/text.ts';
import { startNodeStep, stopNodeStep } from '../../../engines/restate/nodes/steps.ts';
import { awaitState } from '../../../engines/restate/observe/replicaProgress.ts';
import { awaitJoined } from '../../../engines/restate/registers/fill.ts';
import { holdLogs } from '../../../engines/restate/registers/patch.ts';
import type { Draft } from '../../../plans/plan.ts';
import type { Step, StepResult } from '../../../plans/steps.ts';
import {
  type RegistersApplyInput,
  replanAndSave,
  type SavedInput,
  type SavedRebuild,
  withSaved,
} from './replan.ts';
import type { RegistersPlan } from './schema.ts';
import { fillSteps, prepareStoreSteps } from './write.ts';

/**
 * Starts the cluster with its shortened logs held (see `core/restate/inspection.ts`), waits until the
 * surviving workers report their state, and plans again into `saved`. The new plan gives up no more than the
 * reviewed one. The first step stores the plan of the inspection itself in `holding`.
 */
export function inspectionSteps(
  plan: Draft<RegistersPlan>,
  saved: StepResult<SavedRebuild>,
  holding: StepResult<SavedRebuild>,
): Step<RegistersApplyInput>[] {
  // A controller remembers the leaders that it has chosen, even if elections are frozen. All survivors must
  // therefore be down at the same time, unless moving their parts of the store aside has already ensured
  // that.
  const stopped = liveNodes(plan).every(({ setAside }) => setAside) ? [] : liveNodes(plan);
  const partitions = plan.inspection?.partitions ?? [];
  const steps: Step<RegistersApplyInput>[] = [
    holding.from({
      name: 'keep',
      describe:
        'Prepare registers under which the affected partitions elect no leader. ' +
        'No node and no record is given up.',
      run: (input) =>
        replanAndSave({ ...withSaved(input, saved), extra: { ...input.extra, isInspection: true } }),
    }),
    ...prepareStoreSteps(plan),
    ...fillSteps(holding, { describe: 'Write those registers.', isInspection: true }),
    ...stopped.map(({ name }) =>
      stopNodeStep(name, `Stop ${name}, so that none of its partitions leads.`, 'in order'),
    ),
    ...stopped.map(({ name }) => startNodeStep(name, `Start ${name}.`, `start ${name} again`)),
    {
      name: 'hold the logs',
      describe: 'Hold the affected logs with a temporary seal, so that their partitions can start.',
      run: async (input) => {
        await awaitJoined(withSaved(input, holding));
        await holdLogs(input, holding.value.plan.inspection?.heldLogs ?? []);
      },
    },
    {
      name: 'await the state',
      describe: listOf(
        'Wait until the surviving nodes report how far their partitions have applied the logs.',
        partitions.length > 0 &&
          `Each of them looks for an old state or a snapshot of partition ${partitions.join(', ')}.`,
      ).join(' '),
      run: (input) => awaitState(withSaved(input, holding)),
    },
  ];
  return [
    ...steps.map((step) => ({ ...step, name: `inspection: ${step.name}` })),
    saved.from({
      name: 'plan again',
      describe: 'Plan again with that state, and continue only if no more is lost than this plan states.',
      run: (input) => planAgain(withSaved(input, saved)),
    }),
  ];
}

function planAgain(input: SavedInput): Promise<SavedRebuild> {
  const { clock, extra, plan } = input;
  // The versions of the final registers must be higher than those of the inspection, and must not run ahead
  // of the clock.
  const stated = { ...plan.stated, plannedAt: Math.floor(clock.now() / 1_000) };
  const reviewed = { ...plan, stated, store: { kind: plan.store.kind, state: 'serves' as const } };
  return replanAndSave(
    { ...input, plan: reviewed, extra: { ...extra, stated } },
    'The metadata store serves, and no record was given up. ' +
      'The logs are held until `vlog-dr rebuild-metastore` is applied again.',
  );
}
