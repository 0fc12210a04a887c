import { asFailure, attempt, isFailure, isPortError, RepositoryFull, reasonOf } from '../../core/errors.ts';
import type { Assessment } from '../../core/findings/assessment.ts';
import { isAccessCode } from '../../core/findings/finding.ts';
import type { ServerId } from '../../core/ids.ts';
import { describeDegraded } from '../../core/native/ensemble.ts';
import { describeGeneration } from '../../core/native/generation.ts';
import { logsText, plural } from '../../core/text.ts';
import type { LogServer } from '../../log/logServer.ts';
import type { ClockReading } from '../../system/ports.ts';
import { assessNative } from '../assess/native.ts';
import type { Cluster } from '../native/cluster.ts';
import { findFailingRequest } from '../native/observe/requestProbe.ts';
import { clockChecks } from './clocks.ts';
import { type DoctorCheck, failed, passed, preventing, warned } from './result.ts';

/**
 * Checks whether a recovery could be run from this machine. It queries every component and makes no lasting
 * change.
 */
export async function examineNative(
  cluster: Cluster,
  software: string,
  readClocks: () => Promise<readonly ClockReading[]>,
): Promise<DoctorCheck[]> {
  const [servers, observed, repository, clocks] = await Promise.all([
    Promise.all(
      [...cluster.logServers.values()].map(async (server) => ({
        id: server.serverId,
        check: await checkServer(cluster, server, software),
      })),
    ),
    // Reachability alone is not enough: a server may have missed a recovery, and a reachable MetaStore may
    // have lost chains. Servers that belong to another cluster are reported individually, by `checkServer`.
    assessNative(cluster).catch((error: unknown) => asFailure(error).message),
    checkRepository(cluster),
    readClocks(),
  ]);
  return [
    ...servers.map(({ id, check }) => ({ ...withState(id, check, observed), part: 'server' as const })),
    ...checkServerList(observed),
    checkMetaStore(cluster, observed),
    { ...repository, part: 'repository' },
    ...clockChecks(clocks),
  ];
}

const DISK = { none: 'its disk is full, so it rejects entries', little: 'its disk has little room left' };

/** `software` is this tool's name and version, in the format that servers report theirs. */
async function checkServer(cluster: Cluster, server: LogServer, software: string): Promise<DoctorCheck> {
  const ensemble = cluster.ensemble?.serverId === server.serverId ? cluster.ensemble : undefined;
  const check = ensemble ? `ZooKeeper ${server.serverId} at ${ensemble.url}` : `LogServer ${server.serverId}`;
  const status = await server.status().catch(asFailure);
  if (isFailure(status)) return failed(check, status.message);
  const place = cluster.locations.get(server.serverId);
  if (status.clusterId !== cluster.clusterId)
    return failed(check, `it belongs to cluster ${status.clusterId}`);
  if (status.serverId !== server.serverId) return failed(check, `its address belongs to ${status.serverId}`);
  if (status.retired) return warned(check, 'its store is retired: remove it from the configuration');
  if (status.generation === undefined)
    return warned(check, `its store is new and empty: run \`vlog-dr admit ${server.serverId}\``);
  const failure = await findFailingRequest(server);
  if (failure !== undefined)
    return failed(
      check,
      `it reports its status, but fails a request that recoveries need (${failure.message})`,
    );
  if (place !== undefined && place !== status.location)
    return warned(
      check,
      `it reports the location ${status.location}, but the configuration says ${place}, ` +
        'so copies would be spread incorrectly',
    );
  if (status.room !== undefined)
    return warned(check, `${DISK[status.room]} (to free space, see \`vlog-dr log trim --help\`)`);
  if (status.software !== software)
    return warned(check, `it runs ${status.software}, but this machine runs ${software}`);
  const generation = describeGeneration(status.generation);
  if (ensemble === undefined) return passed(check, `generation ${generation}, ${status.software}`);
  const members = await ensemble.members();
  const degraded = describeDegraded(members);
  if (degraded !== undefined) return warned(check, degraded);
  return passed(check, `generation ${generation}, ${plural(members.length, 'member')}`);
}

function withState(serverId: ServerId, one: DoctorCheck, observed: Assessment | string): DoctorCheck {
  if (typeof observed === 'string' || one.state === 'failed') return one;
  const unusable = observed.findings.find(
    ({ code, servers }) => isAccessCode(code) && servers?.includes(serverId),
  );
  if (unusable !== undefined) return failed(one.check, unusable.message);
  const server = observed.logServers.find(({ id }) => id === serverId);
  return one.state === 'ok' && server?.state === 'stale'
    ? { ...one, state: 'warning', detail: 'it missed a recovery: run `vlog-dr fence`' }
    : one;
}

function checkServerList(observed: Assessment | string): DoctorCheck[] {
  const findings = typeof observed === 'string' ? [] : observed.causes;
  return findings.flatMap(({ code, message }) =>
    code === 'CONFIG_OUTDATED' ? failed('LogServers in the configuration', message) : [],
  );
}

function checkMetaStore({ metaStore }: Cluster, observed: Assessment | string): DoctorCheck {
  const check = `MetaStore ${metaStore.description.kind} at ${metaStore.description.endpoints.join(', ')}`;
  if (typeof observed === 'string') return failed(check, observed);
  const wrong = observed.causes.find(({ code }) => /^(METASTORE|REGISTER)_/.test(code));
  if (wrong !== undefined)
    return { check, state: wrong.severity === 'critical' ? 'failed' : 'warning', detail: wrong.message };
  const logs = observed.logs.map(({ logId }) => logId);
  return passed(check, logs.length === 0 ? 'no logs' : `holds ${logsText(logs)}`);
}

async function checkRepository({ snapshots }: Cluster): Promise<DoctorCheck> {
  if (snapshots === undefined) {
    const detail = 'none is configured, so a lost MetaStore can be rebuilt only from the loglets';
    return warned('Repository', detail);
  }
  const check = `Repository ${snapshots.repository.url}`;
  const probed = await attempt(() => snapshots.repository.probe());
  // A restore only needs to read the repository.
  if (probed instanceof RepositoryFull) return failed(check, `${reasonOf(probed)} ${probed.hint}`);
  if (isPortError(probed)) return preventing(failed(check, reasonOf(probed)), 'restore');
  const { problems } = probed;
  if (problems.length > 0) return preventing(failed(check, problems.join(' ')), 'restore');
  return passed(check, 'never overwrites an existing key; new objects can be read and listed at once');
}
