import { nextCommand } from '../../../core/commandLine.ts';
import { EXIT } from '../../../core/errorCatalogue.ts';
import { refusal } from '../../../core/errors.ts';
import { type CopiesResult, copiesResultSchema } from '../../../core/restate/copies.ts';
import { formatReplication } from '../../../core/restate/values.ts';
import { listOf } from '../../../core/text.ts';
import type { RestatePlanKind } from '../../../engines/planTarget.ts';
import { setDataAsideStep } from '../../../engines/restate/nodes/steps.ts';
import { awaitCopies } from '../../../engines/restate/observe/awaitCopies.ts';
import { RETRYING } from '../../../engines/restate/registers/patch.ts';
import type { Draft } from '../../../plans/plan.ts';
import { type Procedure, planner, runProcedure, type Step, StepResult } from '../../../plans/steps.ts';
import { endingText, titleOf } from '../../../plans/text.ts';
import { retry } from '../../../system/retry.ts';
import {
  drainStep,
  forgetStep,
  joinStoreStep,
  type RepairInput,
  readmitStep,
  removeStep,
  setPartitionsAsideStep,
  startStep,
  stopStep,
  takeOutStep,
} from './nodeSteps.ts';
import { draftCopies, type RestateRepairPlan } from './plan.ts';

const TRIMMING =
  ' Records that had a copy on a departing node are trimmed once a snapshot covers them, ' +
  'because a new replica would wait forever for a record that is gone. ' +
  'Earlier restore points can then no longer be restored.';

/**
 * Snapshots are taken before any step that moves a partition, because a replica that starts without one reads
 * the log from the beginning and stops at the first missing record. Only restarts come earlier, because a
 * node whose disk has failed cannot take a snapshot.
 */
function repairSteps(plan: Draft<RestateRepairPlan>): Procedure<RepairInput, readonly CopiesResult[]> {
  const { replace, gone, partitions, snapshots, replication, skipsCopies } = plan;
  const { remove = [], drain = [], rejoin = [], readmit = [], restart = [], resetPartitions = [] } = plan;
  const copies = new StepResult<readonly CopiesResult[]>(copiesResultSchema.array());
  const rejoins = ({ name }: { readonly name: string }): boolean => rejoin.some((node) => node.name === name);
  return {
    steps: [
      ...readmit.flatMap((node) => [stopStep(node), readmitStep(node), startStep(node), joinStoreStep(node)]),
      ...restart.flatMap((node) => [stopStep(node), startStep(node), joinStoreStep(node)]),
      ...(snapshots ? partitions : []).map((id) => snapshotStep(id, replace.length === 0)),
      ...resetPartitions.flatMap((node) => [stopStep(node), setPartitionsAsideStep(node), startStep(node)]),
      replace.length > 0 && takeOutStep(replace),
      ...gone.map(forgetStep),
      ...rejoin.flatMap((node) => [
        stopStep(node),
        ...remove.filter(({ name }) => name === node.name).map(removeStep),
        node.setAside &&
          setDataAsideStep(
            node,
            `Move all data of ${node.name} aside, without deleting it. ` +
              'Restate refuses a directory that belongs to another node id.',
          ),
        startStep(node),
        joinStoreStep(node),
      ]),
      !skipsCopies && {
        name: 'replication',
        describe:
          `Set the replication of logs and partitions to ${formatReplication(replication)}. ` +
          'Restate makes the copies.',
        run: (input) =>
          retry(input.clock, RETRYING, () =>
            input.cluster.setReplication({ log: replication, partition: replication }),
          ),
      },
      drain.length > 0 && drainStep(drain),
      !skipsCopies &&
        copies.from({
          name: 'await the copies',
          describe:
            'Wait until every log and every partition has its copies. ' +
            `A log that still depends on a departing node gets a new segment.${snapshots ? TRIMMING : ''}`,
          run: (input) => awaitCopies(input, plan),
        }),
      ...drain.flatMap((node) => [node.isStoreMember && forgetStep(node), stopStep(node)]),
      ...remove.filter((node) => !rejoins(node)).map(removeStep),
    ],
    result: () => copies.optional ?? [],
  };
}

/**
 * Restate discards a snapshot that is no newer than the last one, even if that one is damaged. A no-op call
 * advances the log, so that the new snapshot is newer.
 */
function snapshotStep(partitionId: number, advancesLog: boolean): Step<RepairInput> {
  return {
    name: `snapshot ${partitionId}`,
    describe: `Take a snapshot of partition ${partitionId}, from which a new replica can start.`,
    run: async (input) => {
      const { cluster } = input;
      if (advancesLog) await cluster.answers(partitionId);
      await retry(input.clock, RETRYING, () => cluster.snapshotPartition(partitionId));
    },
  };
}

function describeResult(plan: RestateRepairPlan, copies: readonly CopiesResult[]): string {
  const { remove = [], rejoin = [], readmit = [], restart = [], resetPartitions = [] } = plan;
  const started = [...readmit, ...restart, ...resetPartitions, ...rejoin].map(({ name }) => name);
  const removed = remove.map(({ name }) => name).filter((name) => !started.includes(name));
  const short = copies.filter(({ isWhole }) => !isWhole);
  return listOf(
    started.length > 0 && `Started and joined: ${started.join(', ')}.`,
    removed.length > 0 &&
      `Removed from the cluster: ${removed.join(', ')}. A node can join under such a name only ` +
        'with an empty directory. If none will, delete it from the configuration.',
    plan.skipsCopies &&
      plan.replace.length > 0 &&
      'Too few nodes are left for the copies. Start more nodes, and run `vlog-dr repair` again.',
    !plan.skipsCopies &&
      `${copies.length - short.length} of ${copies.length} partitions and their logs ` +
        `have ${formatReplication(plan.replication)}.`,
    ...short.map(({ partition, problems }) => `  WARN partition ${partition}: ${problems.join(' ')}`),
  ).join('\n');
}

export const restateRepairKind: RestatePlanKind<RestateRepairPlan> = {
  steps: repairSteps,
  text: (plan) => {
    const goal = plan.skipsCopies
      ? 'changes to nodes'
      : `${formatReplication(plan.replication)} for every log and partition`;
    return [titleOf(plan, goal), ...endingText(plan)].join('\n');
  },
  refuseUnlessApplicable: ({ decision, problems }) => {
    if (decision !== 'refuse') return;
    const message = problems.join(' ');
    throw refusal('E_STILL_NEEDED', { message, hint: 'Resolve the problems above, and plan again.' });
  },
  apply: async (plan, parts) => {
    const copies = await runProcedure(repairSteps(plan), { ...parts, plan });
    const isShort =
      copies.some(({ isWhole }) => !isWhole) || (plan.skipsCopies === true && plan.replace.length > 0);
    return {
      results: { copies },
      text: describeResult(plan, copies),
      next: nextCommand(isShort || plan.skipsCopies ? 'assess' : 'backup'),
      exit: isShort ? EXIT.attention : EXIT.done,
    };
  },
};

export const planCopies = planner(draftCopies, repairSteps);
