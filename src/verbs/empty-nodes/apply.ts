import { attempt, DrError, ignorePortError, isPortError, reasonOf, refusal } from '../../core/errors.ts';
import type { NodeEvidence } from '../../core/restate/evidence.ts';
import { listJoined } from '../../core/restate/evidence.ts';
import { plural } from '../../core/text.ts';
import { archiveSurvivors } from '../../engines/restate/archive/survivors.ts';
import { saveSet, takeSet } from '../../engines/restate/backup/registerSets.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import { requireBackups } from '../../engines/restate/connection.ts';
import { setDataAsideStep, startNodeStep, stopNodeStep } from '../../engines/restate/nodes/steps.ts';
import { cachedNodes } from '../../engines/restate/observe/identity.ts';
import { readState } from '../../engines/restate/standby/state.ts';
import type { Draft } from '../../plans/plan.ts';
import { type Procedure, summarized } from '../../plans/steps.ts';
import { pollUntil } from '../../system/retry.ts';
import type { RestateApplying } from '../planTarget.ts';
import { draftEmptyNodes, type EmptyNodesPlan, type PlannedNode, RECREATE_CONTAINER } from './draft.ts';
import { observeForEmptying } from './observe.ts';

type Emptying = RestateApplying<EmptyNodesPlan> & RestateConnection;

/**
 * All nodes are stopped before any is emptied. Otherwise an emptied node would join the ones that still run.
 */
export function emptyNodesSteps(plan: Draft<EmptyNodesPlan>): Procedure<Emptying, string> {
  const { nodes, startsNodes, missing } = plan;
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
      missing !== undefined && {
        name: 'save the survivors',
        describe:
          `${plan.mustArchive ? 'Back' : 'If possible, back'} up the metadata and the newest records of ${all}, ` +
          'and flush the partition state to disk.',
        run: saveSurvivors,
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

/**
 * The registers and the partitions' newest state may exist only in the memory of the survivors. Saving them keeps
 * a rebuild possible if the data is moved back. A recovery account often may only read the repository, so a failure
 * is only a warning, unless the plan has promised to archive the records.
 */
async function saveSurvivors(input: Emptying): Promise<void> {
  const { cluster, plan, reporter } = input;
  const context = {
    ...requireBackups(input),
    expected: { name: input.name, fingerprint: BigInt(plan.cluster.id) },
  };
  const survivors = listJoined(await cluster.observe());
  const tryTo = async (what: string, act: () => Promise<unknown>): Promise<void> => {
    const failure = await attempt(act);
    if (isPortError(failure)) reporter.warn(`Could not ${what}: ${reasonOf(failure)}`);
  };
  const added = survivors.length === 0 ? undefined : await attempt(() => archiveSurvivors(context));
  if (typeof added === 'number') {
    reporter.note(`The surviving nodes added ${plural(added, 'record')} to the archive.`);
  } else {
    const reason = added === undefined ? 'no surviving node has joined the cluster.' : reasonOf(added);
    const message = `Could not archive the surviving records: ${reason}`;
    if (plan.mustArchive) throw unarchived(message);
    reporter.warn(message);
  }
  if (survivors.length > 0)
    await tryTo('back up the metadata', async () =>
      saveSet(context, await takeSet(cluster, context.expected)),
    );
  for (const { address, ident } of survivors)
    if (ident.roles.includes('worker'))
      await tryTo(`flush the partitions at ${address}`, () => cluster.flushPartitions(address));
}

function unarchived(message: string): DrError {
  return new DrError('E_STILL_NEEDED', {
    message: `${message} A restore would lose their work, so no node was stopped.`,
    hint:
      'Remove the cause, for example with credentials that can write to the repository, and run the command again. ' +
      '`vlog-dr rebuild-metastore --without-silent` keeps that work without the archive.',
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
