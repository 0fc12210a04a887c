import { omitUndefined } from '../../../core/compare.ts';
import {
  attempt,
  type DrError,
  ignorePortError,
  isPortError,
  refusal,
  UnknownVersion,
} from '../../../core/errors.ts';
import type { ChainEvidence, Observation, RejectedEvidence, ServerAnswer } from '../../../core/evidence.ts';
import type { LogId, LogletId, ServerId } from '../../../core/ids.ts';
import type { Chain } from '../../../core/native/chain.ts';
import { listServers } from '../../../core/native/knownServers.ts';
import { assertOurs } from '../../../log/client/createLog.ts';
import type { InventoryItem, LogServer } from '../../../log/logServer.ts';
import type { MetaStore } from '../../../log/metaStore.ts';
import { type Cluster, readRegisters } from '../cluster.ts';
import { listArchives } from './archives.ts';
import { readBackedUp } from './backedUp.ts';
import { recognizeNewStore } from './formerStores.ts';
import { type ReadChains, readInventory, readNumbersTaken, readRepository } from './inventories.ts';
import { withTrimsUndone } from './laterTrims.ts';

export type Registers = Pick<MetaStore, 'list' | 'get'> & Partial<Pick<MetaStore, 'description'>>;

type Survivor = { readonly name: string; readonly metaStore: MetaStore };

/** Evidence beyond the live servers, as the operator names it. */
export interface ExtraEvidence {
  /** If set, only this log is queried, and the repository is not probed. */
  readonly only?: LogId;
  /** Loglets of that log which the servers may leave out. No reconstruction may use such an observation. */
  readonly except?: readonly LogletId[];
  /** Data directories of stopped servers, opened read-only. */
  readonly dataDirs?: readonly {
    readonly name: string;
    readonly inventory: () => AsyncIterable<InventoryItem>;
  }[];
  /** Decoded chains from clients' caches. `rejected` lists the files that could not be decoded. */
  readonly caches?: readonly ChainEvidence[];
  readonly rejected?: readonly RejectedEvidence[];
  /** Surviving members or copies of the lost MetaStore. */
  readonly metaStores?: readonly Survivor[];
  /** If false, the repository is not used as evidence, as if it were lost too. */
  readonly useRepository?: boolean;
  /**
   * How long each server spends verifying its entries against their checksums. If absent, nothing is
   * verified.
   */
  readonly checkMs?: number;
}

/**
 * Queries all sources of evidence in parallel, so that the timeouts of dead servers overlap. It is read-only.
 * `into` is the MetaStore against whose registers the plan will be made.
 */
export async function observe(
  cluster: Cluster,
  extra: ExtraEvidence = {},
  into: Registers = cluster.metaStore,
): Promise<Observation> {
  const useRepository = extra.useRepository ?? true;
  const { only, checkMs, except } = extra;
  const query = omitUndefined({ checkMs, logId: only, except });
  // Read the cache before the registers. A register that is older than the cache has then gone backwards,
  // whatever happened in between.
  const cache = await readCache(cluster, only);
  // For the same reason, the servers are asked after the backed-up entries are listed. The rest of the
  // repository is read meanwhile, so that an unreachable repository costs one timeout.
  const fromRepository = useRepository ? readRepository(cluster, only) : readNumbersTaken(cluster);
  const backedUp = await readBackedUp(useRepository && only === undefined ? cluster : {});
  const ask = async ([id, server]: [ServerId, LogServer]) => {
    const answer = await readInventory(cluster.clusterId, () => server.inventory(query));
    return [id, answerFrom(id, await recognizeNewStore(cluster, answer))] as const;
  };
  // A failure waits for the repository's probe, which must remove its objects before the process exits.
  const [answers, offline, repository, registers, survivors] = await Promise.all([
    Promise.all([...cluster.logServers].map(ask)),
    Promise.all(
      (extra.dataDirs ?? []).map((dir) => readInventory(cluster.clusterId, dir.inventory, { offline: true })),
    ),
    fromRepository,
    readIfThere(into, only),
    Promise.all((extra.metaStores ?? []).map(readSurvivor)),
  ]).finally(() => fromRepository);
  assertSameCluster(cluster, [...answers.map(([, answer]) => answer), ...offline]);
  const found = [
    ...repository.chains,
    ...cache.chains,
    ...(extra.caches ?? []),
    ...survivors.flatMap((one) => one.chains),
    ...registers.chains,
  ];
  const { registerLimit } = into.description ?? cluster.metaStore.description;
  const numberTaken = repository.numbersTaken.at(-1);
  const ours = found.filter(({ chain }) => chain.clusterId === cluster.clusterId);
  const others = found.filter(({ chain }) => chain.clusterId !== cluster.clusterId);
  const isListed = useRepository && only === undefined && backedUp.rejected.length === 0;
  const source = isListed
    ? (cluster.archive ?? 'No repository is configured.')
    : 'The repository could not be examined.';
  const archives = await listArchives(source, ours);
  const configuration = {
    servers: new Set(cluster.logServers.keys()),
    locations: cluster.locations,
    ensemble: cluster.ensemble?.serverId,
  };
  return await withTrimsUndone(cluster, {
    clusterId: cluster.clusterId,
    servers: listServers(configuration, withOffline(new Map(answers), offline), ours),
    chains: ours,
    rejected: [
      ...repository.rejected,
      ...backedUp.rejected.filter(({ name }) => !repository.rejected.some((one) => one.name === name)),
      ...cache.rejected,
      ...(extra.rejected ?? []),
      ...survivors.flatMap((one) => one.rejected),
      ...registers.rejected,
      ...others.map(({ source, name }) => ({ source, name, problem: 'It belongs to another cluster.' })),
    ],
    ...(repository.evidence && { repository: repository.evidence }),
    ...(backedUp.loglets.length > 0 && { backedUp: backedUp.loglets }),
    ...(archives.length > 0 && { archives }),
    ...(numberTaken !== undefined && { numberTaken }),
    registers: registers.chains.map(({ chain }) => ({ logId: chain.logId, chain })),
    registerReadable: registers.readable,
    ...(registerLimit && { registerLimit }),
  });
}

