import { z } from 'zod';
import { sameCommand } from '../../../../cli/typed.ts';
import { replaceFingerprint } from '../../../../config/fingerprint.ts';
import { nextCommand } from '../../../../core/commandLine.ts';
import { sumBy } from '../../../../core/compare.ts';
import { EXIT } from '../../../../core/errorCatalogue.ts';
import { causeOf, DrError } from '../../../../core/errors.ts';
import { type ApplicationResult, applicationResultSchema } from '../../../../core/restate/application.ts';
import { needsAttention } from '../../../../core/restate/applicationText.ts';
import type { LogTail } from '../../../../core/restate/rebuildPlan.ts';
import { toServerId } from '../../../../core/restate/values.ts';
import { requireBackups } from '../../../../engines/backups.ts';
import { isolateRegisters } from '../../../../engines/restate/load/copySchema.ts';
import {
  awaitMembers,
  provisionEmpty,
  writeChains,
  writePartitions,
} from '../../../../engines/restate/load/registers.ts';
import { followReplay } from '../../../../engines/restate/load/replay.ts';
import type { Staging } from '../../../../engines/restate/load/snapshots.ts';
import { publishSnapshots, stageSnapshots } from '../../../../engines/restate/load/snapshots.ts';
import { checkInvocations, checkMessages } from '../../../../engines/restate/observe/messages.ts';
import { findTail, TAIL_MS } from '../../../../engines/restate/observe/tails.ts';
import { nextByDecision, type PlanKind, refuseByDecision } from '../../../../plans/flow.ts';
import { nodeStep } from '../../../../plans/nodeSteps.ts';
import type { Draft } from '../../../../plans/plan.ts';
import { recapRollback } from '../../../../plans/recap.ts';
import { handOverRuns } from '../../../../plans/runs/directory.ts';
import type { Journal } from '../../../../plans/runs/journal.ts';
import { type Procedure, planner, runProcedure, StepResult, stepResult } from '../../../../plans/steps.ts';
import type { SetBackups } from '../../../../repository/restate/registerSets.ts';
import { TaskPool } from '../../../../system/concurrency.ts';
import type { Reporter } from '../../../../system/ports.ts';
import { retry } from '../../../../system/retry.ts';
import { restoredLogsStepSchema } from '../volumes/plan.ts';
import { assertCompatible, assertOldClusterStopped, assertStillEmpty, checkStartedNodes } from './checks.ts';
import { assertOwnDestination } from './copy.ts';
import { seeingUnlisted } from './lineage.ts';
import { type Loading, layOut, type Members, membersStepSchema, openSource, storeRecords } from './load.ts';
import type { RestoreClusterPlan, RestoredCluster } from './plan.ts';
import { ACCEPT_UNPROVEN, draftRestoreCluster } from './plan.ts';
import { backUp, recordOrigin, recordUnlisted } from './record.ts';
import { digestContent } from './target.ts';
import { COPY_ADVICE, restoreClusterText, restoredClusterText } from './text.ts';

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
 *   - The snapshots are verified as they are copied. That comes first, so that damage is found while the
 *     nodes are empty.
 *   - The cluster is provisioned without partitions, and so gets a new fingerprint. Its snapshots and backups
 *     can then never be taken for those of the old cluster, and an old node that returns cannot join it.
 *   - Snapshots, records, epochs and chains are in place before the partition table, which starts the
 *     partitions.
 *   - Old records can tell a leader that its log may be trimmed beyond the restored snapshot, so new
 *     snapshots follow.
 */
