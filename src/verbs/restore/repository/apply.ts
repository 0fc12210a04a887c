import { z } from 'zod';
import { sameCommand } from '../../../cli/typed.ts';
import { nextCommand } from '../../../core/commandLine.ts';
import { EXIT } from '../../../core/errorCatalogue.ts';
import { causeOf, DrError } from '../../../core/errors.ts';
import { toServerId } from '../../../core/restate/values.ts';
import { setBackupDeps } from '../../../engines/backups.ts';
import { replaceFingerprint } from '../../../engines/config/fingerprint.ts';
import { saveSet, takeSet } from '../../../engines/restate/backup.ts';
import {
  awaitMembers,
  provisionEmpty,
  writeChains,
  writePartitions,
} from '../../../engines/restate/revive/registers.ts';
import { publishSnapshots, type Staging, stageSnapshots } from '../../../engines/restate/revive/snapshots.ts';
import { findTail, TAIL_MS } from '../../../engines/restate/tails.ts';
import { nextByDecision, type PlanKind, refuseByDecision } from '../../../plans/flow.ts';
import { nodeStep } from '../../../plans/nodeSteps.ts';
import type { Draft } from '../../../plans/plan.ts';
import { handOverRuns } from '../../../plans/runs/directory.ts';
import type { Journal } from '../../../plans/runs/journal.ts';
import { type Procedure, planner, runProcedure, StepResult, stepResult } from '../../../plans/steps.ts';
import type { SetBackups } from '../../../repository/registerSets.ts';
import { writeOrigin } from '../../../repository/restateBases/origins.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { Reporter } from '../../../system/ports.ts';
import { retry } from '../../../system/retry.ts';
import { checkInvocations } from '../../rebuild-metastore/restate/application.ts';
import { needsAttention } from '../../rebuild-metastore/restate/applicationText.ts';
import { checkMessages } from '../../rebuild-metastore/restate/messages.ts';
import { type ApplicationResult, applicationResultSchema } from '../../rebuild-metastore/restate/schema.ts';
import { restoredLogsStepSchema } from '../restate/plan.ts';
import { type Loading, layOut, type Members, membersStepSchema, openSource, storeRecords } from './load.ts';
import { draftRestoreCluster, findObstacles, type RestoreClusterPlan, type RestoredCluster } from './plan.ts';
import { observeNodes, withDestination } from './target.ts';
import { restoreClusterText, restoredClusterText } from './text.ts';

interface Restoring extends Loading {
  readonly plan: RestoreClusterPlan;
  readonly journal: Journal;
  readonly backups: SetBackups;
  readonly reporter: Reporter;
  readonly config: { readonly file: string; readonly stateDir: string };
}

/**
 * Builds a new cluster from the repository. The order matters:
 *
 *   - The snapshots are verified as they are copied. That comes first, so that damage is found while the nodes are empty.
 *   - The cluster is provisioned without partitions, and so gets a new fingerprint. Its snapshots and backups can then
 *     never be taken for those of the old cluster, and an old node that returns cannot join it.
 *   - Snapshots, records, epochs and chains are in place before the partition table, which starts the partitions.
 *   - Old records can tell a leader that its log may be trimmed beyond the restored snapshot, so new snapshots follow.
 */
