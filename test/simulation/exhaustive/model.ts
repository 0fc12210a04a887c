import type { Durability, Location } from '../../../src/core/durability.ts';
import {
  clusterId,
  incarnation,
  type LogletId,
  logId,
  logletId,
  type ServerId,
  type StoreId,
  serverId,
  storeId,
} from '../../../src/core/ids.ts';
import {
  type Chain,
  extendChain,
  lastSegment,
  type Segment,
  trimChain,
} from '../../../src/core/native/chain.ts';
import { type Descriptor, successorDescriptor, toSegment } from '../../../src/core/native/descriptor.ts';
import { FIRST_GENERATION } from '../../../src/core/native/generation.ts';
import { type LogletState, type LogTrim, toCloseRecord } from '../../../src/core/native/logletState.ts';
import { isDisposable, judgeStores, type StoreReport } from '../../../src/core/native/siblingCheck.ts';
import { endAfterLoss, inferTail, tailAcceptingLoss, tailAnswer } from '../../../src/core/native/tail.ts';
import { containsCommitQuorum, quorumSystem } from '../../../src/core/quorum.ts';
import { firstChain } from '../../../src/log/client/createLog.ts';
import type { Truth } from '../oracle/provenLoss.ts';

/**
 * The state of a small cluster as immutable data, and the protocol's operations as atomic steps on it. The
 * model only moves records between disks. The tails, the checked stores, the descriptors and the chains come
 * from `src/core`.
 */
export const CLUSTER = clusterId('c1');
export const LOG = logId('log');

export interface Disk {
  readonly serverId: ServerId;
  readonly storeId: StoreId;
  readonly location: Location;
  readonly loglets: readonly LogletState[];
  readonly trim?: LogTrim;
}

export interface State {
  readonly disks: readonly Disk[];
  /** The servers that the configuration lacks. No client reaches them. */
  readonly absent: Servers;
  readonly chain: Chain;
  /** The earlier values of the register, any of which can be restored. */
  readonly earlier: readonly Chain[];
  readonly descriptors: readonly Descriptor[];
  readonly truth: Truth;
}

/** A set of servers, with one bit for each. */
export type Servers = number;
export const has = (servers: Servers, at: number): boolean => (servers & (1 << at)) !== 0;

export interface Placement {
  readonly nodeset: Servers;
  readonly durability: Durability;
  /** The smallest nodeset that the loglet allows for its successor. */
  readonly minNodesetSize: number;
  readonly minZones: number;
}

export const ZONES = ['eu/a', 'eu/b'] as const;

/** The servers in `elsewhere` are in the second zone. */
export function createLog(
  servers: number,
  placement: Placement,
  { elsewhere, absent }: { readonly elsewhere: Servers; readonly absent: Servers },
): State {
  const disks = Array.from({ length: servers }, (_, at) => {
    const id = serverId(`s${at + 1}`);
    return {
      serverId: id,
      storeId: storeId(`${id}-disk`),
      location: ZONES[has(elsewhere, at) ? 1 : 0],
      loglets: [],
    };
  });
  const descriptor: Descriptor = {
    ...describe(
      disks,
      placement,
      'A',
      disks.filter((_, at) => !has(absent, at)),
    ),
    clusterId: CLUSTER,
    logId: LOG,
    index: 0,
    start: 0n,
    chainVersion: 1,
    generation: FIRST_GENERATION,
    lineage: [],
    chainDigest: '',
    retired: [],
  };
  const none = new Set<never>();
  const truth: Truth = {
    loglets: [],
    entries: [],
    trimmedAway: none,
    endedByConsent: none,
    retired: none,
    isRepositoryRolledBack: false,
  };
  const chain = firstChain(descriptor);
  return activate(
    install({ disks, absent, chain, earlier: [], descriptors: [], truth }, chain, descriptor),
    absent,
  );
}

/**
 * Seals the last loglet on the servers that are up, and installs a successor. Without a seal quorum, the
 * operator accepts the loss. Returns `undefined` if a client would refuse.
 */
