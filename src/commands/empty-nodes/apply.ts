import { z } from 'zod';
import { digestOf } from '../../core/canonical.ts';
import { hasConsent, listSubjects } from '../../core/consent.ts';
import { DrError, ignorePortError, refusal } from '../../core/errors.ts';
import type { NodeEvidence } from '../../core/restate/evidence.ts';
import { setDataAsideStep, startNodeStep, stopNodeStep } from '../../engines/restate/nodes/steps.ts';
import { cachedNodes } from '../../engines/restate/observe/identity.ts';
import { recordUnread } from '../../engines/restate/restore/unread.ts';
import { readState } from '../../engines/restate/standby/state.ts';
import type { Draft } from '../../plans/plan.ts';
import { type Procedure, summarized } from '../../plans/steps.ts';
import { StepResult } from '../../runs/step.ts';
import { pollUntil } from '../../system/retry.ts';
import { draftEmptyNodes, type EmptyNodesPlan, type PlannedNode, RECREATE_CONTAINER } from './draft.ts';
import { observeForEmptying } from './observe.ts';
import { type Emptying, saveSurvivorsSteps } from './saveSurvivors.ts';

interface Emptied {
  readonly setAsideAs: string;
  /** Full sentences about the records that were set aside without being archived. */
  readonly unread: readonly string[];
}

/**
 * All nodes are stopped before any is emptied. Otherwise an emptied node would join the ones that still run.
 */
export function emptyNodesSteps(plan: Draft<EmptyNodesPlan>): Procedure<Emptying, Emptied> {
  const { nodes, startsNodes, missing } = plan;
  const all = nodes.map(({ name }) => name).join(', ');
  const started = [...nodes, ...(plan.temporaryStore?.paused ?? [])];
  const failures = new StepResult<readonly string[] | undefined>(
    z.array(z.string()).optional().catch(undefined),
  );
  const listUnread = (): string[] => [...new Set([...(plan.unarchived ?? []), ...(failures.optional ?? [])])];
  const moving = (name: string) => `Move all data of ${name} into a subdirectory, without deleting it.`;
  return {
    steps: [
      {
        name: 'look again',
        describe: 'Continue only if the nodes hold nothing that this plan does not state.',
        isReadOnly: true,
        run: assertUnchanged,
      },
      ...(missing === undefined ? [] : saveSurvivorsSteps(plan, failures)),
      ...summarized(
        `Stop ${all}.`,
        nodes.map((node) => stopNodeStep(node, `Stop ${node.name}.`, 'in order')),
      ),
      hasConsent(plan.needs, 'accept-loss') && {
        name: 'note the unread data',
        describe: 'Note the records that were not archived, so that the restore reports them.',
        isNeeded: () => listUnread().length > 0,
        run: (input) => noteUnread(input, listUnread()),
      },
      ...summarized(
        moving(all),
        nodes.map((node) => setDataAsideStep(node, moving(node.name), node.walDir)),
      ),
      ...summarized(
        `Start ${started.map(({ name }) => name).join(', ')}.`,
        startsNodes ? started.map((node) => startNodeStep(node, `Start ${node.name}.`)) : [],
      ),
      startsNodes && { name: 'verify', describe: 'Check that the nodes stay empty.', run: assertStayEmpty },
    ],
    result: ({ journal }) => ({ setAsideAs: `data.${journal.runId}.old`, unread: listUnread() }),
  };
}

/** A saved plan may be applied after the nodes were restored, or after they have begun to serve calls. */
async function assertUnchanged(input: Emptying): Promise<void> {
  const { plan } = input;
  const now = draftEmptyNodes(
    await observeForEmptying(input),
    new Set(plan.nodes.map(({ name }) => name)),
    listSubjects(plan.given, 'accept-loss'),
  );
  const isStated = (node: PlannedNode): boolean =>
    plan.nodes.some(
      (reviewed) =>
        reviewed.name === node.name &&
        reviewed.fingerprint === node.fingerprint &&
        (reviewed.mayHoldOldRecords || !node.mayHoldOldRecords) &&
        (reviewed.mayHoldNewWork || !node.mayHoldNewWork),
    );
  const hasSameNodes = now.nodes.length === plan.nodes.length && now.nodes.every(isStated);
  const hasSameStore = digestOf(now.temporaryStore ?? null) === digestOf(plan.temporaryStore ?? null);
  if (now.decision === 'apply' && hasSameNodes && hasSameStore) return;
  throw refusal('E_PLAN_OUT_OF_DATE', {
    message: 'The contents of the nodes have changed since the plan was made.',
    hint: 'Plan again.',
  });
}

async function noteUnread(input: Emptying, reasons: readonly string[]): Promise<void> {
  const { plan, journal, clock } = input;
  await recordUnread(input, {
    fingerprint: plan.cluster.id,
    runId: journal.runId,
    // A restore compares this time with the nodes' clocks, which may be ahead of this machine's.
    at: Math.max(clock.now(), plan.dataUntil ?? 0),
    nodes: plan.nodes.filter(({ mayHoldOldRecords }) => mayHoldOldRecords).map(({ name }) => name),
    reasons,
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
        `${RECREATE_CONTAINER} Then run \`vlog-dr empty-nodes\` again.`,
  });
}