function restoreSteps(plan: Draft<RestoreClusterPlan>): Procedure<Restoring, RestoredCluster> {
  const [fingerprint, configUpdated] = [stepResult(z.string()), stepResult(z.boolean())];
  const [members, tails] = [stepResult(membersStepSchema), stepResult(restoredLogsStepSchema)];
  const application = new StepResult<ApplicationResult>(applicationResultSchema);
  const isServing = (): boolean => tails.value.every(({ writable }) => writable);
  const { destination, nodes } = plan;
  return {
    steps: [
      destination !== undefined && {
        name: 'copy snapshots',
        describe: `Verify the snapshots, and copy them into new directories of ${destination}.`,
        run: copySnapshots,
      },
      { name: 'look again', describe: 'Continue only if the nodes are still empty.', run: assertStillEmpty },
      ...nodes.map(
        ({ start }) =>
          start !== undefined &&
          nodeStep(start, `start ${start}`, `Start ${start}.`, (control, node) => control.start(node)),
      ),
      fingerprint.from({
        name: 'provision',
        describe: 'Provision a cluster without partitions, with a new fingerprint and the old deployments.',
        run: provision,
      }),
      members.from({
        name: 'await the nodes',
        describe: 'Wait until every node has joined.',
        run: awaitNodes,
      }),
      {
        name: 'store records',
        describe: 'Store the records between the snapshots and the restored moment on the log-servers.',
        run: (input) => storeRecords(input, members.value),
      },
      destination !== undefined && {
        name: 'publish snapshots',
        describe:
          'Make the copies the newest snapshots. The previous `latest.json` files are saved, and no snapshot is deleted.',
        run: (input) =>
          publishSnapshots(staging(input), { name: input.deps.name, fingerprint: BigInt(fingerprint.value) }),
      },
      {
        name: 'write chains',
        describe: 'Write the chains and the leader epochs.',
        run: (input) => writeChains(input, layOut(input, members.value)),
      },
      {
        name: 'write partitions',
        describe: 'Write the partition table. The partitions start, and call the deployments.',
        run: (input) => writePartitions(input, layOut(input, members.value)),
      },
      {
        name: 'back up',
        describe: 'Back up the registers of the new cluster.',
        run: (input) => backUp(input, BigInt(fingerprint.value)),
      },
      tails.from({
        name: 'verify',
        describe: 'Call every partition as a client does, until it has applied its log and answers.',
        run: (input: Restoring) =>
          Promise.all(plan.logs.map((log) => findTail(input, log, patienceFor(plan)))),
      }),
      plan.verdict === 'unproven' &&
        application.from({
          name: 'check messages',
          describe:
            'Check that every partition accepts new messages, and list the invocations that can never finish.',
          isNeeded: isServing,
          run: (input) => checkApplication(input, members.value),
        }),
      destination !== undefined && {
        name: 'take snapshots',
        describe:
          'Take a snapshot of every partition, so that a replica can start after its log has been trimmed.',
        isNeeded: isServing,
        run: takeSnapshots,
        onError: (error, { reporter }) =>
          reporter.warn(
            `No new snapshots were taken: ${causeOf(error)} Run \`restatectl snapshots create\`.`,
          ),
      },
      configUpdated.from({
        name: 'update configuration',
        describe: 'Write the new fingerprint into the configuration file of vlog-dr.',
        run: (input: Restoring) => updateConfiguration(input, fingerprint.value),
      }),
    ],
    result: (input) => ({
      fingerprint: fingerprint.value,
      configUpdated: configUpdated.value,
      replication: layOut(input, members.value).placement.logReplication,
      partitions: tails.value,
      application: application.optional ?? {},
    }),
  };
}

/** Allows a node to download 5 MB and to apply 1,000 records per second. */
export function patienceFor({ logs }: Pick<RestoreClusterPlan, 'logs'>): number {
  return logs.reduce(
    (sum, { from, end, snapshotBytes }) => sum + Number(end - from) + snapshotBytes / 5_000,
    TAIL_MS,
  );
}

async function assertStillEmpty({ deps, old, plan }: Restoring): Promise<void> {
  const target = await withDestination(deps, await observeNodes(deps, old), old);
  const obstacles = findObstacles(target, deps.name);
  if (target.destination !== plan.destination)
    obstacles.push('`partitionSnapshots` has changed since the plan was made.');
  if (obstacles.length > 0)
    throw new DrError('E_PLAN_OUT_OF_DATE', {
      message: `${obstacles.join(' ')} The nodes were not changed.`,
      hint: 'Plan again.',
    });
}

/** The copy can take long, so the nodes and the destination are checked both before and after it. */
async function copySnapshots(input: Restoring): Promise<void> {
  await assertStillEmpty(input);
  await stageSnapshots(staging(input), input);
}

async function provision(input: Restoring): Promise<string> {
  const { plan, old, backups, clock } = input;
  const address = plan.nodes[0]?.address ?? '';
  const fingerprint = String(await provisionEmpty(input, { address, old, plannedAt: plan.plannedAt }));
  const source = { fingerprint: plan.source.fingerprint, at: plan.at };
  await writeOrigin(backups.repository, {
    fingerprint,
    replaces: plan.cluster.id,
    source,
    restoredAt: clock.now(),
  });
  return fingerprint;
}

