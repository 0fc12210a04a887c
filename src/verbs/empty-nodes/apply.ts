import { DrError, ignorePortError, refusal } from '../../core/errors.ts';
import type { NodeEvidence } from '../../core/restate/evidence.ts';
import { setDataAsideStep, startNodeStep, stopNodeStep } from '../../engines/restate/nodes/steps.ts';
import { cachedNodes } from '../../engines/restate/observe/identity.ts';
import { readState } from '../../engines/restate/standby/state.ts';
import type { Draft } from '../../plans/plan.ts';
import { type Procedure, summarized } from '../../plans/steps.ts';
import { pollUntil } from '../../system/retry.ts';
import type { RestateApplying } from '../planTarget.ts';
import { draftEmptyNodes, type EmptyNodesPlan, type PlannedNode } from './draft.ts';
import { observeForEmptying } from './observe.ts';

type Emptying = RestateApplying<EmptyNodesPlan>;

/**
 * All nodes are stopped before any is emptied. Otherwise an emptied node would join the ones that still run.
 */
export function emptyNodesSteps({ nodes, startsNodes }: Draft<EmptyNodesPlan>): Procedure<Emptying, string> {
  const all = nodes.map(({ name }) => name).join(', ');
  const moving = (name: string) => `Move all data of ${name} into a subdirectory, without deleting it.`;
  return {
    steps: [
      {
        name: 'look again',
        describe: 'Continue only if the nodes hold nothing that this plan does not state.',
        isReadOnly: true,
        run: assertUnchanged,
      },
      ...summarized(
        `Stop ${all}.`,
        nodes.map((node) => stopNodeStep(node, `Stop ${node.name}.`, 'in order')),
      ),
      ...summarized(
        moving(all),
        nodes.map((node) => setDataAsideStep(node, moving(node.name))),
      ),
      ...summarized(
        `Start ${all}.`,
        startsNodes ? nodes.map((node) => startNodeStep(node, `Start ${node.name}.`)) : [],
      ),
      startsNodes && { name: 'verify', describe: 'Check that the nodes stay empty.', run: assertStayEmpty },
    ],
    result: ({ journal }) => `data.${journal.runId}.old`,
  };
}

/** A saved plan may be applied after the nodes were restored, or after they have begun to serve calls. */
async function assertUnchanged(input: Emptying): Promise<void> {
  const { plan } = input;
  const now = draftEmptyNodes(await observeForEmptying(input), new Set(plan.nodes.map(({ name }) => name)));
  const isStated = (node: PlannedNode): boolean =>
    plan.nodes.some(
      (reviewed) =>
        reviewed.name === node.name &&
        reviewed.fingerprint === node.fingerprint &&
        (reviewed.mayHoldOldRecords || !node.mayHoldOldRecords) &&
        (reviewed.mayHoldNewWork || !node.mayHoldNewWork),
    );
  if (now.decision === 'apply' && now.nodes.length === plan.nodes.length && now.nodes.every(isStated)) return;
  throw refusal('E_PLAN_OUT_OF_DATE', {
    message: 'The contents of the nodes have changed since the plan was made.',
    hint: 'Plan again.',
  });
}

/** A node with `auto-provision = true` provisions a cluster as soon as it has started. */
const SETTLING = { forMs: 3_000, everyMs: 250 };
const SEEDING = { forMs: 30_000, everyMs: 250 };

async function assertStayEmpty({ cluster, clock, plan }: Emptying): Promise<void> {
  const listJoined = async (): Promise<NodeEvidence[]> =>
    (await Promise.all(plan.nodes.map(({ address }) => cluster.observeNode(address)))).filter(
      (node) => cachedNodes(node) !== undefined,
    );
  const [joined] = await pollUntil(clock, SETTLING, listJoined, ({ length }) => length > 0);
  if (joined === undefined) return;
  const node = plan.nodes.find(({ address }) => address === joined.address);
  const isUnchanged = node?.fingerprint === String(cachedNodes(joined)?.fingerprint);
  // A running `standby follow` provisions empty nodes at once, and marks them as a standby shortly
  // afterwards.
  const readStandby = () => ignorePortError(() => readState(cluster));
  if (!isUnchanged && (await pollUntil(clock, plan.isForStandby ? SEEDING : SETTLING, readStandby))) return;
  throw new DrError('E_NODE_CONTROL', {
    message: isUnchanged
      ? `${node?.name} is part of the same cluster as before. No data was deleted.`
      : `${node?.name} was emptied, but has been provisioned again. No data was deleted.`,
    hint: isUnchanged
      ? 'Check that its `dataDir` is correct and that the configuration lists every node. ' +
        'Then run `vlog-dr empty-nodes` again.'
      : 'Set `auto-provision = false` on every node, and turn off anything else that provisions it. ' +
        'Then run `vlog-dr empty-nodes` again.',
  });
}
