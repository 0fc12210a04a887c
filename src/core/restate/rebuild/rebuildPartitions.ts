import { largest, omitUndefined } from '../../compare.ts';
import type { NodeIncarnation, PartitionStatus } from '../evidence.ts';
import { HOLD_REASON } from '../nodes/inspection.ts';
import {
  epochAbove,
  FIRST_GUESS,
  guessedVersion,
  newestCopy,
  newestTable,
  versionAbove,
  withholdsPartitions,
} from '../sets.ts';
import {
  type ClusterNode,
  EPOCH_PREFIX,
  PARTITIONS,
  type PartitionEpoch,
  type PartitionTable,
  type Replication,
} from '../values.ts';
import { countPartitions, equalRanges } from './provisioning.ts';
import type { RebuiltLog } from './rebuiltLog.ts';
import { asCopy, asEpoch, asMade, isLive, type RebuiltRegister, type SetEvidence } from './setEvidence.ts';

/** Uses the newest partition table or, if there is none, the equal key ranges that Restate provisions. */
export function rebuildTable(
  evidence: SetEvidence,
  logs: readonly RebuiltLog[],
): { readonly table: PartitionTable; readonly register: RebuiltRegister } {
  const copy = newestTable(evidence.sets);
  const known = copy?.set.table;
  if (copy !== undefined && known !== undefined) {
    // A placeholder may have the same version as the table that it stands for.
    const isWithheld = evidence.sets.some(({ table }) => withholdsPartitions(table));
    if (!isWithheld && isLive(evidence, PARTITIONS, copy))
      return { table: known, register: asCopy(PARTITIONS, copy) };
    const content = { kind: 'table' as const, base: copy.value, table: known };
    return { table: known, register: asMade(evidence, { key: PARTITIONS, content, from: copy.set.name }) };
  }
  const { replication } = evidence.stated;
  const partitions = equalRanges(evidence.stated.partitions ?? countPartitions(evidence, logs));
  const table = { version: 0, partitions, ...(replication !== undefined && { replication }) };
  const from = partitions.length === logs.length ? 'one partition for each log' : 'equal key ranges';
  return {
    table,
    register: asMade(evidence, { key: PARTITIONS, content: { kind: 'table', table }, from }),
  };
}

interface RebuiltParts {
  readonly nodes: readonly ClusterNode[];
  readonly table: PartitionTable;
  readonly logs: readonly RebuiltLog[];
}

/** The epochs of all partitions; see `rebuildEpoch`. */
export function rebuildEpochs(
  evidence: SetEvidence,
  { nodes, table, logs }: RebuiltParts,
): { readonly epochs: readonly RebuiltEpoch[]; readonly registers: readonly RebuiltRegister[] } {
  const keys = evidence.sets.flatMap(({ source, registers }) =>
    source === 'store' ? [...registers.keys()] : [],
  );
  const isBegunAnew = keys.length > 0 && keys.every((key) => key.startsWith(EPOCH_PREFIX));
  const epochs = table.partitions.map(({ id }) =>
    rebuildEpoch({ ...epochEvidence(evidence, { partitionId: id, nodes, table, logs }), isBegunAnew }),
  );
  return { epochs, registers: epochs.map((epoch) => registerOf(evidence, epoch)) };
}

/**
 * Whether the nodes know a partition's current leader. They learn of an election only if the register's
 * version is above every version in the log. Otherwise calls go to a former leader or to the first live node
 * of the replica set, and succeed only by chance.
 */
export function isLeaderKnown(
  partitionId: number,
  { partitions = [], replicas = [] }: Pick<SetEvidence, 'partitions' | 'replicas'>,
): boolean {
  const { leader, leaderEpoch: heard = 0n } = partitions.find((one) => one.partitionId === partitionId) ?? {};
  const leading = replicas.filter((one) => one.partitionId === partitionId && one.leads);
  return leading.some(
    ({ node, leaderEpoch = 0n }) =>
      node.id === leader?.id && node.generation === leader.generation && leaderEpoch <= heard,
  );
}