function restoreSteps(plan: Draft<RestoreClusterPlan>): Procedure<Restoring, RestoredCluster> {
  const [fingerprint, configUpdated] = [stepResult(z.string()), stepResult(z.boolean())];
  const [members, tails] = [stepResult(membersStepSchema), stepResult(restoredLogsStepSchema)];
  const [hasOrigin, hasBackup] = [stepResult(z.boolean()), stepResult(z.boolean().default(true))];
  const application = new StepResult<ApplicationResult>(applicationResultSchema);
  const isServing = (): boolean => tails.value.every(({ writable }) => writable);
  const { destination, nodes } = plan;
  const isCopy = plan.copy !== undefined;
  return {
    steps: [
      destination !== undefined && {
        name: 'copy snapshots',
        describe: `Verify the snapshots, and copy them into new directories of ${destination}.`,
        run: copySnapshots,
      },
      {
        name: 'look again',
        describe:
          'Continue only if the nodes are still ' +
          `empty${isCopy ? '' : ', and the old cluster shows no sign of life'}.`,
        isReadOnly: true,
        run: lookAgain,
      },
      ...nodes.map(
        ({ start }) =>
          start !== undefined &&
          nodeStep(start, `start ${start}`, `Start ${start}.`, (control, node) => control.start(node)),
      ),
      nodes.some(({ start }) => start !== undefined) && {
        name: 'check the versions',
        describe: 'Continue only if the started nodes run a version of Restate that can load the backup.',
        isReadOnly: true,
        run: checkStartedNodes,
      },
      fingerprint.from({
        name: 'provision',
        describe:
          'Provision a cluster without partitions, ' +
          `with a new fingerprint and ${isCopy ? 'only the mapped' : 'the old'} deployments.`,
        run: provision,
      }),
      !isCopy &&
        hasOrigin.from({
          name: 'record the origin',
          describe:
            'Link the new cluster to the earlier backups. ' +
            'The restore continues if the repository is read-only.',
          run: (input: Restoring) => recordOrigin(input, fingerprint.value),
        }),
      isCopy &&
        destination !== undefined && {
          name: 'record the copy',
          describe: `Note in ${destination} that it belongs to a copy, so that a later copy can reuse it.`,
          run: (input) => recordUnlisted(input, fingerprint.value),
        },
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
          'Make the copies the newest snapshots. ' +
          'The previous `latest.json` files are saved, and no snapshot is deleted.',
        run: (input) =>
          publishSnapshots(staging(input), { name: input.name, fingerprint: BigInt(fingerprint.value) }),
      },
      {
        name: 'write chains',
        describe: 'Write the chains and the leader epochs.',
        run: (input) => writeChains(input, layOut(input, members.value)),
      },
      {
        name: 'write partitions',
        describe:
          'Write the partition table. ' +
          `The partitions start, and call the ${isCopy ? 'mapped ' : ''}deployments.`,
        run: async (input) => {
          // Storing the records can take long, and a run may be resumed much later.
          if (isCopy) await assertOwnDestination(input, plan);
          await assertOldClusterStopped(input);
          await writePartitions(input, layOut(input, members.value));
        },
      },
      !isCopy &&
        hasBackup.from({
          name: 'back up',
          describe: 'Back up the registers of the new cluster.',
          isNeeded: () => hasOrigin.value,
          run: (input: Restoring) => backUp(input, fingerprint.value),
        }),
      tails.from({
        name: 'verify',
        describe: 'Call every partition as a client does, until it has applied its log and answers.',
        run: verify,
      }),
      plan.verdict === 'unproven' &&
        application.from({
          name: 'check messages',
          describe:
            'Check that every partition accepts new messages, ' +
            'and list the invocations that can never finish.',
          isNeeded: isServing,
          run: (input) => checkApplication(input, members.value),
        }),
      destination !== undefined && {
        name: 'take snapshots',
        describe:
          'Take a snapshot of every partition, so that a replica can start after its log has been trimmed.',
        isNeeded: isServing,
        run: (input) => takeSnapshots(input, input.old.table?.partitions ?? []),
        onError: (error, { reporter }) =>
          reporter.warn(
            `No new snapshots were taken: ${causeOf(error)} Run \`restatectl snapshots create\`.`,
          ),
      },
      !isCopy &&
        configUpdated.from({
          name: 'update configuration',
          describe: 'Write the new fingerprint into the configuration file of vlog-dr.',
          run: (input: Restoring) => updateConfiguration(input, fingerprint.value),
        }),
    ],
    result: (input) => ({
      fingerprint: fingerprint.value,
      configUpdated: configUpdated.optional ?? false,
      backedUp: hasBackup.optional ?? false,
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

const STALLED_MS = 15_000;

async function verify(input: Restoring): Promise<LogTail[]> {
  const { plan } = input;
  // A partition shows no progress while its node downloads the snapshot, typically at 50 MB/s or more.
  const downloadMs = sumBy(plan.logs, ({ snapshotBytes }) => snapshotBytes / 50_000);
  await followReplay(input, plan.logs, STALLED_MS + downloadMs);
  return await Promise.all(plan.logs.map((log) => findTail(input, log, patienceFor(plan))));
}

async function lookAgain(input: Restoring): Promise<void> {
  await assertStillEmpty(input);
  await assertOldClusterStopped(input);
}

/** The copy can take long, so the nodes and the destination are checked both before and after it. */
async function copySnapshots(input: Restoring): Promise<void> {
  await assertStillEmpty(input);
  await stageSnapshots(staging(input), input);
}

async function provision(input: Restoring): Promise<string> {
  const { plan, old } = input;
  const address = plan.nodes[0]?.address ?? '';
  return String(
    await provisionEmpty(input, { address, old, plannedAt: plan.plannedAt, claim: digestContent(plan) }),
  );
}

async function awaitNodes(input: Restoring): Promise<Members> {
  const { plan, cluster } = input;
  const members = await awaitMembers(
    input,
    plan.nodes.map(({ address }) => address),
  );
  assertCompatible(input.old, members);
  if (plan.copy !== undefined) await assertOwnDestination(input, plan);
  if (plan.logs.some(({ from }) => from > 1n) && (await cluster.snapshotRepository()) === 'none')
    throw new DrError('E_CONFIG', {
      message:
        'The new nodes have no snapshot destination, so they cannot load the snapshots. ' +
        'They hold no data yet.',
      hint:
        `Set \`worker.snapshots.destination = "${plan.destination}"\` in Restate’s configuration, ` +
        'restart the nodes, and resume the run.',
    });
  return membersStepSchema.parse(members);
}

function staging({
  source,
  journal,
  partitionSnapshots: destination,
  snapshotCache: cache,
}: Restoring): Staging {
  if (destination !== undefined) return { source, destination, cache, runId: journal.runId };
  throw new DrError('E_CONFIG', {
    message: 'The plan needs `partitionSnapshots`, and the configuration no longer has it.',
  });
}

async function checkApplication(
  { cluster, clock, plan, old }: Restoring,
  members: Members,
): Promise<ApplicationResult> {
  const nodes = members.map(({ id, dialled }) => ({ id: toServerId(id), address: dialled }));
  const messaging = {
    cluster,
    clock,
    partitions: old.table?.partitions ?? [],
    plan: { nodes, logs: plan.logs, stated: { plannedAt: plan.plannedAt } },
  };
  const messages = await checkMessages(messaging);
  return { messages, ...(await checkInvocations(messaging)) };
}

export async function updateConfiguration(
  { config, plan }: Pick<Restoring, 'config'> & { readonly plan: Pick<RestoreClusterPlan, 'cluster'> },
  fingerprint: string,
): Promise<boolean> {
  await handOverRuns(config.stateDir, { from: plan.cluster.id, to: fingerprint });
  return await replaceFingerprint(config.file, BigInt(plan.cluster.id), BigInt(fingerprint));
}

const SNAPSHOTS_AT_A_TIME = 4;
const RETRYING = { forMs: 30_000, everyMs: 250 };

export async function takeSnapshots(
  { cluster, clock }: Pick<Restoring, 'cluster' | 'clock'>,
  partitions: readonly { readonly id: number }[],
): Promise<void> {
  await TaskPool.each(partitions, SNAPSHOTS_AT_A_TIME, ({ id }) =>
    retry(clock, RETRYING, () => cluster.snapshotPartition(id)),
  );
}

export const planRestoreCluster = planner(draftRestoreCluster, restoreSteps);

export const restoreClusterKind: PlanKind<RestoreClusterPlan> = {
  recap: ({ verdict, at }) => [`Verdict: ${verdict.toUpperCase()}.`, recapRollback(at)],
  steps: restoreSteps,
  text: restoreClusterText,
  next: (plan, typed) => {
    if (plan.decision === 'refuse' && plan.nodes.length === 0) return undefined;
    const offersProven = plan.nearestProven !== undefined && !plan.given.includes(ACCEPT_UNPROVEN);
    return offersProven ? sameCommand(typed, '--nearest-proven') : nextByDecision(plan, typed);
  },
  refuseUnlessApplicable: (plan) =>
    refuseByDecision(
      plan,
      plan.needs.length > plan.given.length ? 'E_CONSENT_MISSING' : 'E_NOT_RESTORABLE',
      (missing) =>
        missing.every((flag) => flag === ACCEPT_UNPROVEN)
          ? `${plan.nearestProven === undefined ? 'Accept' : 'Add --nearest-proven to restore a proven cut, or accept'} the assumption about the clocks with ${missing.join(' ')}.`
          : `Remove the cause and plan again, or accept the risk with ${missing.join(' ')}.`,
    ),
  apply: async (plan, { connection: plain, journal }) => {
    const connection = seeingUnlisted(plain);
    const { backups } = requireBackups(connection);
    const { config } = connection;
    const opened = await openSource(backups, plan.source);
    const old = plan.copy ? isolateRegisters(opened.old, plan.copy, plan.plannedAt) : opened.old;
    const input = { ...connection, ...opened, old, plan, journal, backups };
    const restored = await runProcedure(restoreSteps(plan), input);
    const isWhole =
      restored.partitions.every(({ writable }) => writable) && !needsAttention(restored.application);
    return {
      results: restored,
      text: restoredClusterText(plan, restored, config.file),
      next: plan.copy
        ? COPY_ADVICE
        : isWhole && restored.backedUp
          ? nextCommand('restore-point create')
          : undefined,
      exit: isWhole ? EXIT.done : EXIT.attention,
    };
  },
};