/**
 * If another server of this cluster answers at an address, the configured server has not been heard, and must
 * not count as a witness.
 */
function answerFrom(serverId: ServerId, answer: ServerAnswer): ServerAnswer {
  if (answer.kind !== 'answered' || answer.status.serverId === serverId) return answer;
  return { kind: 'silent', detail: `its configured address belongs to ${answer.status.serverId}` };
}

/**
 * One server of another cluster is only a finding. If every server that answers belongs to another cluster,
 * the configuration is wrong.
 */
function assertSameCluster(cluster: Cluster, answers: readonly ServerAnswer[]): void {
  const heard = answers.filter(({ kind }) => kind !== 'silent');
  if (heard.some(({ kind }) => kind !== 'other cluster')) return;
  for (const answer of heard) if (answer.kind === 'other cluster') assertOurs(cluster, answer.status);
}

/** A live server's answer takes precedence over a copy of its directory. */
function withOffline(
  answers: ReadonlyMap<ServerId, ServerAnswer>,
  offline: readonly ServerAnswer[],
): Map<ServerId, ServerAnswer> {
  const all = new Map(answers);
  for (const answer of offline) {
    if (answer.kind !== 'answered') continue;
    const id = answer.status.serverId;
    if ((all.get(id)?.kind ?? 'silent') === 'silent') all.set(id, answer);
  }
  return all;
}

/** An unreachable MetaStore is not an error, because it is the usual starting point of a recovery. */
async function readIfThere(
  metaStore: Registers,
  only?: LogId,
): Promise<ReadChains & { readonly readable: boolean }> {
  const read = () => readSound({ source: 'register', name: 'the register' }, metaStore, only);
  const found = await ignorePortError(read, 'unavailable', 'outcomeUnknown');
  return found ? { ...found, readable: true } : { chains: [], rejected: [], readable: false };
}

/** A survivor is evidence but is not authoritative. It holds values that the register had at some time. */
async function readSurvivor({ name, metaStore }: Survivor): Promise<ReadChains> {
  const source = 'metastore';
  const found = await attempt(() => readSound({ source, name }, metaStore));
  return isPortError(found) ? { chains: [], rejected: [{ source, name, problem: found.message }] } : found;
}

/** A damaged register is reported, and does not hide the others. */
async function readSound(
  from: Pick<ChainEvidence, 'source' | 'name'>,
  metaStore: Registers,
  only?: LogId,
): Promise<ReadChains> {
  const damaged = new Map<LogId, string>();
  const get = (logId: LogId) =>
    metaStore.get(logId).catch((error: unknown) => {
      if (error instanceof UnknownVersion) throw newerRegister(logId);
      if (!isPortError(error, 'corrupt')) throw error;
      damaged.set(logId, error.message);
      return undefined;
    });
  const chains = await readRegisters({ list: () => metaStore.list(), get }, only);
  return {
    chains: chains.map((chain) => ({ ...from, chain })),
    rejected: [...damaged].sort().map(([logId, problem]) => ({
      source: from.source,
      name: `${from.name} of log ${logId}`,
      problem,
    })),
  };
}

/**
 * A register that a newer version wrote is neither lost nor unreachable, and no advice or plan may treat it
 * as either.
 */
function newerRegister(logId: LogId): DrError {
  return refusal('E_UNKNOWN_VERSION', {
    message: `The register of log ${logId} was written by a newer version of vlog-dr.`,
    context: { logId },
  });
}

/** The name under which a cached chain is reported as evidence. */
export const THIS_MACHINE = 'a client of this machine';

/**
 * The chains that this machine last read from the registers. A damaged cache is rejected as evidence, but is
 * not an error.
 */
async function readCache({ chainCache }: Pick<Cluster, 'chainCache'>, only?: LogId): Promise<ReadChains> {
  const chains: ChainEvidence[] = [];
  const rejected: RejectedEvidence[] = [];
  const tried = async (name: string, read: () => Promise<void>): Promise<void> => {
    const error = await attempt(read);
    if (isPortError(error)) rejected.push({ source: 'cache', name, problem: error.message });
  };
  await tried('the cache of this machine', async () => {
    for (const logId of only === undefined ? ((await chainCache?.list()) ?? []) : [only])
      await tried(`the cached chain of log ${logId}`, async () => {
        const chain = await chainCache?.load(logId);
        if (chain !== undefined) chains.push({ source: 'cache', name: THIS_MACHINE, chain });
      });
  });
  return { chains, rejected };
}

/** The cached chain of one log, or `undefined` if there is none or it is unreadable. */
export async function cachedChain(
  cluster: Pick<Cluster, 'chainCache'>,
  logId: LogId,
): Promise<Chain | undefined> {
  return (await readCache(cluster, logId)).chains[0]?.chain;
}
