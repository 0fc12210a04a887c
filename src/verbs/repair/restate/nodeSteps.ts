import { DrError } from '../../../core/errors.ts';
import { objectToReadmission } from '../../../core/restate/readmission.ts';
import { NODES, toNodeId } from '../../../core/restate/values.ts';
import { names } from '../../../core/text.ts';
import type { RestateApplying } from '../../../engines/planTarget.ts';
import { decodedOrUndefined, decodeNodes } from '../../../engines/restate/format/decode.ts';
import { type NodeChange, patchNodes, removeNodes } from '../../../engines/restate/format/encode.ts';
import { awaitNodesJoined } from '../../../engines/restate/nodes/nodeControl.ts';
import { findLocation, nodeStep, stopNodeStep } from '../../../engines/restate/nodes/steps.ts';
import { observeCopies, readDirectory, staysOutsideStore } from '../../../engines/restate/observe/copies.ts';
import { patchRegister, RETRYING } from '../../../engines/restate/registers/patch.ts';
import type { Step } from '../../../plans/steps.ts';
import { retry } from '../../../system/retry.ts';
import { type NodeProcess, objectToLoss } from './nodeChanges.ts';
import type { RestateRepairPlan } from './plan.ts';

export type RepairInput = RestateApplying<RestateRepairPlan>;
type NamedNode = RestateRepairPlan['replace'][number];

export function takeOutStep(nodes: readonly NamedNode[]): Step<RepairInput> {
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

export function drainStep(nodes: readonly NamedNode[]): Step<RepairInput> {
  return {
    name: 'drain',
    describe: `Stop placing logs and partitions on ${names(nodes.map(({ name }) => name))}.`,
    run: (input) => changeNodes(input, nodes, { storageState: 'read-only', workerState: 'draining' }),
  };
}

export function forgetStep({ id, name }: NamedNode): Step<RepairInput> {
  return {
    name: `forget ${id}`,
    describe:
      `Remove ${name} from the metadata store, ` +
      'where it would otherwise still count towards the majority.',
    run: (input) => retry(input.clock, RETRYING, () => input.cluster.removeFromStore(toNodeId(id))),
  };
}

export function removeStep(node: NamedNode): Step<RepairInput> {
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

export function stopStep(node: NodeProcess): Step<RepairInput> {
  return stopNodeStep(node, `Stop ${node.name}, if it is running.`, 'in order');
}

export function setPartitionsAsideStep(node: NodeProcess): Step<RepairInput> {
  const name = `set aside the partitions of ${node.name}`;
  const describe =
    `Move the partition store of ${node.name} aside, without deleting it. ` +
    'The node rebuilds it from snapshots and logs.';
  return nodeStep(node, name, describe, (control, place, runId) => control.setPartitionsAside(place, runId));
}

export function startStep(node: NodeProcess): Step<RepairInput> {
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

export function joinStoreStep(node: NodeProcess): Step<RepairInput> {
  return {
    name: `await ${node.name} in the store`,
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
export function readmitStep({ id, name }: { readonly id: string; readonly name: string }): Step<RepairInput> {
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
