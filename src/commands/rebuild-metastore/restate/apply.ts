import { z } from 'zod';
import { refusal } from '../../../core/errors.ts';
import { joiningNodes, liveNodes } from '../../../core/restate/rebuild/rebuildPlan.ts';
import { withholdsDeployments } from '../../../core/restate/rebuild/withheldDeployments.ts';
import { CHAINS, NODES, SCHEMA } from '../../../core/restate/values.ts';
import { listOf, names } from '../../../core/text.ts';
import type { RegisterStoreAdmin } from '../../../engines/metastore/admin.ts';
import {
  copyStep,
  membersThatServe,
  type NewClusterRun,
  newEtcdSteps,
  VERIFY_MEMBERS,
} from '../../../engines/metastore/newCluster/steps.ts';
import { withPlaceholders } from '../../../engines/restate/format/placeholders.ts';
import { startExited } from '../../../engines/restate/nodes/nodeControl.ts';
import { startNodeStep, stopNodeStep } from '../../../engines/restate/nodes/steps.ts';
import { disableLostNodes } from '../../../engines/restate/observe/corrections.ts';
import { awaitState } from '../../../engines/restate/observe/replicaProgress.ts';
import { assertAllReachable, awaitJoined, fillStore } from '../../../engines/restate/registers/fill.ts';
import { holdLogs } from '../../../engines/restate/registers/patch.ts';
import { listEtcdKeys } from '../../../log/metastore/etcd/etcdRegisterStore.ts';
import type { RegisterStore } from '../../../log/registerStore.ts';
import type { Draft } from '../../../plans/plan.ts';
import { ifNeeded, type Procedure, runSteps } from '../../../plans/steps.ts';
import { type Step, StepResult, type Steps } from '../../../runs/step.ts';
import { silentReporter } from '../../../system/ports.ts';
import { calculatedEndsSteps, checksEnds, copyFirstStep } from './calculatedEnds.ts';
import { prepareStoreSteps } from './prepareStore.ts';
import type { SavedInput } from './replan.ts';
import { type RegistersApplyInput, replanAndSave, type SavedRebuild, withSaved } from './replan.ts';
import { type NewEtcd, type RegistersPlan, savedStepSchema } from './schema.ts';
import { type RegistersOutcome, restartSteps, settleSteps } from './settle.ts';
import { describeFill, fillSteps, summarizeFill } from './write.ts';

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
        summary: `Save all ${plan.registers.length} registers to a file that only you can read.`,
        describe:
          'Query everything again, continue only if the plan still holds, ' +
          `and save all ${plan.registers.length} registers to a file that only you can read.`,
        run: (input) => replanAndSave(input),
      }),
      copyFirstStep(plan, saved),
      ...(plan.newEtcd === undefined ? inPlaceSteps(plan, saved) : etcdSteps(plan, plan.newEtcd, saved)),
      ...steps,
    ],
    result,
  };
}

/** Whether the cluster is started with its logs held, before the final registers are written. */
type InspectionNeed = 'never' | 'if needed' | 'always';

function judgeInspection(plan: Draft<RegistersPlan>): InspectionNeed {
  if (!givesUpNodes(plan)) return 'never';
  if (plan.inspection === undefined) return 'if needed';
  // Fillers can be stored only on nodes that have joined, so a store that does not serve always needs the
  // inspection.
  return plan.store.state === 'serves' ? 'if needed' : 'always';
}

function givesUpNodes({ stated }: Draft<RegistersPlan>): boolean {
  return stated.lost !== undefined;
}

/**
 * Writes the registers into the cluster's existing store. If nodes are given up, the cluster may be inspected
 * first.
 */
function inPlaceSteps(
  plan: Draft<RegistersPlan>,
  saved: StepResult<SavedRebuild>,
): Steps<RegistersApplyInput> {
  const { steps: preparation, wasInspected } = inspectOrPrepare(plan, saved);
  const isRestarted = (name: string): boolean =>
    saved.value.plan.nodes.some((node) => node.name === name && node.restart);
  return [
    ...flushSteps(plan),
    ...preparation,
    ...fillSteps(saved, {
      ...describeFinalFill(plan),
      describeArchived: describeArchived(plan),
      describeFillers: describeFillers(plan),
      // Disable the lost nodes only after the restart. An inspected partition reads its old loglet up to the
      // seal that held the log. If the lost nodes were already disabled, the partition could repair that
      // loglet and read past the log's new end.
      postponed: () => (wasInspected() ? NODES : undefined),
      withholdsPartitions: () => checksEnds(saved),
    }),
    ...calculatedEndsSteps(plan, saved),
    ...restartSteps(plan, ' as written', whyRestarted(plan), isRestarted),
    givesUpNodes(plan) && {
      name: 'disable the lost nodes',
      describe: 'Disable the lost nodes in the nodes configuration.',
      isNeeded: wasInspected,
      run: (input) => disableLostNodes(withSaved(input, saved)),
    },
  ];
}

