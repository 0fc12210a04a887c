import { attempt, ignorePortError, isPortError, messageOf } from '../../core/errors.ts';
import { findDivergence } from '../../core/findings/divergence.ts';
import { findFilling } from '../../core/findings/metaStore.ts';
import { listAnswered, type NodeEvidence } from '../../core/restate/evidence.ts';
import { describeSign, type SignOfLife } from '../../core/restate/nodes/signsOfLife.ts';
import { describeOtherOwner } from '../../core/restate/nodes/storeInUse.ts';
import { sameAddress } from '../../core/restate/rebuild/setEvidence.ts';
import { judgeStandby, type StandbyObservation } from '../../core/restate/standby/standbyHealth.ts';
import { NODES, SCHEMA } from '../../core/restate/values.ts';
import { momentText, plural } from '../../core/text.ts';
import { describeNonVoters } from '../../core/voters.ts';
import { classifyAccessFailure } from '../../system/accessFailure.ts';
import { pollUntil } from '../../system/retry.ts';
import { describeUnusable, usableAdmins } from '../restate/client/adminApi.ts';
import type { NodeControl } from '../restate/cluster.ts';
import type { RestateContext } from '../restate/context.ts';
import { detectStoreKind } from '../restate/nodes/storeKind.ts';
import { cachedNodes } from '../restate/observe/identity.ts';
import { readOtherOwner } from '../restate/observe/otherOwner.ts';
import { probeSnapshots } from '../restate/observe/partitionSnapshots.ts';
import { assertTakesChains } from '../restate/registers/extend.ts';
import { findCurrentCluster, observeStandby } from '../restate/standby/observe.ts';
import { readState } from '../restate/standby/state.ts';
import { clockChecks, readNodeClocks } from './clocks.ts';
import { type DoctorCheck, failed, passed, preventing, warned } from './result.ts';

/**
 * Checks whether a recovery could be run from this machine. It covers the nodes, the metadata store, the
 * backups, and who can stop and start the nodes.
 */
export async function examineRestate(context: RestateContext): Promise<DoctorCheck[]> {
  const [nodes] = await Promise.all([context.cluster.observe(), context.cluster.locateStore()]);
  const standby = await ignorePortError(() => findStandbyOf(context));
  // A standby has a fingerprint of its own, while its configuration names production's.
  const expected = standby ? { ...context, fingerprint: BigInt(standby.state.fingerprint) } : context;
  const signs = await context.cluster.signsOfLife(nodes);
  const answering = listAnswered(nodes).map(({ address }) => address);
  return [
    ...nodes.map((node) => ({
      ...(node.answer.kind === 'silent'
        ? checkSilent(node.address, node.answer.reason, nodes, signs)
        : checkNode(expected, node.address, node.answer)),
      part: 'server' as const,
    })),
    ...(standby ? [checkStandby(standby), ...(await checkCompaction(context))] : []),
    ...checkVersions(nodes),
    ...clockChecks(await readNodeClocks(context, answering)),
    preventing(await checkAdminApi(context), 'objects'),
    await checkStore(expected, nodes),
    preventing(await checkBackups(context), 'restore', 'objects'),
    ...(await checkPartitionSnapshots(context)),
    preventing(await checkProcessControl(context), 'nodes'),
  ];
}

/** Returns `undefined` unless the nodes are a standby of the configured cluster, or of a cluster that replaced it. */
async function findStandbyOf(context: RestateContext): Promise<StandbyObservation | undefined> {
  const { cluster, backups, fingerprint } = context;
  const state = await readState(cluster);
  if (state === undefined || state.phase === 'promoted') return undefined;
  const source = BigInt(state.source.fingerprint);
  const isOurs =
    (fingerprint ?? source) === source ||
    (backups && fingerprint && (await findCurrentCluster(backups, fingerprint))) === source;
  return isOurs ? await observeStandby(context, state) : undefined;
}

function checkStandby(observation: StandbyObservation): DoctorCheck {
  const { source, cut } = observation.state;
  const check = `Standby of cluster ${source.fingerprint}`;
  const alarms = judgeStandby(observation).map(({ message }) => message);
  return alarms.length > 0
    ? warned(check, alarms.join(' '))
    : passed(check, `its last proven cut is at ${momentText(cut.at)}`);
}

