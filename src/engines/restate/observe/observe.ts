import { omitUndefined } from '../../../core/compare.ts';
import { attempt, DrError, isPortError } from '../../../core/errors.ts';
import type { AccessFailure } from '../../../core/evidence.ts';
import type { RegisterSet } from '../../../core/registerSet.ts';
import type {
  NodeEvidence,
  OfflineMarker,
  PartitionAnswer,
  StoreKind,
} from '../../../core/restate/evidence.ts';
import { judgeAppends } from '../../../core/restate/logs/workingCopies.ts';
import { identify, type ObservedNode } from '../../../core/restate/nodes/nodeTable.ts';
import { rebuildSet } from '../../../core/restate/rebuild/rebuildSet.ts';
import {
  type BackedUpEnd,
  type SetEvidence,
  sameAddress,
} from '../../../core/restate/rebuild/setEvidence.ts';
import { withholdsPartitions } from '../../../core/restate/sets.ts';
import { EPOCH_PREFIX, NODES, type NodesConfiguration, PARTITIONS } from '../../../core/restate/values.ts';
import type { MetaStoreHealth } from '../../../log/metaStore.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { classifyAccessFailure } from '../../../system/accessFailure.ts';
import type { EtcdRemains } from '../../metastore/restateRemains.ts';
import type { NodeControl, NodeLocation, RestateCluster } from '../cluster.ts';
import type { RestateContext } from '../context.ts';
import { decodedOrUndefined, decodePartitionTable, decodeSet } from '../format/decode.ts';
import { type EventSources, listEventSources, mayReceiveEvents, withEvents } from '../format/eventSources.ts';
import { type Handover, readHandover } from '../format/placeholders.ts';
import { detectStoreKind } from '../nodes/storeKind.ts';
import { observeLoss } from './measureLoss.ts';
import { observeBackups } from './observeBackups.ts';
import { observeEnds } from './observeEnds.ts';
import { logletsIn, logServersIn, observeLoglets } from './observeLogs.ts';
import { readOtherOwner } from './otherOwner.ts';
import { observeLogletsRoutinely } from './routineLoglets.ts';
import { findUnlistedSurvivors, listLaterNodes } from './unlistedSurvivors.ts';

/** Evidence that the operator supplies, in addition to what the cluster reports. */
export interface RestateExtra {
  readonly useRepository: boolean;
  /** The ids of backups to use in addition to the newest one. */
  readonly backups: readonly string[];
  /** Directories of dead nodes. */
  readonly dataDirs: readonly string[];
  /** Set by routine checks, which must not log in to the nodes' machines or create helper pods. */
  readonly skipsRemoteDirectories?: boolean;
  /** Set by routine checks, which ask the log-servers only for loglets that no query has reported. */
  readonly limitsLogletRequests?: boolean;
  /** Set by an assessment, which must not describe a cluster that is down by another one of the same name. */
  readonly distrustsName?: boolean;
  /** How far the repository shows the logs to have reached. */
  readonly backedUpEnds?: readonly BackedUpEnd[] | undefined;
  /** Set if the plan builds the registers of an inspection, which give up no records. */
  readonly isInspection?: boolean;
  /** The ids of the Kafka subscriptions that were running when this rebuild was planned. */
  readonly pausedByRun?: readonly string[];
  /**
   * `plannedAt` is the time of planning, in seconds. Values that no source remembers start at this number,
   * which puts them above those of every earlier recovery.
   */
  readonly stated: SetEvidence['stated'] & {
    readonly nodes: readonly { readonly name: string; readonly id: number }[];
  };
}

