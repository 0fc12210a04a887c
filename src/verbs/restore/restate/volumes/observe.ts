import { ignoreDrError, ignorePortError, refusal, usageError } from '../../../../core/errors.ts';
import { standstill } from '../../../../core/restate/atPoint.ts';
import type { NodeEvidence, OfflineMarker } from '../../../../core/restate/evidence.ts';
import { sameAddress } from '../../../../core/restate/setEvidence.ts';
import { type ClusterNode, toServerId } from '../../../../core/restate/values.ts';
import { askForCopies, lackingText } from '../../../../engines/restate/backup/pointCopies.ts';
import type { NodeControl, NodeLocation } from '../../../../engines/restate/cluster.ts';
import type { RestateContext } from '../../../../engines/restate/context.ts';
import { decodeSet } from '../../../../engines/restate/format/decode.ts';
import type { PartitionSnapshot } from '../../../../engines/restate/format/partitionSnapshots.ts';
import { detectStoreKind, isOfAnother } from '../../../../engines/restate/observe/observe.ts';
import { isThere } from '../../../../engines/restate/observe/partitionSnapshots.ts';
import type { FoundPoint } from '../../../../engines/restorePoints.ts';
import type { Repository } from '../../../../repository/repository.ts';
import { decodeRegisters } from '../../../../repository/restate/registerSet.ts';
import type { RestatePoint } from '../../../../repository/restorePoint.ts';
import { planRestore } from './apply.ts';
import { type PlannedNode, type RestoreState, trimmedIn } from './plan.ts';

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
    throw usageError(`--lost ${unknown}: the cluster had no such node at the restore point.`);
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
        copy: marker !== undefined ? 'found' : isLost ? 'missing' : withoutMarker(processControl, node),
        ...(marker !== undefined && { marker }),
      } as const;
    }),
  );
  const kind = detectStoreKind(cluster.registers);
  return {
    point,
    repository,
    set,
    nodes,
    controlledBy: processControl.controlledBy,
    isSigned: backups?.repository.signed !== undefined,
    snapshots: await snapshotsLeft(point, partitionSnapshots),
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

function withoutMarker({ controlledBy }: NodeControl, { roles }: ClusterNode): PlannedNode['copy'] {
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

function stateOf(observed: readonly NodeEvidence[], address: string): PlannedNode['state'] {
  const answer = observed.find((observed) => sameAddress(observed.address, address))?.answer;
  if (answer?.kind !== 'answered') return 'silent';
  return answer.ident.node === undefined ? 'waits' : 'serves';
}

async function isEmpty(registers: RestateContext['cluster']['registers']): Promise<boolean> {
  return (await ignorePortError(() => registers.readAll()))?.size === 0;
}

/** Whether the point could be restored from copies of the volumes that are taken now. */
export async function verifyRestatePoint(deps: RestateContext, found: FoundPoint): Promise<PointCheck> {
  const observed = await observeForRestore(deps, found, []);
  const { point, set } = observed;
  const ends = set.chains && standstill(set.chains);
  const isMoment = point.logs.every(({ logId, end }) => ends?.get(Number(logId)) === end);
  if (!isMoment) return { problems: ['Its chains do not show a moment at which all logs were paused.'] };
  const trimmed = trimmedIn(observed);
  if (trimmed.length > 0) return { problems: trimmed };
  const { nodes, logs } = planRestore(observed, { plannedAt: 0, acceptLoss: new Set() });
  const logServers = observed.nodes.filter(
    ({ node }) => node.roles.includes('log-server') && node.storageState !== 'disabled',
  );
  const copies = nodes.filter(
    ({ address, state }) => state === 'serves' && logServers.some((one) => one.address === address),
  );
  if (copies.length === 0)
    return {
      problems: [],
      unchecked:
        `No node is serving, so no log was read. \`vlog-dr restore --to ${point.id} --apply\` ` +
        'checks the copies of the volumes before it writes anything.',
    };
  const held = await askForCopies(deps.cluster, { point, copies, logs });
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