interface Preparation {
  readonly steps: Steps<RegistersApplyInput>;
  readonly wasInspected: () => boolean;
}

/** The store is prepared once: as part of the inspection if there is one, and otherwise on its own. */
function inspectOrPrepare(plan: Draft<RegistersPlan>, saved: StepResult<SavedRebuild>): Preparation {
  const holding = new StepResult<SavedRebuild>(savedStepSchema);
  // An inspection ends by replacing the plan in `saved`, so only `holding` shows afterwards that it took place.
  const wasInspected = (): boolean => holding.optional !== undefined;
  switch (judgeInspection(plan)) {
    case 'never':
      return { steps: prepareStoreSteps(plan), wasInspected };
    case 'always':
      return { steps: inspectionSteps(plan, saved, holding), wasInspected };
    case 'if needed': {
      const isInspected = (): boolean => wasInspected() || saved.value.plan.inspection !== undefined;
      const inspect = ifNeeded(isInspected, inspectionSteps(plan, saved, holding));
      const prepare = ifNeeded(() => !wasInspected(), prepareStoreSteps(plan));
      return { steps: [...inspect, ...prepare], wasInspected };
    }
  }
}

function flushSteps(plan: Draft<RegistersPlan>): Step<RegistersApplyInput>[] {
  if (!givesUpNodes(plan)) return [];
  const survivors = names(liveNodes(plan).map(({ name }) => name));
  return liveNodes(plan).map(({ name, address }) => ({
    name: `flush ${name}`,
    summary: `Flush the partition state of ${survivors} to disk.`,
    describe:
      `Flush the applied partition state of ${name} to disk. ` +
      'The node will be restarted, and the records that its partitions would replay may be lost.',
    run: ({ cluster }) => cluster.flushPartitions(address),
  }));
}

function describeFinalFill(plan: Draft<RegistersPlan>): { describe: string; summary?: string } {
  if (plan.inspection === undefined) return { describe: describeFill(plan), summary: summarizeFill(plan) };
  return { describe: 'Write the registers that end the logs and let the partitions elect leaders.' };
}

function describeFillers(plan: Draft<RegistersPlan>): string | undefined {
  const fillers = plan.logs.reduce((sum, log) => sum + (log.fillers?.count ?? 0n), 0n);
  const mayNeedFillers = givesUpNodes(plan) || fillers > 0n;
  if (!mayNeedFillers) return undefined;
  return (
    `Store about ${fillers} records that have no effect after the ends of the shortened logs. ` +
    "They advance each partition's sequence numbers, " +
    'so that other partitions do not drop its new messages as duplicates.'
  );
}

function describeArchived({ logs }: Draft<RegistersPlan>): string | undefined {
  const ranges = logs.flatMap(({ logId, archived }) =>
    archived === undefined ? [] : [`${archived.from} to ${archived.to - 1n} of log ${logId}`],
  );
  if (ranges.length === 0) return undefined;
  return (
    `Copy records ${ranges.join(', ')} from the record archive to the surviving nodes, ` +
    'so that neither they nor the surviving records after them are lost.'
  );
}

function whyRestarted(plan: Draft<RegistersPlan>): string {
  return givesUpNodes(plan) || plan.releasesHeldLogs
    ? 'to resume the partitions with the logs in their current state'
    : 'to replace any leader that does not answer calls with one that has a higher epoch';
}

/**
 * Starts the cluster with its shortened logs held (see `core/restate/nodes/inspection.ts`), waits until the
 * surviving workers report their state, and plans again into `saved`. The new plan gives up no more than the
 * reviewed one. The first step stores the plan of the inspection itself in `holding`.
 */