async function awaitNodes(input: Restoring): Promise<Members> {
  const { plan, deps } = input;
  const members = await awaitMembers(
    input,
    plan.nodes.map(({ address }) => address),
  );
  if (plan.logs.some(({ from }) => from > 1n) && (await deps.cluster.snapshotRepository()) === 'none')
    throw new DrError('E_CONFIG', {
      message:
        'The new nodes have no snapshot destination, so they cannot load the snapshots. They hold no data yet.',
      hint: `Set \`worker.snapshots.destination = "${plan.destination}"\` in Restate’s configuration, restart the nodes, and resume the run.`,
    });
  return membersStepSchema.parse(members);
}

function staging({ source, deps: { partitionSnapshots: destination }, journal }: Restoring): Staging {
  if (destination !== undefined) return { source, destination, runId: journal.runId };
  throw new DrError('E_CONFIG', {
    message: 'The plan needs `partitionSnapshots`, and the configuration no longer has it.',
  });
}

async function backUp({ deps: { cluster, name }, backups }: Restoring, fingerprint: bigint): Promise<void> {
  const expected = { name, fingerprint };
  await saveSet({ cluster, backups, expected }, await takeSet(cluster, expected));
}

async function checkApplication(
  { deps, clock, plan, old }: Restoring,
  members: Members,
): Promise<ApplicationResult> {
  const nodes = members.map(({ id, dialled }) => ({ id: toServerId(id), address: dialled }));
  const messaging = {
    deps,
    clock,
    partitions: old.table?.partitions ?? [],
    plan: { nodes, logs: plan.logs, stated: { plannedAt: plan.plannedAt } },
  };
  const messages = await checkMessages(messaging);
  return { messages, ...(await checkInvocations(messaging)) };
}

async function updateConfiguration({ config, plan }: Restoring, fingerprint: string): Promise<boolean> {
  await handOverRuns(config.stateDir, { from: plan.cluster.id, to: fingerprint });
  return await replaceFingerprint(config.file, BigInt(plan.cluster.id), BigInt(fingerprint));
}

const SNAPSHOTS_AT_A_TIME = 4;
const RETRYING = { forMs: 30_000, everyMs: 250 };

async function takeSnapshots({ deps, clock, old }: Restoring): Promise<void> {
  await TaskPool.each(old.table?.partitions ?? [], SNAPSHOTS_AT_A_TIME, ({ id }) =>
    retry(clock, RETRYING, () => deps.cluster.snapshotPartition(id)),
  );
}

export const planRestoreCluster = planner(draftRestoreCluster, restoreSteps);

export const restoreClusterKind: PlanKind<RestoreClusterPlan> = {
  steps: restoreSteps,
  text: restoreClusterText,
  next: (plan, typed) => {
    if (plan.decision === 'refuse' && plan.nodes.length === 0) return undefined;
    const offersProven = plan.nearestProven !== undefined && plan.given.length === 0;
    return offersProven ? sameCommand(typed, '--nearest-proven') : nextByDecision(plan, typed);
  },
  refuseUnlessApplicable: (plan) =>
    refuseByDecision(
      plan,
      plan.needs.length > plan.given.length ? 'E_CONSENT_MISSING' : 'E_NOT_RESTORABLE',
      (missing) =>
        `${plan.nearestProven === undefined ? 'Accept' : 'Add --nearest-proven to restore a proven cut, or accept'} the assumption about the clocks with ${missing.join(' ')}.`,
    ),
  apply: async (plan, { connection, journal, deps, clock }) => {
    const { backups } = setBackupDeps(connection);
    const { reporter, config } = connection;
    const opened = await openSource(backups, plan.source);
    const input = { ...opened, plan, journal, deps, clock, backups, reporter, config };
    const restored = await runProcedure(restoreSteps(plan), input);
    const isWhole =
      restored.partitions.every(({ writable }) => writable) && !needsAttention(restored.application);
    return {
      results: restored,
      text: restoredClusterText(plan, restored, config.file),
      next: isWhole ? nextCommand('restore-point create') : undefined,
      exit: isWhole ? EXIT.done : EXIT.attention,
    };
  },
};
