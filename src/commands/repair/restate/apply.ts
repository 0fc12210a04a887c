import { z } from 'zod';
import { DrError } from '../../../core/errors.ts';
import { type CopiesResult, copiesResultSchema } from '../../../core/restate/logs/copies.ts';
import { objectToReadmission } from '../../../core/restate/nodes/readmission.ts';
import { formatReplication, NODES, toNodeId } from '../../../core/restate/values.ts';
import { listOf, names } from '../../../core/text.ts';
import { TrimGuard } from '../../../engines/restate/archive/trimGuard.ts';
import { decodedOrUndefined, decodeNodes } from '../../../engines/restate/format/decode.ts';
import { type NodeChange, patchNodes, removeNodes } from '../../../engines/restate/format/encode.ts';
import { awaitNodesJoined } from '../../../engines/restate/nodes/nodeControl.ts';
import {
  findLocation,
  nodeStep,
  setDataAsideStep,
  stopNodeStep,
} from '../../../engines/restate/nodes/steps.ts';
import {
  awaitCopies,
  observeCopies,
  readDirectory,
  staysOutsideStore,
} from '../../../engines/restate/observe/copies.ts';
import { repairLoglets } from '../../../engines/restate/observe/shortLoglets.ts';
import { patchRegister, RETRYING } from '../../../engines/restate/registers/patch.ts';
import type { Draft } from '../../../plans/plan.ts';
import type { Procedure } from '../../../plans/steps.ts';
import { type Step, StepResult, stepResult } from '../../../runs/step.ts';
import type { Reporter } from '../../../system/ports.ts';
import { retry } from '../../../system/retry.ts';
import type { RestateApplying } from '../../shared/planTarget.ts';
import type { RestateRepairPlan } from './draft.ts';
import { type NodeProcess, objectToLoss } from './nodeChanges.ts';

const TRIMMING =
  ' Records that had a copy on a departing node are trimmed once a snapshot covers them, ' +
  'because a new replica would wait forever for a record that is gone. ' +
  'Earlier restore points can then no longer be restored.';

export interface Repaired {
  readonly copies: readonly CopiesResult[];
  readonly unresolved: readonly string[];
}

/**
 * Snapshots are taken before any step that moves a partition, because a replica that starts without one reads
 * the log from the beginning and stops at the first missing record. Only restarts come earlier, because a
 * node whose disk has failed cannot take a snapshot.
 */
export function repairSteps(plan: Draft<RestateRepairPlan>): Procedure<RepairInput, Repaired> {
  const { replace, gone, partitions, snapshots, replication, skipsCopies, shortLoglets } = plan;
  const { remove = [], drain = [], rejoin = [], readmit = [], restart = [], resetPartitions = [] } = plan;
  const copies = new StepResult<readonly CopiesResult[]>(copiesResultSchema.array());
  const unresolved = stepResult(z.array(z.string()));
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
          run: (input) => awaitCopies(input, plan, guardTrims(input)),
        }),
      ...drain.flatMap((node) => [node.isStoreMember && forgetStep(node), stopStep(node)]),
      ...remove.filter((node) => !rejoins(node)).map(removeStep),
      shortLoglets !== undefined &&
        unresolved.from({
          name: 'repair the records',
          describe: describeRecordRepair(shortLoglets),
          run: (input: RepairInput) => repairLoglets(input, shortLoglets.trim, guardTrims(input)),
        }),
    ],
    result: () => ({ copies: copies.optional ?? [], unresolved: unresolved.optional ?? [] }),
  };
}

function guardTrims(input: RepairInput): (logId: number, lsn: bigint) => Promise<void> {
  const guard = new TrimGuard(input);
  return (logId, lsn) => guard.awaitArchived(BigInt(input.plan.cluster.id), logId, lsn);
}

function describeRecordRepair({ copy, trim }: NonNullable<RestateRepairPlan['shortLoglets']>): string {
  return listOf(
    copy.length > 0
      ? `Copy the under-replicated records of loglet ${names(copy)} to the other nodes of its nodeset.`
      : 'Check that every record has its copies, and add those that are missing.',
    trim.length > 0 &&
      `If records of loglet ${names(trim)} cannot be copied, take a snapshot and trim them. ` +
        'Earlier restore points can then no longer be restored from volumes.',
  ).join(' ');
}

/**
 * Restate discards a snapshot that is no newer than the last one, even if that one is damaged. A no-op call
 * advances the log, so that the new snapshot is newer.
 */
function snapshotStep(partitionId: number, advancesLog: boolean): Step<RepairInput> {
  return {
    name: `snapshot ${partitionId}`,
    summary: 'Take snapshots of the partitions, from which new replicas can start.',
    describe: `Take a snapshot of partition ${partitionId}, from which a new replica can start.`,
    run: async (input) => {
      const { cluster } = input;
      if (advancesLog) await cluster.answers(partitionId);
      await retry(input.clock, RETRYING, () => cluster.snapshotPartition(partitionId));
    },
  };
}

export type RepairInput = RestateApplying<RestateRepairPlan> & { readonly reporter: Reporter };
type NamedNode = RestateRepairPlan['replace'][number];

function takeOutStep(nodes: readonly NamedNode[]): Step<RepairInput> {
  return {
    name: 'take out',
    describe:
      `Permanently remove ${names(nodes.map(({ name }) => name))} from all logs. ` +
      'Other nodes have a copy of every record.',
    run: async (input) => {
      await assertStillLost(input, nodes);
      await changeNodes(input, nodes, { storageState: 'disabled' });
    },
  };
}

