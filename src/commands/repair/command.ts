import type { Command } from '../../cli/app.ts';
import { type Options, replicationIn } from '../../cli/options.ts';
import type { ExitCode } from '../../core/errorCatalogue.ts';
import { refusal, usageError } from '../../core/errors.ts';
import { isRunningUnseen } from '../../core/evidence.ts';
import type { ClusterObservation } from '../../core/findings/native/clusterState.ts';
import { MIB, SECOND_MS } from '../../core/quantities.ts';
import { observeCluster } from '../../engines/native/observe/clusterState.ts';
import { assertCurrent } from '../../engines/native/registers/currentRegister.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import { examineCopies, readDirectories } from '../../engines/restate/observe/copies.ts';
import { findShortLoglets } from '../../engines/restate/observe/shortLoglets.ts';
import { finishPlan } from '../../plans/flow.ts';
import type { App } from '../shared/app.ts';
import { planRepair, repairKind } from './native/plan.ts';
import { planCopies, restateRepairKind } from './restate/plan.ts';

/** `repair`: restores missing and damaged copies from intact ones. */
export const repairCommand: Command<App, 'repair'> = async (app, _, options) => {
  const connection = await app.connectAny();
  if (connection.engine === 'restate') return repairRestate(app, connection, options);
  if (options.has('remove', 'rejoin', 'readmit', 'restart', 'resetPartitions', 'acceptUnproven'))
    throw usageError(
      '--remove, --rejoin, --readmit, --restart, --reset-partitions and --accept-unproven apply only to Restate. ' +
        'See `retire` and `admit`.',
    );
  const { clusterId: id, name } = connection.cluster;
  const observed = await observeCluster(connection.cluster);
  assertReachable(observed);
  const bandwidth = options.rate('bandwidth', { bare: MIB, least: MIB, perMs: SECOND_MS });
  // A plan holds only whole numbers. Rounding down keeps the rate within the limit.
  const bandwidthMiB = bandwidth === undefined ? undefined : Math.floor(bandwidth / MIB);
  const replace = options.servers('replace');
  const plan = planRepair({ cluster: { id, name }, observed, replace, bandwidthMiB });
  if (plan.decision === 'refuse') await assertCurrent(connection.cluster, { seen: observed.observation });
  return finishPlan(app, connection, { plan, kind: repairKind }, options);
};

function assertReachable({ observation, metaStore }: ClusterObservation): void {
  if (!observation.registerReadable)
    throw refusal('E_METASTORE_UNAVAILABLE', {
      message:
        `The MetaStore is unreachable (${metaStore.problem ?? 'no detail'}), ` +
        'so it is uncertain which segments have ended.',
    });
  if (observation.servers.some(({ answer }) => answer.kind === 'answered')) return;
  if (observation.servers.some((server) => isRunningUnseen(server)))
    throw refusal('E_UNREACHABLE', {
      message: 'No LogServer of the cluster could be examined.',
      hint: 'Run `vlog-dr doctor`, which names the requests that fail.',
    });
  throw refusal('E_UNREACHABLE', {
    message: 'No LogServer of the cluster is reachable.',
    hint: 'Start the servers; `vlog-dr assess` lists them.',
  });
}

async function repairRestate(
  app: App,
  connection: RestateConnection,
  options: Options<'repair'>,
): Promise<ExitCode> {
  options.refuse(['bandwidth'], 'does not apply to Restate, whose nodes make the copies themselves');
  const replication = replicationIn(options);
  const copies = await examineCopies(connection);
  const directories = await readDirectories(connection.processControl, copies, options.list('readmit'));
  const state = { ...copies, directories, shortLoglets: await findShortLoglets(connection.cluster, copies) };
  const plan = planCopies(state, {
    replace: options.list('replace'),
    remove: options.list('remove'),
    rejoin: options.list('rejoin'),
    readmit: options.list('readmit'),
    acceptUnproven: options.list('acceptUnproven'),
    restart: options.list('restart'),
    resetPartitions: options.list('resetPartitions'),
    ...(replication !== undefined && { replication }),
  });
  return finishPlan(app, connection, { plan, kind: restateRepairKind }, options);
}
