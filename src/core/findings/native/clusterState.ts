import type { DisplacedEntries } from '../../archive.ts';
import type { MetaStoreHealth } from '../../codec/chain.ts';
import { grouped, omitUndefined } from '../../compare.ts';
import type { AccessFailure, Observation, ObservedServer } from '../../evidence.ts';
import type { LogId, LogletId, ServerId } from '../../ids.ts';
import type { Chain } from '../../native/chain.ts';
import { isRetired } from '../../native/coverage.ts';
import type { EnsembleMember } from '../../native/ensemble.ts';
import { compareGenerations, type Generation, greatestGeneration } from '../../native/generation.ts';
import { liveCopies, liveMembers, storesByServer } from '../../native/reconstruct/candidates.ts';
import { NO_CONSENT } from '../../native/reconstruct/consent.ts';
import { newestSnapshot } from '../../native/reconstruct/end.ts';
import { chainsOf, once, registerOf } from '../../native/reconstruct/order.ts';
import { logsIn, type Reconstruction, reconstructLog } from '../../native/reconstruct/reconstruct.ts';
import type { SegmentVerdict } from '../../native/reconstruct/segments.ts';
import { type LastLoglet, lastLoglet, withPaths } from './lastLoglet.ts';
import type { PeerReport } from './paths.ts';
import type { ShortCopy } from './shortCopies.ts';

/** One raw observation of a cluster. */
export interface ClusterObservation {
  readonly observation: Observation;
  readonly metaStore: MetaStoreStatus;
  /** Registers that exist but cannot be read, with the reason for each. */
  readonly unreadable: ReadonlyMap<LogId, string>;
  /** The URL as the user wrote it. Absent if no repository is configured. */
  readonly repositoryUrl?: string;
  /** The configured number of servers for a new loglet. */
  readonly nodesetSize?: number;
  /** The members of the ensemble for ZooKeeper loglets, if one is configured. */
  readonly ensembleMembers?: readonly EnsembleMember[];
  /** Backed-up entries at positions where the servers hold other entries of the same loglet. */
  readonly differences?: readonly DisplacedEntries[];
  /** The files to which this machine has exported loglets. */
  readonly exported?: ReadonlyMap<LogletId, string>;
}

export interface MetaStoreStatus extends MetaStoreHealth {
  readonly kind: string;
  /** The reason why the MetaStore did not answer. Absent if it answered. */
  readonly problem?: string;
  readonly accessFailure?: AccessFailure;
}

/** `foreign`: a server of another cluster answers at its address. */
type ServerState = 'ok' | 'unreachable' | 'stale' | 'foreign' | 'unadmitted' | 'retired';

export interface ServerView {
  readonly server: ObservedServer;
  readonly state: ServerState;
}

export interface LogState {
  readonly logId: LogId;
  readonly register?: Chain;
  /**
   * The register's chain, extended by the evidence from servers and backups. Without a register, it is built
   * from that evidence alone.
   */
  readonly rebuilt: Reconstruction;
  readonly last?: LastLoglet;
  /** The copies of the last loglet that do not catch up. Absent if they were not asked again. */
  readonly short?: readonly ShortCopy[];
  readonly snapshot?: Chain;
}

/** The input of every check. */
export interface ClusterState extends ClusterObservation {
  /** The greatest generation of any register or server. */
  readonly generation?: Generation;
  readonly servers: ReadonlyMap<ServerId, ServerView>;
  readonly logs: readonly LogState[];
}

export function deriveState(observed: ClusterObservation): ClusterState {
  const { observation } = observed;
  const generation = greatestGeneration(generationsHeld(observation));
  const logs = logsIn(observation).map((logId) => deriveLogState(observation, logId));
  const retired = new Set(logs.flatMap((log) => log.rebuilt.retired));
  const storesOf = storesByServer(retired.size > 0 ? logs.flatMap((log) => log.rebuilt.branching.path) : []);
  const servers = new Map<ServerId, ServerView>();
  for (const server of observation.servers) {
    // A server whose stores are all retired is not reported as missing.
    const cluster = { generation, isRetired: isRetired(server.serverId, { storesOf, retired }) };
    servers.set(server.serverId, { server, state: serverState(server, cluster) });
  }
  return { ...observed, ...(generation && { generation }), servers, logs };
}

function* generationsHeld(observation: Observation): Iterable<Generation> {
  for (const { chain } of observation.registers) yield chain.generation;
  for (const { answer } of observation.servers) {
    if (answer.kind === 'answered' && answer.status.generation) yield answer.status.generation;
  }
}

