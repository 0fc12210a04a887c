import { attempt, ignorePortError, isPortError, PortError } from '../../../core/errors.ts';
import type { AccessFailure, Observation } from '../../../core/evidence.ts';
import type { Finding } from '../../../core/findings/finding.ts';
import {
  type ClusterObservation,
  type ClusterState,
  deriveState,
  type MetaStoreStatus,
  withProbes,
} from '../../../core/findings/native/clusterState.ts';
import { runChecks } from '../../../core/findings/native/findings.ts';
import type { LastLoglet } from '../../../core/findings/native/lastLoglet.ts';
import type { LogId, LogletId, Position, StoreId } from '../../../core/ids.ts';
import { lastSegment } from '../../../core/native/chain.ts';
import type { LogletState } from '../../../core/native/logletState.ts';
import { askAll } from '../../../log/askAll.ts';
import type { MetaStore } from '../../../log/metaStore.ts';
import { classifyAccessFailure } from '../../../system/accessFailure.ts';
import type { Cluster } from '../cluster.ts';
import { findDifferences } from './compareBackup.ts';
import { withSightings } from './liveness.ts';
import { observe, type Registers } from './observe.ts';
import { probePaths } from './peerProbes.ts';
import { findShortCopies } from './shortCopies.ts';

/**
 * Observes the whole cluster. A MetaStore that denies access or holds corrupt data does not make this fail;
 * it is reported as a problem of the cluster. `depth` says how many backed-up entries are compared with the
 * servers.
 */
export async function observeCluster(
  cluster: Cluster,
  depth: 'newest' | 'all' = 'newest',
): Promise<ClusterObservation> {
  const reading = new TolerantReading(cluster.metaStore);
  const [observation, health, ensembleMembers] = await Promise.all([
    observeSteadily(cluster, reading).then((seen) => withSightings(cluster, seen)),
    checkHealth(cluster.metaStore),
    cluster.ensemble?.members(),
  ]);
  const differences = await findDifferences(cluster, observation, depth);
  const problem = reading.problem ?? health.problem;
  return {
    observation,
    metaStore: {
      ...health,
      ...(observation.registerReadable ? {} : { health: 'lost' }),
      ...(problem !== undefined && { problem }),
      ...(reading.accessFailure && { accessFailure: reading.accessFailure }),
    },
    nodesetSize: cluster.policy.nodesetSize,
    ...(ensembleMembers && { ensembleMembers }),
    ...(differences.length > 0 && { differences }),
    ...(cluster.exports && { exported: await cluster.exports.list() }),
    unreadable: reading.unreadable,
    ...(cluster.snapshots && { repositoryUrl: cluster.snapshots.repository.url }),
  };
}

const MAX_OBSERVATIONS = 3;

/**
 * Observes the cluster again if a loglet seems to be lost, or a register seems to be outdated. All sources are
 * read concurrently, so a register can be newer or older than the other replies.
 */
async function observeSteadily(cluster: Cluster, metaStore: Registers): Promise<Observation> {
  for (let count = 1; ; count += 1) {
    const observation = await observe(cluster, {}, metaStore);
    const isDoubtful =
      isAheadOfServers(observation) ||
      isTrimmedBeyondTail(observation) ||
      (await wasReadTooEarly(observation, metaStore));
    if (count === MAX_OBSERVATIONS || !isDoubtful) return observation;
  }
}

/** A register that is behind the repository or a server's trim point has gone backwards only if it stays so. */
async function wasReadTooEarly(
  { chains, servers, registers }: Observation,
  metaStore: Registers,
): Promise<boolean> {
  const read = new Map(registers.map(({ logId, chain }) => [logId, chain]));
  const trims = servers.flatMap(({ answer }) => (answer.kind === 'answered' ? answer.trims : []));
  const behind = new Set([
    ...chains.flatMap(({ chain }) =>
      chain.version > (read.get(chain.logId)?.version ?? Infinity) ? chain.logId : [],
    ),
    ...trims.flatMap(({ logId, trimPoint }) =>
      trimPoint > (read.get(logId)?.trimPoint ?? trimPoint) ? logId : [],
    ),
  ]);
  for (const logId of behind) {
    const again = await ignorePortError(() => metaStore.get(logId));
    if (again !== undefined && again.version !== read.get(logId)?.version) return true;
  }
  return false;
}

