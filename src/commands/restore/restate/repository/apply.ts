import { z } from 'zod';
import { omitUndefined } from '../../../../core/compare.ts';
import { attempt, causeOf, DrError, isPortError, reasonOf } from '../../../../core/errors.ts';
import {
  type ApplicationResult,
  applicationResultSchema,
} from '../../../../core/restate/application/application.ts';
import { pausedSubscriptionSchema } from '../../../../core/restate/application/subscriptions.ts';
import type { FoundSet } from '../../../../core/restate/sets.ts';
import { toServerId } from '../../../../core/restate/values.ts';
import { backUpRestored } from '../../../../engines/restate/backup/registerSets.ts';
import { readClusterTime } from '../../../../engines/restate/client/clusterClock.ts';
import type { RestateConnection } from '../../../../engines/restate/connection.ts';
import { writeUnlisted } from '../../../../engines/restate/moments/unlisted.ts';
import { identAt, pollNodes } from '../../../../engines/restate/nodes/nodeControl.ts';
import { startNodeStep } from '../../../../engines/restate/nodes/steps.ts';
import { checkInvocations, checkMessages } from '../../../../engines/restate/observe/messages.ts';
import { assertOwnDestination } from '../../../../engines/restate/restore/destination.ts';
import { type Loader, type Members, membersStepSchema } from '../../../../engines/restate/restore/loader.ts';
import { assertProvisionedAs } from '../../../../engines/restate/restore/registers.ts';
import { awaitPartitions } from '../../../../engines/restate/restore/replay.ts';
import { warnOfSettings } from '../../../../engines/restate/restore/settings.ts';
import { takeSnapshots } from '../../../../engines/restate/restore/snapshots.ts';
import { resumeRewound } from '../../../../engines/restate/restore/subscriptions.ts';
import { digestContent } from '../../../../engines/restate/restore/target.ts';
import type { Draft } from '../../../../plans/plan.ts';
import { type Procedure, summarized } from '../../../../plans/steps.ts';
import type { Repository } from '../../../../repository/repository.ts';
import { writeOrigin } from '../../../../repository/restate/bases/origins.ts';
import type { SetBackups } from '../../../../repository/restate/registerSets.ts';
import { adoptFingerprint } from '../../../../runs/directory.ts';
import { StepResult, stepResult } from '../../../../runs/step.ts';
import type { RestateApplying } from '../../../shared/planTarget.ts';
import { restoredLogsStepSchema } from '../volumes/draft.ts';
import { assertOldClusterStopped, assertStillEmpty } from './checks.ts';
import type { RestoreClusterPlan, RestoredCluster } from './draft.ts';

interface Restoring extends RestateConnection, RestateApplying<RestoreClusterPlan> {
  readonly backups: SetBackups;
  /** The registers that the new nodes receive. */
  readonly old: FoundSet;
  readonly loader: Loader;
}

