import { grouped, largest } from '../../compare.ts';
import type { ScatteredCopy } from '../evidence.ts';
import { copiesIn } from '../logs/endLog.ts';
import { splitLogletId } from '../logs/loglets.ts';
import { withoutHold } from '../nodes/inspection.ts';
import { FIRST_GUESS, type FoundRegister, type FoundSet, newestCopy, withholdsPartitions } from '../sets.ts';
import {
  CHAINS,
  contradiction,
  lastReplicated,
  NODES,
  PARTITIONS,
  type Problem,
  type Segment,
} from '../values.ts';
import { type SetEvidence, sameAddress } from './setEvidence.ts';

/**
 * A running node accepts any later version of a register that it finds in its store, even one that another cluster has
 * written there. Once that store has been emptied, only a backup or the logs can show that the node's copy is not its cluster's.
 */

export interface Unconfirmed {
  /** It comes from a node's cache, or from a store that names no cluster. */
  readonly cached: FoundRegister;
  /** The newest copy that is known to be this cluster's. */
  readonly own: FoundRegister | undefined;
}

/** Only the nodes configuration names a cluster, so the other registers of a store that lacks it may be anyone's. */
function isOwn({ source, registers }: FoundSet): boolean {
  return source === 'backup' || (source === 'store' && registers.has(NODES));
}

/** Returns the newest copy of a register, unless it is known to be this cluster's. */
export function findUnconfirmed(key: string, sets: readonly FoundSet[]): Unconfirmed | undefined {
  const cached = newestCopy(
    key,
    sets.filter((set) => !isOwn(set)),
  );
  const own = newestCopy(key, sets.filter(isOwn));
  return cached && cached.value.version > (own?.value.version ?? 0) ? { cached, own } : undefined;
}

type RunningEvidence = Pick<SetEvidence, 'sets' | 'stored' | 'replicas' | 'sequencers'>;

export function findForeignLogs(evidence: RunningEvidence): Problem[] {
  const { sets } = evidence;
  const difference = comparePartitions(sets) ?? compareChains(sets) ?? compareWithLoglets(evidence);
  if (difference === undefined) return [];
  if (sets.some((set) => set.source === 'store' && !isOwn(set) && set.registers.has(CHAINS)))
    return [
      contradiction(
        `${difference} Another cluster has probably left its metadata in the store. Stop the nodes, and empty the store ` +
          'completely. Then start the nodes, and rebuild from the log-servers and the backups.',
      ),
    ];
  return [
    contradiction(
      `${difference} The nodes have probably read the metadata of another cluster that used their store. ` +
        'Stop all of them, so that they forget it. Then start them, and rebuild from the log-servers and the backups.',
    ),
  ];
}

/** A cluster keeps its number of partitions. */
function comparePartitions(sets: readonly FoundSet[]): string | undefined {
  const pair = findUnconfirmed(PARTITIONS, sets);
  const [cached, own] = [pair?.cached.set, pair?.own?.set];
  if (!cached || !own || withholdsPartitions(cached.table) || withholdsPartitions(own.table))
    return undefined;
  const [now, before] = [cached, own].map(({ table }) => table?.partitions.length);
  if (now === before) return undefined;
  return `There are ${now} partitions in ${cached.name}, but ${before} in ${own.name}.`;
}

/** The index of a log's last segment never falls. The bases show nothing, because a restore changes them after its first backup. */
function compareChains(sets: readonly FoundSet[]): string | undefined {
  const pair = findUnconfirmed(CHAINS, sets);
  const [cached, own] = [pair?.cached.set, pair?.own?.set];
  if (!cached || !own) return undefined;
  for (const [logId, earlier] of own.chains?.logs ?? []) {
    const segments = cached.chains?.logs.get(logId) ?? [];
    const [now, before] = [segments.at(-1), withoutHold(earlier).at(-1)];
    if (now === undefined || before === undefined) continue;
    if (now.index < before.index)
      return `Log ${logId} ends with segment ${now.index} in ${cached.name}, but had reached segment ${before.index} in ${own.name}.`;
  }
  return undefined;
}

/**
 * Restate seals a loglet before the chain leaves it, and ends it at a record that it has. A partition applies only records
 * that its log has.
 */