/** A loglet is on every store of its nodeset before any chain names it. */
function isAheadOfServers({ servers, chains }: Observation): boolean {
  const held = new Map<StoreId, ReadonlySet<LogletId>>();
  for (const { answer } of servers) {
    if (answer.kind !== 'answered') continue;
    const loglets = [...answer.loglets.map(({ descriptor }) => descriptor), ...answer.damaged];
    held.set(answer.status.storeId, new Set(loglets.map(({ logletId }) => logletId)));
  }
  return chains.some(({ source, chain }) => {
    const { logletId, nodeset } = lastSegment(chain);
    return source !== 'cache' && nodeset.some(({ storeId }) => held.get(storeId)?.has(logletId) === false);
  });
}

/**
 * A busy log may be appended to and trimmed between the replies of its servers and the read of its register.
 */
function isTrimmedBeyondTail({ servers, registers }: Observation): boolean {
  const trimmed = new Map<LogletId, Position>();
  for (const { chain } of registers) {
    const { logletId, start, loss } = lastSegment(chain);
    if (chain.trimPoint > start && loss === undefined) trimmed.set(logletId, chain.trimPoint);
  }
  const isBehind = ({ descriptor, localTail }: LogletState) =>
    localTail < (trimmed.get(descriptor.logletId) ?? 0n);
  return (
    trimmed.size > 0 &&
    servers.some(({ answer }) => answer.kind === 'answered' && answer.loglets.some(isBehind))
  );
}

async function checkHealth(metaStore: MetaStore): Promise<MetaStoreStatus> {
  const { kind } = metaStore.description;
  const health = await attempt(() => metaStore.health({ comparesMembers: true }));
  if (isPortError(health)) return { kind, health: 'lost', members: [], problem: health.message };
  return { kind, ...health };
}

/** Wraps a MetaStore so that one unreadable register does not hide the others. */
class TolerantReading implements Registers {
  readonly unreadable = new Map<LogId, string>();
  problem: string | undefined;
  accessFailure: AccessFailure | undefined;
  readonly #inner: MetaStore;

  constructor(inner: MetaStore) {
    this.#inner = inner;
  }

  async get(logId: LogId) {
    try {
      return await this.#inner.get(logId);
    } catch (error) {
      if (!isPortError(error)) throw error;
      // An unreachable MetaStore does not show that the register is damaged.
      if (error.failure === 'unavailable') {
        this.problem = error.message;
        this.accessFailure = classifyAccessFailure(error);
        throw error;
      }
      this.unreadable.set(logId, error.message);
      return undefined;
    }
  }

  async list() {
    try {
      return await this.#inner.list();
    } catch (error) {
      if (!isPortError(error)) throw error;
      this.problem = error.message;
      this.accessFailure = classifyAccessFailure(error);
      // The registers are unreadable either way, and the rest of the cluster can still be examined.
      throw new PortError('unavailable', { subject: error.subject, message: error.message, cause: error });
    }
  }
}

/**
 * The sequencers' reports about their loglets. A sequencer can stop while its process keeps running, and only
 * the sequencer itself can report that.
 */
export interface Sequencers {
  readonly refused: ReadonlySet<LogletId>;
  readonly acknowledged: ReadonlyMap<LogletId, Position>;
}

/**
 * Queries only the sequencers that are expected to answer, because each dead server has already cost one
 * timeout.
 */
export async function askSequencers({ logServers }: Cluster, { logs }: ClusterState): Promise<Sequencers> {
  const refused = new Set<LogletId>();
  const acknowledged = new Map<LogletId, Position>();
  const ask = async ({ taking, info: { logletId, descriptor } }: LastLoglet): Promise<void> => {
    if (taking !== 'appends' || descriptor === undefined) return;
    const { serverId } = descriptor.sequencer;
    const [reply] = await askAll(logServers, [serverId], (server) => server.acknowledgedTail(logletId));
    if (reply?.kind === 'no') refused.add(logletId);
    if (reply?.kind === 'yes') acknowledged.set(logletId, reply.value.tail);
  };
  await Promise.all(logs.map(({ last }) => last && ask(last)));
  return { refused, acknowledged };
}

export interface Judgement {
  readonly sequencers: Sequencers;
  readonly state: ClusterState;
  readonly findings: readonly Finding[];
}

/**
 * Observes the cluster, queries the sequencers and runs the checks. A sequencer whose loglet was sealed
 * elsewhere, or that cannot reach the other members, accepts no appends, and the copies do not show that.
 */
export async function judge(cluster: Cluster, depth?: 'newest' | 'all'): Promise<Judgement> {
  const seen = deriveState(await observeCluster(cluster, depth));
  const [sequencers, peers] = await Promise.all([askSequencers(cluster, seen), probePaths(cluster, seen)]);
  const short = await findShortCopies(cluster, seen, sequencers.acknowledged);
  const state = withProbes(seen, { refused: sequencers.refused, peers, short });
  return { state, findings: runChecks(state), sequencers };
}