function deriveLogState(observation: Observation, logId: LogId): LogState {
  const register = registerOf(observation, logId);
  const rebuilt = reconstructLog(
    register === undefined ? observation : unfenced(observation),
    logId,
    NO_CONSENT,
  );
  const tip = rebuilt.end?.tip;
  const last = tip && lastLoglet(tip, serversById(observation));
  const snapshot = newestSnapshot(chainsOf(observation, logId));
  return { logId, rebuilt, ...omitUndefined({ register, last, snapshot }) };
}

/** The answers to the questions that follow an observation. */
export interface Probes {
  /** The loglets whose sequencer is reachable but refuses requests because it has stopped. */
  readonly refused: ReadonlySet<LogletId>;
  /** What each server with a sequencer reported about the other members. */
  readonly peers: ReadonlyMap<ServerId, PeerReport>;
  readonly short: readonly ShortCopy[];
}

export function withProbes(state: ClusterState, { refused, peers, short }: Probes): ClusterState {
  const byLoglet = grouped(short, ({ copy }) => copy.state.descriptor.logletId);
  const logs = state.logs.map((log) => {
    if (log.last === undefined) return log;
    const { logletId } = log.last.info;
    const last = withPaths(log.last, peers, refused.has(logletId));
    return { ...log, last, short: byLoglet.get(logletId) ?? [] };
  });
  return { ...state, logs };
}

/** Returns the reconstruction that would result if the MetaStore were lost now. */
export function withoutMetaStore(
  { observation }: ClusterObservation,
  { logId, register, rebuilt }: LogState,
): Reconstruction {
  return register === undefined ? rebuilt : reconstructLog(blind(observation), logId, NO_CONSENT);
}

// Each view is created once, because derived values are cached for each observation object and shared by
// thousands of logs.
const blind = once(
  (observation: Observation): Observation => ({
    ...observation,
    chains: observation.chains.filter(({ source }) => source !== 'register'),
  }),
);

/**
 * Returns the observation with repository fencing disabled. A live register decides where the chain ends. If
 * a lagging repository decided instead, it would cut the chain short.
 */
const unfenced = once((observation: Observation): Observation => {
  const { repository, ...rest } = observation;
  return repository === undefined ? rest : { ...rest, repository: { ...repository, canFence: false } };
});

const serversById = once(
  ({ servers }: Observation): ReadonlyMap<ServerId, ObservedServer> =>
    new Map(servers.map((server) => [server.serverId, server])),
);

function serverState(
  { answer }: ObservedServer,
  cluster: { readonly generation: Generation | undefined; readonly isRetired: boolean },
): ServerState {
  switch (answer.kind) {
    case 'other cluster':
      return 'foreign';
    case 'unadmitted':
      return answer.kind;
    case 'silent':
      return cluster.isRetired ? 'retired' : 'unreachable';
    case 'answered': {
      if (answer.status.retired) return 'retired';
      // A copy of a stopped server's directory is evidence; the server itself does not answer.
      if (answer.offline) return 'unreachable';
      const { generation: held } = answer.status;
      const isBehind = held && cluster.generation && compareGenerations(held, cluster.generation) < 0;
      return isBehind ? 'stale' : 'ok';
    }
  }
}

const logletsById = once(
  ({ path }: Reconstruction['branching']) => new Map(path.map((info) => [info.logletId, info])),
);

/** Finds a loglet of the chain, for checks that need its copies. */
export function findLoglet({ rebuilt }: LogState, logletId: LogletId) {
  return logletsById(rebuilt.branching).get(logletId);
}

const verdictsById = once(
  (segments: Reconstruction['segments']) => new Map(segments.map((segment) => [segment.logletId, segment])),
);

/** Finds the verdict on one segment of the chain. */
export function findVerdict({ rebuilt }: LogState, logletId: LogletId): SegmentVerdict | undefined {
  return verdictsById(rebuilt.segments).get(logletId);
}

/** Returns the servers that answer now and hold the loglet on the same store that the nodeset names. */
export function findResponders(log: LogState, logletId: LogletId): ServerId[] {
  const info = findLoglet(log, logletId);
  return info === undefined ? [] : liveMembers(info).map((copy) => copy.serverId);
}

/** Servers that answer with a copy which was made after the loglet's end. */
export function findLaterCopies(log: LogState, logletId: LogletId): ServerId[] {
  const info = findLoglet(log, logletId);
  const copies = info === undefined ? [] : liveCopies(info);
  return copies.filter(({ state }) => state.later === true).map((copy) => copy.serverId);
}