export function reconfigure(state: State, down: Servers, placement: Placement): State | undefined {
  const last = lastSegment(state.chain);
  const copies = copiesOf(state, last, down);
  if (copies.some(({ copy }) => copy.close !== undefined)) return undefined;
  const open = new Set(copies.flatMap(({ serverId, copy }) => (copy.sealed ? [] : serverId)));
  const isOpen = containsCommitQuorum(quorumSystem(last.durability, last.nodeset), open);
  const inherited = isOpen ? (copies[0]?.copy.descriptor.stores ?? []) : [];
  const asked = listReports(state, down).filter(
    (one) => !inherited.some((known) => known.storeId === one.storeId),
  );
  const { stores, successor } = judgeStores(state.chain, inherited, asked);
  const answers = copies.map(({ serverId, copy }) => tailAnswer(serverId, seal(copy)));
  const inferred = inferTail(last, answers);
  if (successor !== undefined || (inferred.kind === 'tail' && inferred.contradiction)) return undefined;
  const tail =
    inferred.kind === 'tail'
      ? inferred.tail
      : endAfterLoss(tailAcceptingLoss(last, answers), state.chain.trimPoint);
  const ended = change(
    inferred.kind === 'tail' ? state : acceptLoss(state, tail),
    last.logletId,
    down,
    (copy) => ({
      ...seal(copy),
      localTail: copy.localTail < tail ? tail : copy.localTail,
    }),
  );
  const name = String.fromCharCode(65 + state.descriptors.length);
  const descriptor = successorDescriptor(ended.chain, tail, describe(state.disks, placement, name, stores));
  const chain = extendChain(ended.chain, toSegment(descriptor), descriptor);
  return install({ ...ended, earlier: [...state.earlier, state.chain] }, chain, descriptor);
}

/** Activates the last loglet, writes the close records that are due, and appends one entry. */
export function activate(state: State, down: Servers): State {
  const { segments, version } = state.chain;
  let next = change(state, lastSegment(state.chain).logletId, 0, (copy) => ({
    ...copy,
    activatedAt: version,
  }));
  for (const [at, segment] of segments.entries()) {
    const successor = state.descriptors.find((one) => one.logletId === segments[at + 1]?.logletId);
    if (successor === undefined) continue;
    const close = toCloseRecord(segment, successor);
    next = change(next, segment.logletId, down, (copy) =>
      copy.close ? copy : { ...seal(copy), close, knownCommitted: close.end },
    );
  }
  return append(next, 0, 1n) ?? next;
}

/**
 * Stores entries on the members that are up. They are acknowledged only if those members are a commit quorum.
 */
export function append(state: State, down: Servers, count: bigint): State | undefined {
  const last = lastSegment(state.chain);
  const copies = copiesOf(state, last, down);
  const from = copies[0]?.copy.localTail;
  if (from === undefined || copies.some(({ copy }) => copy.sealed || copy.activatedAt === undefined))
    return undefined;
  const holders = new Set(copies.map(({ serverId }) => serverId));
  const isAcknowledged = containsCommitQuorum(quorumSystem(last.durability, last.nodeset), holders);
  const localTail = from + count;
  const next = change(state, last.logletId, down, (copy) => ({
    ...copy,
    localTail,
    knownCommitted: isAcknowledged ? localTail : copy.knownCommitted,
  }));
  if (!isAcknowledged) return next;
  const entries = [...state.truth.entries, { logletId: last.logletId, position: localTail - 1n }];
  return { ...next, truth: { ...next.truth, entries } };
}

/** Trims the log to the start of its last loglet, and deletes the disposable loglets outside the chain. */
export function trim(state: State, down: Servers): State {
  const trimPoint = lastSegment(state.chain).start;
  const chain = trimChain(state.chain, trimPoint);
  const removed = state.chain.segments.filter((segment) => !chain.segments.includes(segment));
  const trimmedAway = new Set([...state.truth.trimmedAway, ...removed.map((segment) => segment.logletId)]);
  const reports = listReports({ ...state, chain }, down);
  const isDropped = ({ descriptor, sealed, activatedAt }: LogletState): boolean =>
    !chain.segments.some((segment) => segment.logletId === descriptor.logletId) &&
    (sealed || activatedAt === undefined) &&
    (removed.some((one) => one.logletId === descriptor.logletId) || isDisposable(descriptor, chain, reports));
  const disks = state.disks.map((disk, at): Disk => {
    if (has(down, at)) return disk;
    const loglets = disk.loglets.filter((copy) => !isDropped(copy));
    return { ...disk, loglets, trim: { logId: LOG, trimPoint, generation: FIRST_GENERATION } };
  });
  const entries = state.truth.entries.filter(({ logletId }) => !trimmedAway.has(logletId));
  return { ...state, disks, chain, truth: { ...state.truth, entries, trimmedAway } };
}

