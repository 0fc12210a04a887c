import { isPortError } from '../../core/errors.ts';
import { fillingFound } from '../../core/findings/checks/metaStore.ts';
import type { NodeEvidence } from '../../core/restate/evidence.ts';
import { sameAddress } from '../../core/restate/setEvidence.ts';
import { describeSign, type SignOfLife } from '../../core/restate/signsOfLife.ts';
import { SCHEMA } from '../../core/restate/values.ts';
import { momentText } from '../../core/text.ts';
import { describeNonVoters } from '../../core/voters.ts';
import type { ExpectedOwner } from '../../engines/restate/backup/registerSets.ts';
import { describeUnusable, usableAdmins } from '../../engines/restate/client/adminApi.ts';
import type { NodeControl, RestateCluster } from '../../engines/restate/cluster.ts';
import { cachedNodes } from '../../engines/restate/observe/identity.ts';
import { detectStoreKind } from '../../engines/restate/observe/observe.ts';
import { assertTakesChains } from '../../engines/restate/registers/extend.ts';
import type { SetBackups } from '../../repository/restate/registerSets.ts';
import type { Clock } from '../../system/ports.ts';
import { clockChecks, type DoctorCheck, readNodeClocks } from './clocks.ts';
import { checkNodeAccess } from './nodeAccess.ts';

interface RestateDoctorRequest {
  readonly cluster: RestateCluster;
  readonly expected: ExpectedOwner;
  readonly backups?: SetBackups;
  readonly processControl: NodeControl;
  readonly clock?: Clock;
}

/**
 * Checks whether a recovery could be run from this machine. It covers the nodes, the metadata store, the backups, and
 * who can stop and start the nodes.
 */
export async function examineRestate(request: RestateDoctorRequest): Promise<DoctorCheck[]> {
  const nodes = await request.cluster.observe();
  const signs = await request.cluster.signsOfLife(nodes);
  const answering = nodes.flatMap(({ address, answer }) => (answer.kind === 'answered' ? [address] : []));
  return [
    ...nodes.map((node) => ({
      ...(node.answer.kind === 'silent'
        ? checkSilent(node.address, node.answer.reason, nodes, signs)
        : checkNode(request, node.address, node.answer)),
      part: 'server' as const,
    })),
    ...checkVersions(nodes),
    ...clockChecks(await readNodeClocks(request, answering)),
    await checkAdminApi(request),
    await checkStore(request),
    await checkBackups(request),
    request.processControl.through
      ? await checkNodeAccess(request.processControl)
      : checkProcessControl(request),
  ];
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
    return {
      check,
      state: 'warning',
      detail: `no node of the cluster advertises this address, and it does not answer (${reason})`,
    };
  const sign = signs.find(({ nodeId }) => nodeId === node?.id);
  const detail =
    sign === undefined
      ? reason
      : `it is running (${describeSign(sign)}), but cannot be used from this machine: ${reason}`;
  return { check, state: 'failed', detail };
}

function checkNode(
  { expected }: RestateDoctorRequest,
  address: string,
  answer: Extract<NodeEvidence['answer'], { kind: 'answered' }>,
): DoctorCheck {
  const check = `Node ${address}`;
  const { ident } = answer;
  if (ident.clusterName !== expected.name)
    return { check, state: 'failed', detail: `it belongs to cluster ${ident.clusterName}` };
  if (ident.node === undefined)
    return { check, state: 'warning', detail: `${ident.status}: it has not joined the cluster` };
  const fingerprint = cachedNodes({ address, answer })?.fingerprint;
  if (fingerprint !== undefined && (expected.fingerprint ?? fingerprint) !== fingerprint)
    return { check, state: 'failed', detail: `its cluster has a different fingerprint: ${fingerprint}` };
  if (ident.isStorageFailed)
    return {
      check,
      state: 'failed',
      detail: 'its log-server has stopped storing records after a write error',
    };
  return { check, state: 'ok', detail: `N${ident.node.id}:${ident.node.generation}, ${ident.status}` };
}

/** The minor versions on which the recoveries are tested. */
const TESTED_VERSIONS = /^1\.[678]\.\d+$/;

