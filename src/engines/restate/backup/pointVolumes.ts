import { shellText } from '../../../core/commandLine.ts';
import { DrError, ignoreDrError, ignorePortError, refusal, usageError } from '../../../core/errors.ts';
import type { LogId, ServerId } from '../../../core/ids.ts';
import type { NodeEvidence, OfflineMarker, StoreKind } from '../../../core/restate/evidence.ts';
import { findTrimmedLogs, standstill } from '../../../core/restate/rebuild/atPoint.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import { type ClusterNode, toServerId } from '../../../core/restate/values.ts';
import type { Repository } from '../../../repository/repository.ts';
import { decodeRegisters } from '../../../repository/restate/registerSet.ts';
import type { RestatePoint } from '../../../repository/restorePoint.ts';
import type { NodeControl, NodeLocation } from '../cluster.ts';
import type { RestateContext } from '../context.ts';
import { decodeSet } from '../format/decode.ts';
import type { PartitionSnapshot } from '../format/partitionSnapshots.ts';
import type { FoundPoint } from '../moments/points.ts';
import { identAt, pollNodes } from '../nodes/nodeControl.ts';
import { detectStoreKind } from '../nodes/storeKind.ts';
import { isOfAnother } from '../observe/observe.ts';
import { isThere } from '../observe/partitionSnapshots.ts';
import { askForCopies, type HeldLog, lackingText } from './pointCopies.ts';

export interface RestoreState {
  readonly point: RestatePoint;
  readonly repository: string;
  readonly isSigned: boolean;
  readonly set: FoundSet;
  readonly controlledBy: NodeControl['controlledBy'];
  readonly nodes: readonly {
    readonly node: ClusterNode;
    /** The node's current address. A volume may be restored on another host. */
    readonly address: string;
    readonly hasPlace: boolean;
    readonly copy: 'found' | 'told' | 'missing' | 'not needed';
    readonly state: 'serves' | 'waits' | 'silent';
    readonly marker?: OfflineMarker;
  }[];
  readonly store: { readonly kind: StoreKind; readonly isEmpty: boolean };
  /** `snapshot` is the one that was the newest at the point, if it still exists. */
  readonly logs: readonly {
    readonly logId: LogId;
    readonly from: bigint;
    readonly end: bigint;
    readonly snapshot?: PartitionSnapshot;
  }[];
  readonly hasSnapshots: boolean;
}

type VolumeNode = RestoreState['nodes'][number];

/** Observes the point and the current state of its nodes and volumes. Changes nothing, and starts no node. */
export async function observeForRestore(
  { cluster, processControl, name, fingerprint, backups }: RestateContext,
  { point, repository, partitionSnapshots }: FoundPoint,
  lost: readonly string[],
): Promise<RestoreState> {
  const own = BigInt(point.cluster.fingerprint);
  if (point.cluster.name !== name || own !== (fingerprint ?? own))
    throw refusal('E_WRONG_CLUSTER', {
      message:
        `Restore point ${point.id} belongs to cluster ` +
        `${point.cluster.name} (${point.cluster.fingerprint}), ` +
        `but the configuration describes ${name} (${fingerprint ?? 'fingerprint unknown'}).`,
    });
  const registers = decodeRegisters(point.registers);
  const { set, damaged } = decodeSet('backup', `restore point ${point.name ?? point.id}`, registers);
  if (set.nodes === undefined || set.chains === undefined || damaged.length > 0)
    throw refusal('E_BAD_SNAPSHOT', {
      message: `Restore point ${point.id} cannot be used. ${damaged.join(' ')}`,
    });
  const known = set.nodes.nodes.flatMap(({ id, name }) => [name, toServerId(id)]);
  const [unknown] = lost.filter((name) => !known.includes(name));
  if (unknown !== undefined)
    throw usageError(`--lost ${shellText([unknown])}: the cluster had no such node at the restore point.`);
  const observed = await cluster.observe();
  const nodes = await Promise.all(
    set.nodes.nodes.map(async (node) => {
      const location = processControl.locations.find((one) => one.name === node.name);
      const address = location?.address ?? node.address.replace(/\/+$/, '');
      const isLost = lost.includes(node.name) || lost.includes(toServerId(node.id));
      const marker =
        isLost || location === undefined ? undefined : await readMarker(processControl, location);
      return {
        node,
        address,
        hasPlace: location !== undefined,
        state: stateOf(observed, address),
        copy: marker !== undefined ? 'found' : withoutMarker(processControl, node, isLost),
        ...(marker !== undefined && { marker }),
      } as const;
    }),
  );
  const kind = detectStoreKind(cluster.registers);
  const snapshots = await snapshotsLeft(point, partitionSnapshots);
  return {
    point,
    repository,
    set,
    nodes,
    controlledBy: processControl.controlledBy,
    isSigned: backups?.repository.signed !== undefined,
    logs: point.logs.map(({ logId, end }) => {
      const snapshot = snapshots.get(Number(logId));
      return { logId, end, from: (snapshot?.lsn ?? 0n) + 1n, ...(snapshot && { snapshot }) };
    }),
    hasSnapshots: partitionSnapshots !== undefined,
    store: { kind, isEmpty: kind !== 'builtin' && (await isEmpty(cluster.registers)) },
  };
}