function epochEvidence(
  { sets, partitions = [], replicas = [], answers, unverified, observed, stated }: SetEvidence,
  { partitionId, nodes, table, logs }: RebuiltParts & { partitionId: number },
): EpochEvidence {
  const key = `${EPOCH_PREFIX}${partitionId}`;
  const epochIn = (source: 'store' | 'backup') =>
    newestIn(source, key, sets)?.set.epochs.find((epoch) => epoch.partitionId === partitionId);
  const stored = epochIn('store');
  const backup = epochIn('backup');
  const seen = partitions.find((one) => one.partitionId === partitionId);
  const own = replicas.filter((one) => one.partitionId === partitionId);
  // Trust the replica that reports itself as leader, because the other nodes' view may be stale.
  const leading = own.find(({ leads }) => leads);
  const look = seen && leading ? { ...seen, leader: leading.node } : seen;
  const held = observed.flatMap(({ marker, givenId }) => {
    const id = marker?.nodeId ?? givenId;
    return id !== undefined && marker?.partitions?.includes(partitionId) === true ? [id] : [];
  });
  const applied = own.flatMap(({ leaderEpoch }) => leaderEpoch ?? []);
  // A log that accepts no records also makes calls hang. The epoch is not the cause in that case.
  const takesRecords = logs.find(({ logId }) => logId === partitionId)?.last === 'active';
  // Nor is the epoch the cause if no replica has caught up with the log, because none could lead.
  const couldLead = own.length === 0 || own.some(({ replay }) => replay === 'active');
  // One observation cannot distinguish an unknown leader from an election in progress. A verification that
  // timed out can.
  const isUnheard =
    unverified?.includes(partitionId) === true &&
    leading !== undefined &&
    !isLeaderKnown(partitionId, { partitions, replicas });
  return {
    partitionId,
    nodes,
    isPassedOver: isUnheard || (takesRecords && couldLead && answers?.get(partitionId)?.wasCalled === true),
    guessed: guessedVersion(stated.plannedAt),
    applied: applied.reduce(largest, 0n),
    ...omitUndefined({ stored, backup, observed: look, replication: table.replication }),
    ...(held.length > 0 && { holders: held }),
  };
}

function newestIn(source: 'store' | 'backup', key: string, sets: SetEvidence['sets']) {
  const own = sets.filter((set) => set.source === source);
  return newestCopy(key, own);
}

const FROM: Readonly<Record<Exclude<RebuiltEpoch['from'], 'kept'>, string>> = {
  live: 'the running nodes',
  raised: 'the partition stores, with a higher epoch',
  backup: 'an earlier copy, with a higher epoch',
  held: 'the nodes’ directories, with a high epoch',
  guessed: 'a guess, with a high epoch',
};

function registerOf(evidence: SetEvidence, { epoch, from }: RebuiltEpoch): RebuiltRegister {
  if (from !== 'kept') return asEpoch(evidence, epoch, FROM[from]);
  const key = `${EPOCH_PREFIX}${epoch.partitionId}`;
  const stored = newestIn('store', key, evidence.sets);
  if (stored === undefined) throw new Error(`${key} is kept and not there`);
  return asCopy(key, stored);
}

export interface EpochEvidence {
  readonly partitionId: number;
  /** The epoch that the store holds now. */
  readonly stored?: PartitionEpoch;
  /** True if the store was emptied and live nodes are writing epochs into it, counting from 1 again. */
  readonly isBegunAnew?: boolean;
  /** The partition's current status on the live nodes. */
  readonly observed?: PartitionStatus;
  /** The highest epoch whose records a partition store has applied. */
  readonly applied?: bigint;
  /**
   * True if the partition answers no call although its log accepts records. Either the leader's records are
   * skipped, or calls go to a former leader, because partitions keep the highest version of this register
   * that they have seen.
   */
  readonly isPassedOver?: boolean;
  readonly backup?: PartitionEpoch;
  readonly nodes: readonly ClusterNode[];
  /** Nodes that hold this partition's data, where that is known. */
  readonly holders?: readonly number[];
  readonly replication?: PartitionTable['replication'];
  /** The starting value for versions and epochs whose last value is unknown; see `guessedVersion`. */
  readonly guessed: number;
}