function checkVersions(observed: readonly NodeEvidence[]): DoctorCheck[] {
  const versions = observed
    .flatMap((one) => cachedNodes(one)?.nodes ?? [])
    .flatMap(({ version }) => version ?? []);
  const untested = [...new Set(versions)].filter((version) => !TESTED_VERSIONS.test(version));
  if (untested.length === 0) return [];
  const detail = `vlog-dr is tested with Restate 1.6 to 1.8, not with ${untested.join(', ')}: run a drill on that version first`;
  return [{ check: 'Restate version', state: 'warning', detail }];
}

/** Recoveries and restore points call the partitions through the admin API. */
async function checkAdminApi({ cluster }: RestateDoctorRequest): Promise<DoctorCheck> {
  const check = 'Admin API';
  const admins = await cluster.admins();
  const usable = usableAdmins(admins);
  if (usable.length > 0) return { check, state: 'ok', detail: usable.join(', ') };
  const advice = admins.length > 0 ? '; map one of these addresses with `dial`' : '';
  return { check, state: 'failed', detail: `${describeUnusable(admins)}${advice}` };
}

async function checkStore({ cluster }: RestateDoctorRequest): Promise<DoctorCheck> {
  const { registers } = cluster;
  const check = `Metadata store (${registers.description.kind})`;
  try {
    const { health, members } = await registers.health();
    const down = members.filter(({ state }) => state !== 'ok').map(({ id }) => id);
    if (health === 'lost') return { check, state: 'failed', detail: 'it has no working majority' };
    const [filling] = fillingFound({ kind: registers.description.kind, members });
    if (filling !== undefined) return { check, state: 'warning', detail: filling.message };
    const nonVoters = describeNonVoters({ kind: registers.description.kind, members });
    if (health === 'degraded' && down.length === 0 && nonVoters !== undefined)
      return { check, state: 'warning', detail: nonVoters };
    if (health === 'degraded')
      return { check, state: 'warning', detail: `some members are unhealthy: ${down.join(', ')}` };
    await assertTakesChains(cluster);
    return { check, state: 'ok', detail: `accepts writes, ${members.length} members` };
  } catch (error) {
    if (!isPortError(error)) throw error;
    return { check, state: 'failed', detail: error.message };
  }
}

async function checkBackups({ backups, expected }: RestateDoctorRequest): Promise<DoctorCheck> {
  const check = 'Backups';
  if (backups === undefined)
    return {
      check,
      state: 'warning',
      detail: `no repository is configured: ${SCHEMA} (your deployments) cannot be recovered without one`,
    };
  try {
    const guarantees = await backups.repository.probe();
    const [problem] = guarantees.problems;
    if (problem !== undefined) return { check, state: 'warning', detail: problem };
    const fingerprint = expected.fingerprint ?? (await backups.clusters())[0];
    const refs = fingerprint === undefined ? [] : await backups.list(fingerprint);
    const newest = refs.at(-1);
    if (newest === undefined)
      return {
        check,
        state: 'warning',
        detail: `${backups.repository.url} holds no backup: run \`vlog-dr backup --follow\``,
      };
    return {
      check,
      state: 'ok',
      detail: `${refs.length} in ${backups.repository.url}, the newest from ${momentText(newest.takenAt)}`,
    };
  } catch (error) {
    if (!isPortError(error)) throw error;
    return { check, state: 'failed', detail: error.message };
  }
}

/** Reports who would stop and start the nodes if a recovery required it: this tool or the operator. */
function checkProcessControl({ processControl, cluster }: RestateDoctorRequest): DoctorCheck {
  const check = 'Stopping and starting nodes';
  if (processControl.controlledBy === 'tool')
    return { check, state: 'ok', detail: 'automatic, because all nodes run on this machine' };
  const known = processControl.locations.filter(({ dataDir }) => dataDir !== undefined).length;
  if (detectStoreKind(cluster.registers) !== 'builtin' || known === processControl.locations.length)
    return { check, state: 'ok', detail: 'manual; plans print the commands for each host' };
  return {
    check,
    state: 'warning',
    detail:
      'manual; add `nodes` with `dataDir` to the configuration, so that plans can print the exact commands',
  };
}