export interface RestateObservation {
  readonly evidence: SetEvidence;
  readonly nodes: readonly NodeEvidence[];
  readonly locations: readonly NodeLocation[];
  readonly controlledBy: NodeControl['controlledBy'];
  readonly store: {
    readonly kind: StoreKind;
    readonly state: 'serves' | 'empty' | 'lost';
    readonly detail?: string;
    /** Present if etcd refused this machine. */
    readonly accessFailure?: AccessFailure;
    /** Present if another cluster has taken the store. It then counts as lost, and its registers are left out. */
    readonly other?: { readonly owner: NodesConfiguration; readonly registers: RegisterSet };
    readonly registers: RegisterSet;
    readonly health: MetaStoreHealth;
  };
  /** Present if a rebuild has written placeholders, and has not finished. */
  readonly handover?: Handover | undefined;
  /** Present if logs are shortened, and their records were read. */
  readonly eventSources?: EventSources | undefined;
  /** False if a log-server has failed to return the records around an end that no register states. */
  readonly isEveryEndRead: boolean;
  /** Full sentences about evidence that was found but is not used. */
  readonly damaged: readonly string[];
  /** Whether the evidence includes backups whose author cannot be verified. */
  readonly usesUnsigned: boolean;
}

/** Collects everything that survives of a cluster, from all sources. Changes nothing. */
export async function observeRestate(
  deps: RestateContext,
  extra: RestateExtra,
  remains?: EtcdRemains,
): Promise<RestateObservation> {
  const { cluster, processControl } = deps;
  const { registers } = cluster;
  const [nodes, read] = await Promise.all([cluster.observe(), observeStore(cluster, remains)]);
  const owner = readOtherOwner(read.registers.get(NODES), nodes, deps, extra.distrustsName);
  const other = owner && { owner, registers: read.registers };
  const ownStore = other ? { ...read, state: 'lost' as const, registers: new Map(), other } : read;
  const store = remains?.chosen?.contents
    ? { ...ownStore, registers: remains.chosen.contents.registers }
    : ownStore;
  const isWithheld = withholdsPartitions(
    decodedOrUndefined(ownStore.registers.get(PARTITIONS), decodePartitionTable),
  );
  const [partitions, replicas, sequencers, { markers, unreadable }, signsOfLife] = await Promise.all([
    // Restate's query panics if there are no partitions.
    isWithheld ? [] : cluster.partitions(),
    cluster.replicas(),
    cluster.sequencers(),
    extra.skipsRemoteDirectories && processControl.through
      ? { markers: [], unreadable: [] }
      : observeMarkers(processControl, extra.dataDirs),
    cluster.signsOfLife(nodes),
    cluster.locateStore(),
  ]);
  if (cluster.registers !== registers) return await observeRestate(deps, extra, remains);
  const { locations, controlledBy } = processControl;
  const observed = describeNodes(nodes, locations, markers, extra.stated.nodes);
  const live = [...storesOf(ownStore, remains, nodes), ...cachesOf(nodes, observed)];
  const configured = { name: deps.name, ...omitUndefined({ fingerprint: deps.fingerprint }) };
  const marked = markers.map(({ place, marker }) => ({ place, marker }));
  const liveSets = live.map(({ set }) => set);
  const { identity } = identify({ configured, sets: liveSets, markers: marked });
  const backups = await observeBackups(deps, extra, identity?.fingerprint);
  const handover = readHandover(store.registers);
  const handedOver = handover ? [{ name: 'the unfinished rebuild', set: handover.registers }] : [];
  const copies = [...backups.found, ...handedOver].map(({ name, set }) => decodeSet('backup', name, set));
  const all = [...live, ...copies];
  const sets = all.map(({ set }) => set);
  const seen = { nodes, sets, fingerprint: identity?.fingerprint };
  const survivors = [...(await findUnlistedSurvivors(deps, seen)), ...(await listLaterNodes(deps, seen))];
  if (survivors.length > 0 && (await cluster.observe(survivors)).length > nodes.length)
    return await observeRestate(deps, extra, remains);
  const stored = extra.limitsLogletRequests
    ? await observeLogletsRoutinely(cluster, { nodes, sets, inMemory: sequencers ?? [] })
    : await observeLoglets(cluster, logServersIn(nodes), {
        known: logletsIn(sets),
        isWhole: extra.stated.lost !== undefined,
      });
  const defaultFeatures = sets.some((set) => set.nodes) ? undefined : await cluster.defaultFeatures();
  const unread: SetEvidence = {
    configured,
    sets,
    markers: marked,
    observed,
    stored,
    signsOfLife,
    ...omitUndefined({ partitions, replicas, sequencers, defaultFeatures, backedUpEnds: extra.backedUpEnds }),
    ...(handover && { seenTails: handover.seenTails }),
    stated: extra.stated,
  };
  const { evidence: found, failures: endFailures } = await observeEnds(cluster, unread);
  // If nodes are given up, every partition gets a new leader anyway.
  const isAsked = store.state === 'serves' && extra.stated.lost === undefined;
  const archive =
    deps.backups && identity && new RecordArchive(deps.backups.repository, identity.fingerprint);
  const sources = extra.stated.lost && listEventSources(found);
  const loss = await observeLoss(cluster, found, {
    archive,
    isInspection: extra.isInspection === true,
    looksForEvents: sources !== undefined && mayReceiveEvents(sources),
  });
  const { tails: archived = new Map(), problems: unarchived = [] } = loss?.archived ?? {};
  const evidence = {
    ...found,
    ...(isAsked && { answers: await observeAnswers(cluster, found) }),
    ...(loss !== undefined && { losses: loss.losses, archived }),
  };
  const failures = [...new Set([...endFailures, ...(loss?.failures ?? [])])];
  return {
    evidence,
    nodes,
    store,
    locations,
    controlledBy,
    handover,
    eventSources: sources && loss?.events && withEvents(sources, loss.events, extra.pausedByRun),
    isEveryEndRead: endFailures.length === 0,
    damaged: [
      ...unreadable,
      ...backups.problems,
      ...all.flatMap(({ damaged }) => damaged),
      ...failures.map((failure) => `Surviving records could not be read: ${failure}.`),
      ...unarchived,
    ],
    usesUnsigned: backups.found.length + archived.size > 0 && deps.backups?.repository.signed === undefined,
  };
}