/** Builds a new cluster from the repository. `Loader` explains the order of the steps. */
export function restoreSteps(plan: Draft<RestoreClusterPlan>): Procedure<Restoring, RestoredCluster> {
  const [fingerprint, configUpdated] = [stepResult(z.string()), stepResult(z.boolean())];
  const [members, tails] = [stepResult(membersStepSchema), stepResult(restoredLogsStepSchema)];
  const [hasOrigin, hasBackup] = [stepResult(z.boolean()), stepResult(z.boolean().default(true))];
  const application = new StepResult<ApplicationResult>(applicationResultSchema);
  const subscriptions = stepResult(z.array(pausedSubscriptionSchema));
  const isServing = (): boolean => tails.value.every(({ writable }) => writable);
  const { destination, nodes } = plan;
  const isCopy = plan.copy !== undefined;
  const addresses = nodes.map(({ address }) => address);
  const started = nodes.flatMap(({ start }) => start ?? []);
  const loading = 'Load the data, and start the partitions, which call the deployments.';
  const snapshotting = `Add snapshots to ${destination}, as its newest ones. None is deleted, but the old cluster cannot use that location afterwards.`;
  const backingUp = 'Link the new cluster to the earlier backups, and back it up.';
  return {
    steps: [
      destination !== undefined && {
        name: 'copy snapshots',
        summary: snapshotting,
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
      ...summarized(
        `Start ${started.join(', ')}.`,
        started.map((name) => startNodeStep(name, `Start ${name}.`)),
      ),
      started.length > 0 && {
        name: 'check the versions',
        describe: 'Continue only if the started nodes run a version of Restate that can load the backup.',
        isReadOnly: true,
        run: checkStartedNodes,
      },
      fingerprint.from({
        name: 'provision',
        summary: `Provision a cluster with a new fingerprint and ${isCopy ? 'only the mapped' : 'the old'} deployments.`,
        describe:
          'Provision a cluster without partitions, ' +
          `with a new fingerprint and ${isCopy ? 'only the mapped' : 'the old'} deployments.`,
        run: async (input: Restoring) =>
          String(await input.loader.provision(addresses[0] ?? '', digestContent(plan))),
      }),
      // This check is not journaled, so that every resumed run repeats it.
      { inner: [], run: (input) => assertProvisionedAs(input, BigInt(fingerprint.value)) },
      !isCopy &&
        hasOrigin.from({
          name: 'record the origin',
          summary: backingUp,
          describe:
            'Link the new cluster to the earlier backups. ' +
            'The restore continues if the repository is read-only.',
          run: (input: Restoring) => recordOrigin(input, fingerprint.value),
        }),
      isCopy &&
        destination !== undefined && {
          name: 'record the copy',
          describe: `Note in ${destination} that it belongs to a copy, so that a later copy can reuse it.`,
          run: (input) => writeUnlisted(requireDestination(input), BigInt(fingerprint.value), addresses),
        },
      members.from({
        name: 'await the nodes',
        summary: false,
        describe: 'Wait until every node has joined.',
        run: async (input: Restoring) => {
          const joined = await awaitNodes(input);
          if (!isCopy) await warnOfSettings(input, plan.source.fingerprint, joined);
          return joined;
        },
      }),
      {
        name: 'store records',
        summary: loading,
        describe: 'Store the records between the snapshots and the restored moment on the log-servers.',
        run: ({ loader }) => loader.storeRecords(members.value),
      },
      destination !== undefined && {
        name: 'publish snapshots',
        summary: snapshotting,
        describe:
          'Make the copies the newest snapshots. ' +
          'The previous `latest.json` files are saved, and no snapshot is deleted.',
        run: (input) => {
          requireDestination(input);
          return input.loader.publishSnapshots(BigInt(fingerprint.value));
        },
      },
      {
        name: 'write chains',
        summary: loading,
        describe: 'Write the chains and the leader epochs.',
        run: ({ loader }) => loader.writeChains(members.value),
      },
      {
        name: 'write partitions',
        summary: loading,
        describe:
          'Write the partition table. ' +
          `The partitions start, and call the ${isCopy ? 'mapped ' : ''}deployments.`,
        run: async (input) => {
          // Storing the records can take long, and a run may be resumed much later.
          if (isCopy) await assertOwnDestination(input, plan);
          await assertOldClusterStopped(input);
          await input.loader.writePartitions(members.value);
        },
      },
      !isCopy &&
        hasBackup.from({
          name: 'back up',
          summary: backingUp,
          describe: 'Back up the registers of the new cluster.',
          isNeeded: () => hasOrigin.value,
          run: (input: Restoring) => backUpRestored(input, BigInt(fingerprint.value)),
        }),
      tails.from({
        name: 'verify',
        summary: false,
        describe: 'Call every partition as a client does, until it has applied its log and answers.',
        run: (input: Restoring) => awaitPartitions(input, plan.logs),
      }),
      plan.proof === undefined &&
        application.from({
          name: 'check messages',
          describe:
            'Check that every partition accepts new messages, ' +
            'and list the invocations that can never finish.',
          isNeeded: isServing,
          run: (input) => checkApplication(input, members.value),
        }),
      plan.subscriptions !== undefined &&
        subscriptions.from({
          name: 'resume subscriptions',
          describe: 'Ask Kafka, and resume only the subscriptions whose consumer groups are rewound.',
          isNeeded: isServing,
          run: (input: Restoring) => resumeRewound(input),
        }),
      destination !== undefined && {
        name: 'take snapshots',
        summary: snapshotting,
        describe:
          'Take a snapshot of every partition, so that a replica can start after its log has been trimmed.',
        isNeeded: isServing,
        run: (input) => takeSnapshots(input, plan.logs),
        onError: (error, { reporter }) =>
          reporter.warn(
            `No new snapshots were taken: ${causeOf(error)} Run \`restatectl snapshots create\`.`,
          ),
      },
      !isCopy &&
        configUpdated.from({
          name: 'update configuration',
          describe: 'Write the new fingerprint into the configuration file of vlog-dr.',
          run: ({ config }: Restoring) =>
            adoptFingerprint(config, { from: plan.cluster.id, to: fingerprint.value }),
        }),
    ],
    result: (input) => ({
      fingerprint: fingerprint.value,
      configUpdated: configUpdated.optional ?? false,
      backedUp: hasBackup.optional ?? false,
      replication: input.loader.layOut(members.value).placement.logReplication,
      partitions: tails.value,
      application: application.optional ?? {},
      ...omitUndefined({ pausedSubscriptions: subscriptions.optional }),
    }),
  };
}

async function lookAgain(input: Restoring): Promise<void> {
  await assertStillEmpty(input);
  await assertOldClusterStopped(input);
}

/** The copy can take long, so the nodes and the destination are checked both before and after it. */
async function copySnapshots(input: Restoring): Promise<void> {
  await assertStillEmpty(input);
  requireDestination(input);
  await input.loader.copySnapshots();
}

/**
 * A stopped node reveals nothing about its version, so the plan could not check the nodes that the run
 * starts.
 */
async function checkStartedNodes(input: Restoring): Promise<void> {
  const started = input.plan.nodes.flatMap(({ address, start }) => (start ? [{ address, name: start }] : []));
  const observed = await pollNodes(input, (nodes) => started.every(({ address }) => identAt(nodes, address)));
  const candidates = started
    .filter(({ address }) => identAt(observed, address))
    .map(async ({ address, name }) => ({ name, capabilities: await input.cluster.capabilities(address) }));
  input.loader.assertCompatible(await Promise.all(candidates));
}

/** A recovery account often may only read the repository. Returns whether the repository was written. */
async function recordOrigin(input: Restoring, fingerprint: string): Promise<boolean> {
  const { plan, backups, partitionSnapshots: destination, reporter } = input;
  const source = { fingerprint: plan.source.fingerprint, at: plan.at };
  const { replaces = plan.cluster.id } = plan;
  const origin = { fingerprint, replaces, source, restoredAt: await readClusterTime(input) };
  const failure = await attempt(() => writeOrigin(backups.repository, origin));
  if (!isPortError(failure)) return true;
  reporter.warn(`Cannot write to ${backups.repository.url}: ${reasonOf(failure)} The restore continues.`);
  if (destination === undefined) return false;
  const addresses = plan.nodes.map(({ address }) => address);
  await writeOrigin(destination, origin);
  await writeUnlisted(destination, BigInt(fingerprint), addresses);
  return false;
}

async function awaitNodes(input: Restoring): Promise<Members> {
  const { plan, cluster, loader } = input;
  const members = await loader.awaitMembers(plan.nodes.map(({ address }) => address));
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
  return members;
}

function requireDestination({ partitionSnapshots }: Restoring): Repository {
  if (partitionSnapshots !== undefined) return partitionSnapshots;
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