async function checkCompaction({ cluster: { registers } }: RestateContext): Promise<DoctorCheck[]> {
  if ((await ignorePortError(async () => await registers.isUncompacted?.())) !== true) return [];
  const detail =
    'etcd has never been compacted. The standby writes to it up to four times a second, which can fill it ' +
    'within days. Start its members with --auto-compaction-retention=1h, unless they already have that flag';
  return [warned('Compaction of the metadata store', detail)];
}

/** Says what the reachable nodes know about an address that does not answer. */
function checkSilent(
  address: string,
  reason: string,
  observed: readonly NodeEvidence[],
  signs: readonly SignOfLife[],
): DoctorCheck {
  const check = `Node ${address}`;
  const listed = observed.flatMap((observed) => cachedNodes(observed)?.nodes ?? []);
  const node = listed.find((one) => sameAddress(one.address, address));
  if (listed.length > 0 && node === undefined)
    return warned(
      check,
      `no node of the cluster advertises this address, and it does not answer (${reason})`,
    );
  const sign = signs.find(({ nodeId }) => nodeId === node?.id);
  if (sign === undefined) return failed(check, reason);
  return failed(
    check,
    `it is running (${describeSign(sign)}), but cannot be used from this machine: ${reason}`,
  );
}

function checkNode(
  expected: RestateContext,
  address: string,
  answer: Extract<NodeEvidence['answer'], { kind: 'answered' }>,
): DoctorCheck {
  const check = `Node ${address}`;
  const { ident } = answer;
  if (ident.clusterName !== expected.name) return failed(check, `it belongs to cluster ${ident.clusterName}`);
  if (ident.node === undefined) return warned(check, `${ident.status}: it has not joined the cluster`);
  const fingerprint = cachedNodes({ address, answer })?.fingerprint;
  if (fingerprint !== undefined && (expected.fingerprint ?? fingerprint) !== fingerprint)
    return failed(check, `its cluster has a different fingerprint: ${fingerprint}`);
  if (ident.isStorageFailed)
    return failed(check, 'its log-server has stopped storing records after a write error');
  return passed(check, `N${ident.node.id}:${ident.node.generation}, ${ident.status}`);
}

/** The minor versions on which the recoveries are tested. */
const TESTED_VERSIONS = /^1\.[678]\.\d+$/;

function checkVersions(observed: readonly NodeEvidence[]): DoctorCheck[] {
  const versions = observed
    .flatMap((one) => cachedNodes(one)?.nodes ?? [])
    .flatMap(({ version }) => version ?? []);
  const untested = [...new Set(versions)].filter((version) => !TESTED_VERSIONS.test(version));
  if (untested.length === 0) return [];
  const detail =
    `vlog-dr is tested with Restate 1.6 to 1.8, not with ${untested.join(', ')}: ` +
    'run a drill on that version first';
  return [warned('Restate version', detail)];
}

/** Recoveries and restore points call the partitions through the admin API. */
async function checkAdminApi({ cluster }: RestateContext): Promise<DoctorCheck> {
  const check = 'Admin API';
  const admins = await cluster.admins();
  const usable = usableAdmins(admins);
  if (usable.length > 0) {
    const rows = await attempt(() => cluster.queryApplication('SELECT 1'));
    return isPortError(rows) ? failed(check, rows.detail) : passed(check, usable.join(', '));
  }
  const advice = admins.length > 0 ? '; map one of these addresses with `dial`' : '';
  return failed(check, `${describeUnusable(admins)}${advice}`);
}

async function checkStore(context: RestateContext, nodes: readonly NodeEvidence[]): Promise<DoctorCheck> {
  const { cluster } = context;
  const { registers } = cluster;
  const check = `Metadata store (${registers.description.kind})`;
  try {
    const { health, members } = await registers.health({ comparesMembers: true });
    const down = members.filter(({ state }) => state !== 'ok').map(({ id }) => id);
    if (health === 'lost') {
      const error = await attempt(() => registers.readAll());
      if (detectStoreKind(registers) !== 'builtin' && members.length === 0 && isPortError(error)) throw error;
      const obstacle = classifyAccessFailure(error)
        ? messageOf(error)
        : members.find((one) => one.obstacle)?.obstacle;
      return failed(
        check,
        obstacle ? `it answers, but cannot be used (${obstacle})` : 'it has no working majority',
      );
    }
    const [diverged] = findDivergence({ members });
    if (diverged !== undefined) return failed(check, diverged.message);
    const other = readOtherOwner(await registers.get(NODES), nodes, context, true);
    if (other !== undefined) return failed(check, describeOtherOwner(other, context.name));
    const [filling] = findFilling({ kind: registers.description.kind, members });
    if (filling !== undefined) return warned(check, filling.message);
    const nonVoters = describeNonVoters({ kind: registers.description.kind, members });
    if (health === 'degraded' && down.length === 0 && nonVoters !== undefined)
      return warned(check, nonVoters);
    if (health === 'degraded') return warned(check, `some members are unhealthy: ${down.join(', ')}`);
    await assertTakesChains(cluster);
    const route = members.length === 0 ? ' through the nodes' : `, ${plural(members.length, 'member')}`;
    return passed(check, `accepts writes${route}`);
  } catch (error) {
    if (!isPortError(error)) throw error;
    return failed(check, error.message);
  }
}

