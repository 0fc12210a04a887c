import { momentText } from '../../cli/text.ts';
import { isPortError } from '../../core/errors.ts';
import { fillingFound } from '../../core/findings/checks/metaStore.ts';
import type { NodeEvidence } from '../../core/restate/evidence.ts';
import { NODES, SCHEMA } from '../../core/restate/values.ts';
import type { ExpectedOwner } from '../../engines/restate/backup.ts';
import type { NodeHands, RestateCluster } from '../../engines/restate/Cluster.ts';
import { mustTakeChains } from '../../engines/restate/extend.ts';
import { decodeNodes } from '../../engines/restate/format/decode.ts';
import { storeKindOf } from '../../engines/restate/observe.ts';
import type { SetBackups } from '../../repository/registerSets.ts';
import type { DoctorCheck } from './clocks.ts';

interface RestateDoctorRequest {
  readonly cluster: RestateCluster;
  readonly expected: ExpectedOwner;
  readonly backups?: SetBackups;
  readonly hands: NodeHands;
}

/** Whether a recovery could be done from here: nodes, store, backups, and who could stop and start what. */
export async function examineRestate(request: RestateDoctorRequest): Promise<DoctorCheck[]> {
  const nodes = await request.cluster.look();
  return [
    ...nodes.map((node) => checkNode(request, node)),
    await checkStore(request),
    await checkBackups(request),
    checkHands(request),
  ];
}

function checkNode({ expected }: RestateDoctorRequest, { address, answer }: NodeEvidence): DoctorCheck {
  const check = `Node ${address}`;
  if (answer.kind === 'silent') return { check, state: 'failed', detail: answer.reason };
  const { ident } = answer;
  if (ident.clusterName !== expected.name)
    return { check, state: 'failed', detail: `it belongs to cluster ${ident.clusterName}` };
  if (ident.node === undefined)
    return { check, state: 'warning', detail: `${ident.status}: it has not joined the cluster` };
  const register = answer.caches.get(NODES);
  const nodes = register && decodeNodes(register.bytes);
  const fingerprint = nodes?.ok === true ? nodes.value.fingerprint : undefined;
  if (fingerprint !== undefined && (expected.fingerprint ?? fingerprint) !== fingerprint)
    return { check, state: 'failed', detail: `its cluster has another fingerprint: ${fingerprint}` };
  return { check, state: 'ok', detail: `N${ident.node.id}:${ident.node.generation}, ${ident.status}` };
}

async function checkStore({ cluster }: RestateDoctorRequest): Promise<DoctorCheck> {
  const { registers } = cluster;
  const check = `Metadata store (${registers.description.kind})`;
  try {
    const { health, members } = await registers.health();
    const down = members.filter(({ state }) => state !== 'ok').map(({ id }) => id);
    if (health === 'lost') return { check, state: 'failed', detail: 'no majority of it serves' };
    const [filling] = fillingFound({ kind: registers.description.kind, members });
    if (filling !== undefined) return { check, state: 'warning', detail: filling.message };
    if (health === 'degraded')
      return { check, state: 'warning', detail: `not all is well: ${down.join(', ')}` };
    await mustTakeChains(cluster);
    return { check, state: 'ok', detail: `takes writes, ${members.length} members` };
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
        detail: `${backups.repository.url} holds none: run \`vlog-dr backup --follow\``,
      };
    return {
      check,
      state: 'ok',
      detail: `${refs.length} in ${backups.repository.url}, the newest of ${momentText(newest.takenAt)}`,
    };
  } catch (error) {
    if (!isPortError(error)) throw error;
    return { check, state: 'failed', detail: error.message };
  }
}

/** Whom a recovery that must stop nodes would ask. */
function checkHands({ hands, cluster }: RestateDoctorRequest): DoctorCheck {
  const check = 'Stopping and starting nodes';
  if (hands.hands === 'tool')
    return { check, state: 'ok', detail: 'all run on this machine: done from here' };
  const known = hands.places.filter(({ dataDir }) => dataDir !== undefined).length;
  if (storeKindOf(cluster.registers) !== 'builtin' || known === hands.places.length)
    return { check, state: 'ok', detail: 'done by you; what to type on each host is said' };
  return {
    check,
    state: 'warning',
    detail:
      'done by you; add `nodes` with `dataDir` to the configuration, so that the exact commands can be said',
  };
}
