import { usageError } from '../../../cli/options.ts';
import { DrError, isPortError } from '../../../core/errors.ts';
import { standstill } from '../../../core/restate/atPoint.ts';
import type { NodeEvidence, OfflineMarker } from '../../../core/restate/evidence.ts';
import { sameAddress } from '../../../core/restate/setEvidence.ts';
import { type ClusterNode, serverIdOf } from '../../../core/restate/values.ts';
import type { NodeHands, NodePlace } from '../../../engines/restate/Cluster.ts';
import type { PartitionSnapshot } from '../../../engines/restate/format/partitionSnapshots.ts';
import { decodeSet } from '../../../engines/restate/look.ts';
import { isOfAnother, type RestateParts, storeKindOf } from '../../../engines/restate/observe.ts';
import { isThere } from '../../../engines/restate/partitionSnapshots.ts';
import type { FoundPoint } from '../../../engines/restorePoints.ts';
import type { Repository } from '../../../repository/Repository.ts';
import type { RestatePoint } from '../../../repository/snapshots/restorePoint.ts';
import { planRestore } from './apply.ts';
import { askForCopies, lackingText, registersOf } from './copies.ts';
import { type PlannedNode, type RestoreLook, trimmedIn } from './plan.ts';

/** The point, and what lies where its nodes were. Changes nothing, and starts nothing. */
export async function lookForRestore(
  { cluster, hands, name, fingerprint, backups }: RestateParts,
  { point, repository, partitionSnapshots }: FoundPoint,
  lost: readonly string[],
): Promise<RestoreLook> {
  if (
    point.cluster.name !== name ||
    BigInt(point.cluster.fingerprint) !== (fingerprint ?? BigInt(point.cluster.fingerprint))
  )
    throw new DrError('E_WRONG_CLUSTER', {
      message: `Restore point ${point.id} is of cluster ${point.cluster.name} (${point.cluster.fingerprint}); the configuration is of ${name} (${fingerprint ?? 'fingerprint unknown'}). Nothing was changed.`,
    });
  const { set, damaged } = decodeSet('backup', `restore point ${point.name ?? point.id}`, registersOf(point));
  if (set.nodes === undefined || set.chains === undefined || damaged.length > 0)
    throw new DrError('E_BAD_SNAPSHOT', {
      message: `Restore point ${point.id} cannot be used. ${damaged.join(' ')} Nothing was changed.`,
    });
  const known = set.nodes.nodes.flatMap(({ id, name }) => [name, serverIdOf(id)]);
  const [unknown] = lost.filter((name) => !known.includes(name));
  if (unknown !== undefined)
    throw usageError(`--lost ${unknown}: the cluster had no such node at the point.`);
  const looks = await cluster.look();
  const nodes = await Promise.all(
    set.nodes.nodes.map(async (node) => {
      const place = hands.places.find((one) => one.name === node.name);
      const address = place?.address ?? node.address.replace(/\/+$/, '');
      const isLost = lost.includes(node.name) || lost.includes(serverIdOf(node.id));
      const marker = isLost || place === undefined ? undefined : await markerOf(hands, place);
      return {
        node,
        address,
        hasPlace: place !== undefined,
        state: stateOf(looks, address),
        copy: marker !== undefined ? 'found' : isLost ? 'missing' : withoutMarker(hands, node),
        ...(marker !== undefined && { marker }),
      } as const;
    }),
  );
  const kind = storeKindOf(cluster.registers);
  return {
    point,
    repository,
    set,
    nodes,
    hands: hands.hands,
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
    throw new DrError('E_CONFIG', {
      message: `Restate kept snapshots of its partitions when point ${id} was made, and the configuration does not say where. Its partitions would begin with the newest ones, which are later than the point. Nothing was changed.`,
      hint: 'Add `partitionSnapshots: {url: s3://bucket/prefix}`, as `worker.snapshots.destination` in Restate’s own configuration.',
    });
  if (repository === undefined) return new Map();
  const left = known.map(async ({ partitionId, newest }) =>
    newest !== undefined && (await isThere(repository, partitionId, newest))
      ? [[partitionId, newest] as const]
      : [],
  );
  return new Map((await Promise.all(left)).flat());
}

function withoutMarker({ hands }: NodeHands, { roles }: ClusterNode): PlannedNode['copy'] {
  if (hands === 'operator') return 'told';
  return roles.includes('log-server') ? 'missing' : 'not needed';
}

async function markerOf(hands: NodeHands, { name, dataDir }: NodePlace): Promise<OfflineMarker | undefined> {
  if (dataDir === undefined) return undefined;
  try {
    const marker = await hands.marker(dataDir, name);
    return isOfAnother(marker, name, hands.places) ? undefined : marker;
  } catch (error) {
    if (error instanceof DrError && error.code === 'E_USAGE') return undefined;
    throw error;
  }
}

function stateOf(looks: readonly NodeEvidence[], address: string): PlannedNode['state'] {
  const answer = looks.find((look) => sameAddress(look.address, address))?.answer;
  if (answer?.kind !== 'answered') return 'silent';
  return answer.ident.node === undefined ? 'waits' : 'serves';
}

async function isEmpty(registers: RestateParts['cluster']['registers']): Promise<boolean> {
  try {
    return (await registers.readAll()).size === 0;
  } catch (error) {
    if (!isPortError(error)) throw error;
    return false;
  }
}

/** Whether the point could be restored from copies of the volumes that are taken now. */
export async function verifyRestatePoint(parts: RestateParts, found: FoundPoint): Promise<PointCheck> {
  const look = await lookForRestore(parts, found, []);
  const { point, set } = look;
  const ends = set.chains && standstill(set.chains);
  const isMoment = point.logs.every(({ logId, end }) => ends?.get(Number(logId)) === end);
  if (!isMoment) return { problems: ['Its chains do not show a moment at which all logs stood still.'] };
  const trimmed = trimmedIn(look);
  if (trimmed.length > 0) return { problems: trimmed };
  const { nodes, logs } = planRestore(look, { plannedAt: 0, acceptLoss: new Set() });
  const logServers = look.nodes.filter(
    ({ node }) => node.roles.includes('log-server') && node.storageState !== 'disabled',
  );
  const copies = nodes.filter(
    ({ address, state }) => state === 'serves' && logServers.some((one) => one.address === address),
  );
  if (copies.length === 0)
    return {
      problems: [],
      unchecked: `No node serves, so no log was read. \`vlog-dr restore --to ${point.id} --apply\` checks the copies of the volumes before it writes anything.`,
    };
  const held = await askForCopies(parts.cluster, { point, copies, logs });
  const lacking = lackingText(held.logs);
  if (lacking.length === 0) return { problems: [] };
  const silent = logServers.filter(
    ({ address, state }) => state !== 'serves' || held.silent.includes(address),
  );
  if (silent.length > 0)
    return {
      problems: [],
      unchecked: `The nodes that answer lack records (${lacking.join('; ')}), and ${silent.map(({ node }) => node.name).join(', ')} could not be asked.`,
    };
  return {
    problems: [
      `The nodes that answer do not hold all records up to it any more: ${lacking.join('; ')}. Only copies that were taken earlier can bring it back.`,
    ],
  };
}

interface PointCheck {
  readonly problems: readonly string[];
  /** Why it is unknown whether the point could be restored. */
  readonly unchecked?: string;
}