/** `doctor` is often run right after the follower is started, and a follower leaves no trace before it writes. */
const FIRST_BACKUP = { forMs: 5_000, everyMs: 500 };

async function checkBackups({
  backups,
  clock,
  fingerprint: configured,
}: RestateContext): Promise<DoctorCheck> {
  const check = 'Backups';
  if (backups === undefined)
    return warned(
      check,
      `no repository is configured: ${SCHEMA} (your deployments) may not be recoverable without one`,
    );
  try {
    const guarantees = await backups.repository.probe();
    const [problem] = guarantees.problems;
    if (problem !== undefined) return warned(check, problem);
    const list = async () => {
      const fingerprint = configured ?? (await backups.clusters())[0];
      return fingerprint === undefined ? [] : await backups.list(fingerprint);
    };
    const refs = await pollUntil(clock, FIRST_BACKUP, list, ({ length }) => length > 0);
    const newest = refs.at(-1);
    if (newest === undefined)
      return warned(
        check,
        `${backups.repository.url} holds no backup. If a follower is running, read its output. ` +
          'Otherwise run `vlog-dr backup --follow`',
      );
    return passed(
      check,
      `${refs.length} in ${backups.repository.url}, the newest from ${momentText(newest.takenAt)}`,
    );
  } catch (error) {
    if (!isPortError(error)) throw error;
    return failed(check, error.message);
  }
}

async function checkPartitionSnapshots({ partitionSnapshots }: RestateContext): Promise<DoctorCheck[]> {
  if (partitionSnapshots === undefined) return [];
  const check = 'Partition snapshots';
  const { url } = partitionSnapshots;
  const error = await attempt(() => probeSnapshots(partitionSnapshots));
  if (!isPortError(error)) return [passed(check, `${url} can be read and listed`)];
  const detail =
    `${url} cannot be read (${error.message}). ` +
    'Check `partitionSnapshots` in the configuration, and its credentials';
  return [preventing(failed(check, detail), 'restore')];
}

/** Reports who would stop and start the nodes if a recovery required it: this tool or the operator. */
async function checkProcessControl({ processControl, cluster }: RestateContext): Promise<DoctorCheck> {
  const check = 'Stopping and starting nodes';
  if (processControl.through) return await checkNodeAccess(check, processControl);
  if (processControl.controlledBy === 'tool')
    return passed(check, 'automatic, because all nodes run on this machine');
  const known = processControl.locations.filter(({ dataDir }) => dataDir !== undefined).length;
  if (detectStoreKind(cluster.registers) !== 'builtin' || known === processControl.locations.length)
    return passed(check, 'manual; plans print the commands for each host');
  return warned(
    check,
    'manual; add `nodes` with `dataDir` to the configuration, so that plans can print the exact commands',
  );
}

/** Logs in to every node as a recovery would, and checks its process and its directory. Changes nothing. */
async function checkNodeAccess(check: string, control: NodeControl): Promise<DoctorCheck> {
  const { locations, through } = control;
  if (locations.length === 0)
    return failed(check, 'the configuration lists no `nodes`, so none can be stopped');
  const found = await Promise.all(
    locations.map(async (node) => {
      const obstacle = await control.findObstacle?.(node);
      return obstacle === undefined ? [] : [`${node.name} (${obstacle})`];
    }),
  );
  const obstacles = found.flat();
  return obstacles.length === 0
    ? passed(check, `vlog-dr controls all nodes through ${through}`)
    : failed(check, `cannot control ${obstacles.join(', ')} through ${through}`);
}