async function snapshotsLeft(
  { id, partitionSnapshots: known = [] }: RestatePoint,
  repository: Repository | undefined,
): Promise<ReadonlyMap<number, PartitionSnapshot>> {
  if (repository === undefined && known.length > 0)
    throw refusal('E_CONFIG', {
      message:
        `Restate kept partition snapshots when restore point ${id} was created, ` +
        'but the configuration does not give their location. ' +
        'The partitions would start from the newest snapshots, which are later than the restore point.',
      hint:
        'Add `partitionSnapshots: {url: s3://bucket/prefix}`, ' +
        'with the same location as `worker.snapshots.destination` in Restate’s configuration.',
    });
  if (repository === undefined) return new Map();
  const left = known.map(async ({ partitionId, newest }) =>
    newest !== undefined && (await isThere(repository, partitionId, newest))
      ? [[partitionId, newest] as const]
      : [],
  );
  return new Map((await Promise.all(left)).flat());
}

function withoutMarker(
  { controlledBy }: NodeControl,
  { roles }: ClusterNode,
  isLost: boolean,
): VolumeNode['copy'] {
  if (isLost) return 'missing';
  if (controlledBy === 'operator') return 'told';
  return roles.includes('log-server') ? 'missing' : 'not needed';
}

async function readMarker(
  processControl: NodeControl,
  { name, dataDir }: NodeLocation,
): Promise<OfflineMarker | undefined> {
  if (dataDir === undefined) return undefined;
  const marker = await ignoreDrError(() => processControl.marker(dataDir, name), 'E_USAGE');
  return marker && isOfAnother(marker, name, processControl.locations) ? undefined : marker;
}

function stateOf(observed: readonly NodeEvidence[], address: string): VolumeNode['state'] {
  const ident = identAt(observed, address);
  if (ident === undefined) return 'silent';
  return ident.node === undefined ? 'waits' : 'serves';
}

async function isEmpty(registers: RestateContext['cluster']['registers']): Promise<boolean> {
  return (await ignorePortError(() => registers.readAll()))?.size === 0;
}

/** Earlier releases wrote a point even if its data could not be copied. */
const WITHOUT_DATA =
  'The repository does not hold its data, so it can be restored only from copies of the nodes’ volumes. ' +
  'Create a complete point with `vlog-dr restore-point create`.';

/** Checks a point against the nodes. A point without data in the repository fails even if the nodes hold it all. */
export async function verifyRestatePoint(context: RestateContext, found: FoundPoint): Promise<PointCheck> {
  const check = await checkOnNodes(context, found);
  return found.point.base === undefined ? { problems: [WITHOUT_DATA, ...check.problems] } : check;
}