/**
 * Calls each partition as a client would, which makes it write a record. A partition whose log accepts no
 * records is not called, because the call would only time out and reveal nothing new.
 */
async function observeAnswers(
  cluster: RestateCluster,
  found: SetEvidence,
): Promise<ReadonlyMap<number, PartitionAnswer>> {
  const { logs, nodes } = rebuildSet(found);
  const taking = new Set(
    logs.filter((log) => judgeAppends(log, nodes, found) !== 'no').map(({ logId }) => logId),
  );
  // A node may be a working leader even though the node that routes calls has not heard of it.
  const led = new Set((found.replicas ?? []).flatMap((one) => (one.leads ? [one.partitionId] : [])));
  const asked = (found.partitions ?? []).map(async ({ partitionId, leader }) => {
    const answer: PartitionAnswer =
      leader === undefined && !led.has(partitionId)
        ? { state: 'no', reason: 'noLeader', detail: 'it has no leader' }
        : taking.has(partitionId)
          ? await cluster.answers(partitionId)
          : { state: 'no', detail: 'its log does not accept records' };
    return [partitionId, answer] as const;
  });
  return new Map(await Promise.all(asked));
}

async function observeStore(
  { registers }: RestateCluster,
  remains: EtcdRemains | undefined,
): Promise<RestateObservation['store']> {
  const kind = detectStoreKind(registers);
  const health = await registers.health({ comparesMembers: true });
  const set = await attempt(() => remains?.readServed?.() ?? registers.readAll());
  if (isPortError(set)) {
    const accessFailure = kind === 'etcd' ? classifyAccessFailure(set) : undefined;
    return {
      kind,
      state: 'lost',
      detail: set.message,
      registers: new Map(),
      health,
      ...(accessFailure && { accessFailure }),
    };
  }
  // A built-in store without registers was never provisioned, so it does not exist.
  const empty = kind === 'builtin' ? 'lost' : 'empty';
  // Running nodes keep electing leaders, and so write epochs even into a store that was emptied.
  const isEmpty = [...set.keys()].every((key) => key.startsWith(EPOCH_PREFIX));
  return { kind, state: isEmpty ? empty : 'serves', registers: set, health };
}

/**
 * Returns the registers of the store and of its survivors. A survivor may be stale. It counts as the store
 * only if nodes still cache the newest registers; otherwise it counts as a backup, so the rebuilt versions
 * are raised above it.
 */