export interface RebuiltEpoch {
  readonly epoch: PartitionEpoch;
  /**
   * The source of the epoch. The last three give a deliberately high epoch.
   *
   *   - `kept`: the store's value, unchanged.
   *   - `live`: the current state of the live nodes.
   *   - `raised`: the same, but raised, because partition stores know a later leader and skip the current
   *     one.
   *   - `backup`: the last known value.
   *   - `held`: a guess, for the nodes that hold the partition's data.
   *   - `guessed`: a guess without any evidence.
   */
  readonly from: 'kept' | 'live' | 'raised' | 'backup' | 'held' | 'guessed';
  /** A leader that keeps using its old epoch until it is restarted. */
  readonly passedOver?: NodeIncarnation;
}

/**
 * Rebuilds the register of a partition's leadership, which no node caches.
 *
 * The register must exist. Without it, the next leader change starts at epoch 1, and nodes that remember a
 * later epoch stop one after another, including those of the metadata quorum.
 *
 * Its epoch must be above every epoch that a partition store has applied. Stores skip the records of an
 * earlier leader, so calls would hang although the partition has a leader.
 */
export function rebuildEpoch(evidence: EpochEvidence): RebuiltEpoch {
  const { observed, backup, applied = 0n, isBegunAnew = false, guessed } = evidence;
  // In an emptied store, trust only values that a recovery wrote. The nodes count from 1 again, and so reuse
  // numbers that the log already contains.
  const isOfNodes = isBegunAnew && (evidence.stored?.currentVersion ?? 0) < FIRST_GUESS;
  const stored = isOfNodes ? undefined : evidence.stored;
  const shown = largest(observed?.leaderEpoch ?? 0n, applied);
  const isHeld = stored?.freeze === HOLD_REASON;
  if (stored !== undefined && stored.epoch >= shown && evidence.isPassedOver !== true && !isHeld)
    return { epoch: stored, from: 'kept' };
  const known = stored ?? backup;
  // Nodes report the replica set's version but not the register's. Give both the same version, so that the
  // next recovery can learn the register's version from the nodes.
  const seen = Math.max(stored?.version ?? 0, backup?.version ?? 0, observed?.currentVersion ?? 0);
  const version = versionAbove(seen, guessed);
  if (observed !== undefined) {
    const { leader } = observed;
    const isRaised = evidence.isPassedOver === true || applied > observed.leaderEpoch;
    // A node that has just started lists the partition without replicas. If that set were written while the
    // placement is frozen, no node would ever run the partition.
    const { replicaSet } =
      observed.currentReplicaSet.length > 0
        ? { replicaSet: observed.currentReplicaSet }
        : (known ?? guess(evidence, version));
    return {
      from: isRaised ? 'raised' : 'live',
      ...(evidence.isPassedOver === true && leader !== undefined && { passedOver: leader }),
      epoch: {
        version,
        partitionId: evidence.partitionId,
        // Nodes keep holding elections while this is written, and the higher epoch wins.
        epoch: isRaised || isOfNodes ? highEpoch(evidence) : observed.leaderEpoch,
        ...(leader !== undefined && !isRaised && { leader }),
        replicaSet,
        // Use a new version, because the log may record replica moves that this node missed. Nodes stop if
        // one version names two replica sets.
        currentVersion: version,
        replication: known?.replication ?? replicationFor(evidence, replicaSet.length),
      },
    };
  }
  if (known !== undefined) {
    const { leader: _, ...rest } = known;
    return {
      from: 'backup',
      epoch: { ...rest, version, epoch: highEpoch(evidence), currentVersion: version },
    };
  }
  return { from: evidence.holders === undefined ? 'guessed' : 'held', epoch: guess(evidence, version) };
}

function guess(evidence: EpochEvidence, version: number): PartitionEpoch {
  const workers = evidence.nodes.filter(({ roles }) => roles.includes('worker')).map(({ id }) => id);
  const replicaSet = evidence.holders ?? workers;
  return {
    version,
    partitionId: evidence.partitionId,
    epoch: highEpoch(evidence),
    replicaSet,
    currentVersion: version,
    replication: replicationFor(evidence, replicaSet.length),
  };
}

function replicationFor({ replication }: EpochEvidence, copies: number): Replication {
  return replication ?? { node: Math.max(1, copies) };
}

/** Returns an epoch above every observed one, and above the one that an earlier recovery started with. */
function highEpoch({ stored, backup, observed, applied, guessed }: EpochEvidence): bigint {
  const shown = [stored?.epoch, backup?.epoch, observed?.leaderEpoch, applied].map((epoch) => epoch ?? 0n);
  return epochAbove(shown, guessed);
}