/** Whether the point could be restored from copies of the volumes that are taken now. */
async function checkOnNodes(context: RestateContext, found: FoundPoint): Promise<PointCheck> {
  const observed = await observeForRestore(context, found, []);
  const { point, set, logs } = observed;
  const ends = set.chains && standstill(set.chains);
  const isMoment = point.logs.every(({ logId, end }) => ends?.get(Number(logId)) === end);
  if (!isMoment) return { problems: ['Its chains do not show a moment at which all logs were paused.'] };
  const trimmed = findTrimmedLogs(set, logs);
  if (trimmed.length > 0) return { problems: trimmed };
  const logServers = observed.nodes.filter(
    ({ node }) => node.roles.includes('log-server') && node.storageState !== 'disabled',
  );
  const copies = logServers
    .filter(({ state }) => state === 'serves')
    .map(({ node, address }) => ({ id: toServerId(node.id), address }));
  if (copies.length === 0)
    return {
      problems: [],
      unchecked:
        `No node is serving, so no log was read. \`vlog-dr restore --to ${shellText([point.id])} --apply\` ` +
        'checks the copies of the volumes before it writes anything.',
    };
  const held = await askForCopies(context.cluster, { point, copies, logs });
  const lacking = lackingText(held.logs);
  if (lacking.length === 0) return { problems: [] };
  const silent = logServers.filter(
    ({ address, state }) => state !== 'serves' || held.silent.includes(address),
  );
  if (silent.length > 0)
    return {
      problems: [],
      unchecked:
        `The reachable nodes lack records (${lacking.join('; ')}), ` +
        `and ${silent.map(({ node }) => node.name).join(', ')} could not be queried.`,
    };
  return {
    problems: [
      `The reachable nodes no longer hold all records up to the restore point: ${lacking.join('; ')}. ` +
        'It can be restored only from volume copies that were taken earlier.',
    ],
  };
}

interface PointCheck {
  readonly problems: readonly string[];
  /** Why it is unknown whether the point could be restored. */
  readonly unchecked?: string;
}

/** A node that was started a moment ago may be too busy to answer in time. */
const MOST_TRIES = 3;

/** Every node that has a volume copy must answer, because any of them may hold the only copy of a record. */
export async function checkCopies(
  context: RestateContext,
  request: Pick<RestoreState, 'point' | 'logs'> & {
    readonly copies: readonly { readonly id: ServerId; readonly name: string; readonly address: string }[];
  },
): Promise<readonly HeldLog[]> {
  const { copies } = request;
  await pollNodes(context, (nodes) => copies.every(({ address }) => identAt(nodes, address) !== undefined));
  const ask = () => askForCopies(context.cluster, request);
  let { logs, silent } = await ask();
  for (let tries = 1; silent.length > 0 && tries < MOST_TRIES; tries += 1) ({ logs, silent } = await ask());
  const names = copies.filter(({ address }) => silent.includes(address)).map(({ name }) => name);
  if (names.length > 0)
    throw new DrError('E_UNREACHABLE', {
      message:
        `${names.join(', ')} did not report which records their logs hold. ` +
        'No register was written; the nodes are waiting, and their logs are unchanged.',
      hint:
        'Check the output of the node. ' +
        `If its volume copy cannot be used, plan again with \`--lost ${shellText(names.slice(0, 1))}\`.`,
    });
  const lacking = lackingText(logs);
  if (lacking.length === 0) return logs;
  throw new DrError('E_POSITIONS_LOST', {
    message:
      `The copies lack records from before the restore point: ${lacking.join('; ')}. ` +
      'No register was written; the nodes are waiting, and their logs are unchanged.',
    hint:
      'A copy taken before the restore point lacks the records written in between. ' +
      'Use copies taken after it, or choose an earlier point from `vlog-dr restore-point list`.',
  });
}