function storesOf(
  store: RestateObservation['store'],
  remains: EtcdRemains | undefined,
  nodes: readonly NodeEvidence[],
) {
  const remember = nodes.some(({ answer }) => answer.kind === 'answered' && answer.caches.size > 0);
  const survivors = (remains?.survivors ?? []).flatMap(({ name, contents }) =>
    contents === undefined
      ? []
      : [decodeSet(remember ? 'store' : 'backup', `what survived on ${name}`, contents.registers)],
  );
  return [decodeSet('store', 'the store', store.registers), ...survivors];
}

interface FoundMarker {
  readonly place: string;
  readonly marker: OfflineMarker;
  readonly nodeName?: string;
}

/**
 * Whether the marker belongs to another configured node. Hosts often use the same paths, so a remote node's
 * path may lead to the directory of this host's own node.
 */
export function isOfAnother(
  { nodeName }: OfflineMarker,
  name: string,
  locations: readonly Pick<NodeLocation, 'name'>[],
): boolean {
  return nodeName !== name && locations.some((other) => other.name === nodeName);
}

/**
 * Reads the markers of the nodes, running or not, whose directories are accessible. Reads plain files and
 * opens no database.
 */
async function observeMarkers(
  processControl: NodeControl,
  given: readonly string[],
): Promise<{ markers: FoundMarker[]; unreadable: string[] }> {
  const unreadable: string[] = [];
  const own = processControl.locations.flatMap(({ name, dataDir }) =>
    dataDir === undefined ? [] : [{ name, dataDir }],
  );
  const found = await Promise.all(
    own.map(async ({ name, dataDir }): Promise<FoundMarker[]> => {
      try {
        const marker = await processControl.marker(dataDir, name);
        return isOfAnother(marker, name, own) ? [] : [{ place: dataDir, marker, nodeName: name }];
      } catch (error) {
        // Without a driver, the node is on another host, and the configured path is a path on that host.
        if (error instanceof DrError && error.code === 'E_NODE_CONTROL') unreadable.push(error.message);
        return [];
      }
    }),
  );
  const named = await Promise.all(
    given.map(async (place) => ({ place, marker: await processControl.marker(place) })),
  );
  return { markers: [...found.flat(), ...named], unreadable: unreadable.sort() };
}

function describeNodes(
  nodes: readonly NodeEvidence[],
  locations: readonly NodeLocation[],
  markers: readonly FoundMarker[],
  stated: RestateExtra['stated']['nodes'],
): ObservedNode[] {
  const observed = nodes.map(({ address, answer }): ObservedNode => {
    const node = locations.find((one) => sameAddress(one.address, address));
    const marker = markers.find(
      ({ nodeName, marker: { nodeName: own } }) => (nodeName ?? own) === node?.name,
    );
    const given = stated.find(({ name }) => name === node?.name);
    const ident = answer.kind === 'answered' ? answer.ident : undefined;
    const known = { name: node?.name, ident, marker: marker?.marker, givenId: given?.id };
    return { address, ...omitUndefined(known) };
  });
  // Include the nodes without a known address, so that their ids are not given to other nodes.
  const unplaced = stated.filter(({ name }) => !locations.some((node) => node.name === name));
  return [
    ...observed,
    ...unplaced.map(({ name, id }) => ({ address: `http://${name}.invalid:5122`, name, givenId: id })),
  ];
}

function cachesOf(nodes: readonly NodeEvidence[], observed: readonly ObservedNode[]) {
  return nodes.flatMap(({ address, answer }) => {
    if (answer.kind !== 'answered' || answer.caches.size === 0) return [];
    const name = observed.find((observed) => observed.address === address)?.name ?? address;
    return [decodeSet('cache', `the cache of ${name}`, answer.caches)];
  });
}

/** Like `cluster.observe`, but also asks the configured nodes that the cluster does not know. */
export async function observeAllNodes({ cluster, processControl }: RestateContext): Promise<NodeEvidence[]> {
  const [known] = await Promise.all([cluster.observe(), cluster.locateStore()]);
  const unlisted = processControl.locations.filter(
    (location) => !known.some(({ address }) => sameAddress(address, location.address)),
  );
  return [...known, ...(await Promise.all(unlisted.map(({ address }) => cluster.observeNode(address))))];
}