function drainStep(nodes: readonly NamedNode[]): Step<RepairInput> {
  return {
    name: 'drain',
    describe: `Stop placing logs and partitions on ${names(nodes.map(({ name }) => name))}.`,
    run: (input) => changeNodes(input, nodes, { storageState: 'read-only', workerState: 'draining' }),
  };
}

function forgetStep({ id, name }: NamedNode): Step<RepairInput> {
  return {
    name: `forget ${id}`,
    describe:
      `Remove ${name} from the metadata store, ` +
      'where it would otherwise still count towards the majority.',
    run: (input) => retry(input.clock, RETRYING, () => input.cluster.removeFromStore(toNodeId(id))),
  };
}

function removeStep(node: NamedNode): Step<RepairInput> {
  return {
    name: `remove ${node.id}`,
    describe:
      `Remove ${node.name} (${node.id}) from the cluster. ` +
      'A node with an empty directory can then join under that name.',
    run: async (input) => {
      await assertStillLost(input, [node]);
      await patchRegister(input, NODES, (bytes, version) => removeNodes(bytes, version, [toNodeId(node.id)]));
    },
  };
}

function stopStep(node: NodeProcess): Step<RepairInput> {
  return stopNodeStep(node, `Stop ${node.name}, if it is running.`, 'in order');
}

function setPartitionsAsideStep(node: NodeProcess): Step<RepairInput> {
  const name = `set aside the partitions of ${node.name}`;
  const describe =
    `Move the partition store of ${node.name} aside, without deleting it. ` +
    'The node rebuilds it from snapshots and logs.';
  return nodeStep(node, name, describe, (control, place, runId) => control.setPartitionsAside(place, runId));
}

function startStep(node: NodeProcess): Step<RepairInput> {
  return {
    name: `start ${node.name}`,
    describe: `Start ${node.name}, and wait until it has joined the cluster.`,
    run: async (input) => {
      const place = findLocation(input.processControl, node);
      await input.processControl.start(place);
      if ((await awaitNodesJoined(input, [place], () => true)).length === 0) return;
      throw new DrError('E_UNREACHABLE', {
        message:
          `${node.name} was started, but has not joined the cluster. ` +
          'The steps before this one are done.',
        hint: `Read the log of restate-server on ${node.name}, and resume the run.`,
      });
    },
  };
}

function joinStoreStep(node: NodeProcess): Step<RepairInput> {
  return {
    name: `await ${node.name} in the store`,
    summary: 'Restart a node that stays outside the metadata store, with its metadata moved aside.',
    describe:
      `If ${node.name} has yet to join the built-in metadata store, wait for that. ` +
      'If it does not join, restart it once with its metadata directory moved aside.',
    run: async (input) => {
      if (!(await staysOutsideStore(input, node.address))) return;
      await stopStep(node).run(input);
      const { processControl } = input;
      await processControl.setMetadataAside(findLocation(processControl, node), input.journal.runId);
      await startStep(node).run(input);
      if (!(await staysOutsideStore(input, node.address))) return;
      throw new DrError('E_UNREACHABLE', {
        message:
          `${node.name} has joined the cluster, but not its metadata store. ` +
          'The steps before this one are done.',
        hint: `Read the log of restate-server on ${node.name}, and resume the run.`,
      });
    },
  };
}

/** A plan may be applied long after it was made, and a node may have returned since. */
async function assertStillLost(input: RepairInput, named: readonly NamedNode[]): Promise<void> {
  const state = await observeCopies(input);
  const lost = state.nodes.filter((node) => named.some(({ id }) => toNodeId(id) === node.id));
  const objections = objectToLoss(state, lost);
  if (objections.length > 0) throw outOfDate(objections.join(' '));
}

function changeNodes(input: RepairInput, nodes: readonly NamedNode[], change: NodeChange): Promise<void> {
  const changes = new Map(nodes.map(({ id }) => [toNodeId(id), change]));
  return patchRegister(input, NODES, (bytes, version) => patchNodes(bytes, version, changes));
}

function outOfDate(reason: string): DrError {
  return new DrError('E_PLAN_OUT_OF_DATE', {
    message: `${reason} This step changed nothing.`,
    hint: 'Plan again.',
  });
}

/** Checks the directory again, because the plan may be applied long after it was made. */
function readmitStep({ id, name }: { readonly id: string; readonly name: string }): Step<RepairInput> {
  return {
    name: `readmit ${id}`,
    describe:
      `Check again that the directory of ${name} holds the log-store of ${id}, ` +
      'and set its storage state from data-loss to read-write.',
    run: async (input) => {
      const node = { id: toNodeId(id), name };
      const directory = await readDirectory(input.processControl, name);
      const objection = objectToReadmission(node, directory, BigInt(input.plan.cluster.id));
      if (objection !== undefined) throw outOfDate(objection);
      await patchRegister(input, NODES, (bytes, version) => {
        const { nodes = [] } = decodedOrUndefined({ version, bytes }, decodeNodes) ?? {};
        const state = nodes.find((one) => one.id === node.id)?.storageState;
        // A node that was given up must stay out. `read-write` is the result of an interrupted attempt.
        if (state !== 'data-loss' && state !== 'read-write')
          throw outOfDate(`${name} is now ${state ?? 'removed'}, and no longer marked as data-loss.`);
        return patchNodes(bytes, version, new Map([[node.id, { storageState: 'read-write' }]]));
      });
    },
  };
}