function inspectionSteps(
  plan: Draft<RegistersPlan>,
  saved: StepResult<SavedRebuild>,
  holding: StepResult<SavedRebuild>,
): Step<RegistersApplyInput>[] {
  // A controller remembers the leaders that it has chosen, even if elections are frozen. All survivors must
  // therefore be down at the same time, unless moving their parts of the store aside has already ensured
  // that.
  const wereAllDown = liveNodes(plan).every(({ setAside }) => setAside);
  const stopped = wereAllDown ? [] : liveNodes(plan);
  const partitions = plan.inspection?.partitions ?? [];
  const preparing = prepareStoreSteps(plan);
  const summary = 'Restart the surviving nodes with their logs held, to see what they have applied.';
  const steps: Step<RegistersApplyInput>[] = [
    holding.from({
      name: 'keep',
      describe:
        'Prepare registers under which the affected partitions elect no leader. ' +
        'No node and no record is given up.',
      run: (input) =>
        replanAndSave({ ...withSaved(input, saved), extra: { ...input.extra, isInspection: true } }),
    }),
    ...preparing,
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
    ...steps.map((step) => ({
      ...step,
      name: `inspection: ${step.name}`,
      // Moving the old store aside is the only lasting change, so it keeps its own line.
      ...(!preparing.includes(step) && { summary }),
    })),
    saved.from({
      name: 'plan again',
      summary: false,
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

type NewEtcdApply = SavedInput &
  NewClusterRun<RegisterStore> & { readonly admin: RegisterStoreAdmin; readonly made: NewEtcd };

/**
 * Creates an etcd with a majority again. The nodes keep running on their caches meanwhile, and see either all
 * of its registers or none.
 */
function etcdSteps(
  plan: Draft<RegistersPlan>,
  made: NewEtcd,
  saved: StepResult<SavedRebuild>,
): Steps<RegistersApplyInput> {
  const fill: Step<NewEtcdApply & { readonly into: RegisterStore }> = {
    name: 'fill',
    summary: summarizeFill(plan),
    describe: describeFill(plan),
    run: async ({ into, plan, keep, keptAs, clock }) => {
      const values = await keep.load(keptAs);
      await fillStore(into, { plan, values: checksEnds(saved) ? withPlaceholders(values) : values, clock });
      if (dropsDeployments(plan)) await into.remove(SCHEMA);
    },
  };
  const etcd = newEtcdSteps(made, {
    steps: [fill],
    schema: z.void().optional(),
    run: (input: NewEtcdApply, into: RegisterStore) => runSteps([fill], { ...input, into }),
    listRemovedKeys: ({ plan }: NewEtcdApply) => (dropsDeployments(plan) ? listEtcdKeys(SCHEMA) : []),
  });
  const verify = async (input: NewEtcdApply): Promise<void> => {
    await membersThatServe(input.admin, etcd.result(input));
    await assertAllReachable(input.cluster.registers);
    await input.cluster.registers.proveWritable();
  };
  const steps = [copyStep(made, copySurvivors), ...etcd.steps, { ...VERIFY_MEMBERS, run: verify }];
  const run = async (input: RegistersApplyInput): Promise<void> => {
    const { admin, reporter = silentReporter } = input;
    if (admin === undefined)
      throw refusal('E_USAGE', {
        message: 'This plan makes a new etcd, but the configuration names no etcd members.',
      });
    const now = withSaved(input, saved);
    await runSteps(steps, { ...now, admin, reporter, made: now.plan.newEtcd ?? made });
  };
  const waiting = joiningNodes(plan).filter(({ state }) => state !== 'ALIVE');
  return [
    { inner: steps, run },
    waiting.length > 0 && {
      name: 'start the exited nodes',
      summary: `Start ${names(waiting.map(({ name }) => name))} again if they exit meanwhile.`,
      describe:
        'A node that waits for etcd exits if one of its members fails to answer. ' +
        'Start any such node again, now that every member serves.',
      run: (input) => startExited(input, waiting),
    },
    ...calculatedEndsSteps(plan, saved),
  ];
}

/** A new etcd starts with the survivor's own deployments, which must go if the plan withholds them. */
function dropsDeployments(plan: RegistersPlan): boolean {
  const hasOwn = plan.registers.some(({ key }) => key === SCHEMA);
  return plan.newEtcd?.start === 'survivor' && withholdsDeployments(plan) && !hasOwn;
}

/** Copies the survivors, and checks that they still hold the registers on which the plan was based. */
async function copySurvivors({ admin, made, journal }: NewEtcdApply): Promise<void> {
  for (const { origin, name, registers, engine } of made.survivors) {
    // This survivor was unreadable at planning time, so the plan does not depend on it.
    if (engine === undefined) continue;
    const found = await admin.read({ origin, name }, { runId: journal.runId });
    const hasSameChains = found.registers.get(CHAINS)?.version === registers[CHAINS];
    const hasSameCount = found.registers.size === Object.keys(registers).length;
    if (hasSameChains && hasSameCount) continue;
    throw refusal('E_PLAN_OUT_OF_DATE', {
      message:
        `The registers in ${name} have changed since the plan was made, ` +
        'so something is still writing to it.',
      context: { survivor: name },
    });
  }
}