function compareWithLoglets({
  sets,
  stored,
  replicas = [],
  sequencers = [],
}: RunningEvidence): string | undefined {
  const pair = findUnconfirmed(CHAINS, sets);
  // A recovery can end a loglet without a seal. It also raises the version beyond those of any ordinary cluster.
  if (pair === undefined || pair.cached.value.version >= FIRST_GUESS) return undefined;
  const cached = pair.cached.set;
  const asked = [...stored.values()].flat();
  const askedIds = new Set(asked.map(({ logletId }) => logletId));
  // The log-servers are not asked for loglets that precede a chain, but they list those that they have in memory.
  const others = sequencers.flatMap(({ logletId, state }) =>
    state && !askedIds.has(logletId) ? state.copy : [],
  );
  const byLog = grouped([...asked, ...others], ({ logletId }) => splitLogletId(logletId).logId);
  const isEveryDiskSeen = newestCopy(NODES, sets)?.set.nodes?.nodes.every(
    ({ address, roles, storageState }) =>
      !roles.includes('log-server') ||
      storageState === 'disabled' ||
      [...stored.keys()].some((one) => sameAddress(one, address)),
  );
  for (const [logId, held] of cached.chains?.logs ?? []) {
    const segments = withoutHold(held);
    const last = segments.at(-1);
    const replication = lastReplicated(segments)?.replication;
    if (last === undefined || replication === undefined) continue;
    const loglets = [...grouped(byLog.get(logId) ?? [], ({ logletId }) => splitLogletId(logletId).index)];
    const confirmed = pair.own?.set.chains?.logs.get(logId)?.at(-1)?.index ?? 0;
    const [open] =
      loglets.find(
        ([index, copies]) =>
          confirmed <= index &&
          index < last.index &&
          !copies.some(({ sealed }) => sealed) &&
          copies.filter(({ localTail }) => localTail > 1n).length >= copiesIn(replication),
      ) ?? [];
    if (open !== undefined)
      return `Log ${logId} has left segment ${open} in ${cached.name}, but no log-server has sealed that segment.`;
    // A competing seal can cause this too, so it counts only where no running node vouches for the chain.
    const cut = cached.source === 'store' ? findCutShort(segments, loglets, confirmed) : undefined;
    if (cut !== undefined)
      return `Loglet ${cut} of log ${logId} has acknowledged records that its chain in ${cached.name} leaves out.`;
    const overlong = isEveryDiskSeen ? findOverlong(segments, new Map(loglets), confirmed) : undefined;
    if (overlong !== undefined)
      return `Segment ${overlong.index} of log ${logId} ends at ${overlong.end} in ${cached.name}, but every log-server has sealed it before that.`;
    const end = loglets
      .filter(([index]) => index >= last.index)
      .reduce(
        (sum, [, copies]) => sum + copies.map(({ localTail }) => localTail).reduce(largest) - 1n,
        last.base,
      );
    const partition = cached.table?.partitions.find((one) => one.logId === logId);
    const ahead = replicas.find(
      ({ partitionId, appliedLsn }) => partitionId === partition?.id && appliedLsn >= end,
    );
    if (isEveryDiskSeen && ahead && last.kind === 'replicated' && last.index > 0)
      return `Partition ${ahead.partitionId} has applied record ${ahead.appliedLsn}, but its log ends at ${end} according to ${cached.name}.`;
  }
  return undefined;
}

/** An older or a new disk lacks records too, but it also lacks the seal. */
function findOverlong(
  segments: readonly Segment[],
  copiesByIndex: ReadonlyMap<number, readonly ScatteredCopy[]>,
  firstIndex: number,
): { readonly index: number; readonly end: bigint } | undefined {
  for (const [at, segment] of segments.entries()) {
    const { index, base } = segment;
    const end = segments[at + 1]?.base;
    if (segment.kind !== 'replicated' || end === undefined || index < firstIndex) continue;
    const copies = copiesByIndex.get(index) ?? [];
    const sealed = copies.filter((copy) => copy.sealed);
    const isFinal = sealed.length > 0 && sealed.length >= Math.min(segment.nodeset.length, copies.length);
    if (isFinal && copies.every(({ localTail }) => base + localTail - 1n < end)) return { index, end };
  }
  return undefined;
}

/** Returns the index of a loglet that the chain ends before its known tail, or skips although it has records. */
function findCutShort(
  segments: readonly Segment[],
  loglets: readonly (readonly [index: number, copies: readonly ScatteredCopy[]])[],
  firstIndex: number,
): number | undefined {
  return loglets.find(([index, copies]) => {
    const next = segments.find((segment) => segment.index > index);
    const own = segments.find((segment) => segment.index === index);
    const isTrimmed = own === undefined && next === segments[0] && next?.base !== 1n;
    if (next === undefined || isTrimmed || index < firstIndex) return false;
    const length = own === undefined ? 0n : next.base - own.base;
    return copies.some(({ knownGlobalTail }) => knownGlobalTail - 1n > length);
  })?.[0];
}