export function replaceDisks(state: State, servers: Servers): State {
  const disks = state.disks.map((disk, at) =>
    has(servers, at)
      ? {
          serverId: disk.serverId,
          storeId: storeId(`${disk.storeId}+`),
          location: disk.location,
          loglets: [],
        }
      : disk,
  );
  return { ...state, disks };
}

function acceptLoss(state: State, from: bigint): State {
  const { chain, truth } = state;
  const last = { ...lastSegment(chain), loss: { from, fencedOutside: [], reason: 'accepted' } };
  return {
    ...state,
    chain: { ...chain, version: chain.version + 1, segments: [...chain.segments.slice(0, -1), last] },
    truth: {
      ...truth,
      entries: truth.entries.filter((entry) => entry.logletId !== last.logletId || entry.position < from),
      endedByConsent: new Set([...truth.endedByConsent, last.logletId]),
    },
  };
}

function install(state: State, chain: Chain, descriptor: Descriptor): State {
  const { logletId, index, start, nodeset, lineage, stores, nextRules } = descriptor;
  const predecessor = lineage[0]?.logletId;
  const copy: LogletState = {
    descriptor,
    // Any text that identifies the descriptor will do, and this one is much cheaper than a hash.
    descriptorDigest: [
      `${logletId} ${start} ${descriptor.chainVersion} ${nextRules[0]?.minNodesetSize}`,
      `${nextRules[0]?.minZones} ${[descriptor, ...lineage].map((one) => one.nodeset.map((store) => store.location))}`,
      ...[nodeset, stores].map((list) => list.map((store) => store.storeId)),
      ...lineage.map((one) => `${one.logletId} ${one.start} ${one.nodeset.map((store) => store.storeId)}`),
    ].join('/'),
    firstHeld: start,
    localTail: start,
    knownCommitted: start,
    sealed: false,
  };
  const disks = state.disks.map((disk) =>
    nodeset.some((member) => member.storeId === disk.storeId)
      ? { ...disk, loglets: [...disk.loglets, copy] }
      : disk,
  );
  const loglets = [...state.truth.loglets, { logletId, index, nodeset, predecessor }];
  const descriptors = [...state.descriptors, descriptor];
  return { ...state, disks, chain, descriptors, truth: { ...state.truth, loglets } };
}

function describe(disks: readonly Disk[], placement: Placement, name: string, stores: Descriptor['stores']) {
  const { durability, minNodesetSize, minZones } = placement;
  const nodeset = disks.flatMap(({ serverId, storeId, location }, at) =>
    has(placement.nodeset, at) ? { serverId, storeId, location } : [],
  );
  return {
    logletId: logletId(name),
    kind: 'native' as const,
    nodeset,
    durability,
    nextRules: [{ durability, minNodesetSize, minZones }],
    snapshots: { mode: 'off' as const },
    sequencer: { serverId: nodeset[0]?.serverId ?? serverId('s1'), incarnation: incarnation('run') },
    stores: stores.map(({ serverId, storeId }) => ({ serverId, storeId })),
    createdAt: 0,
  };
}

function copiesOf({ disks }: State, { logletId }: Segment, down: Servers) {
  return disks.flatMap(({ serverId, loglets }, at) => {
    const copy = has(down, at)
      ? undefined
      : loglets.find(({ descriptor }) => descriptor.logletId === logletId);
    return copy === undefined ? [] : [{ serverId, copy }];
  });
}

function listReports({ disks, chain }: State, down: Servers): StoreReport[] {
  const isOutsider = ({ descriptor }: LogletState) =>
    !chain.segments.some((segment) => segment.logletId === descriptor.logletId);
  return disks.flatMap(({ serverId, storeId, loglets, trim }, at) =>
    has(down, at) ? [] : { serverId, storeId, trim, outsiders: loglets.filter(isOutsider), isDamaged: false },
  );
}

function change(state: State, id: LogletId, down: Servers, to: (copy: LogletState) => LogletState): State {
  const isTarget = ({ descriptor }: LogletState) => descriptor.logletId === id;
  const disks = state.disks.map((disk, at) =>
    has(down, at) || !disk.loglets.some(isTarget)
      ? disk
      : { ...disk, loglets: disk.loglets.map((copy) => (isTarget(copy) ? to(copy) : copy)) },
  );
  return { ...state, disks };
}

function seal(copy: LogletState): LogletState {
  return copy.sealed ? copy : { ...copy, sealed: true, tailAtSeal: copy.localTail };
}
