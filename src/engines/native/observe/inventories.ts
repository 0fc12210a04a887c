import { attempt, isPortError, RepositoryFull, reasonOf } from '../../../core/errors.ts';
import type {
  ChainEvidence,
  RejectedEvidence,
  RepositoryEvidence,
  ServerAnswer,
} from '../../../core/evidence.ts';
import type { ClusterId, LogId, ServerId } from '../../../core/ids.ts';
import { descriptorDigest } from '../../../core/native/descriptor.ts';
import type { DamagedRecord, LogletState, LogTrim, ServerStatus } from '../../../core/native/logletState.ts';
import type { InventoryItem, LogServer } from '../../../log/logServer.ts';
import type { SnapshotDocument, SnapshotRef } from '../../../repository/native/snapshots/format.ts';
import { describeRef } from '../../../repository/native/snapshots/read.ts';
import type { Snapshots } from '../../../repository/native/snapshots/snapshots.ts';
import type { RepositoryGuarantees } from '../../../repository/repository.ts';
import { classifyAccessFailure } from '../../../system/accessFailure.ts';
import { TaskPool, together } from '../../../system/concurrency.ts';
import type { Cluster } from '../cluster.ts';
import { LOGS_AT_A_TIME } from '../manyLogs.ts';

/**
 * Collects a server's inventory into one value. Digests are recomputed: a copy whose descriptor does not
 * match its digest is listed as damaged and is not used. An unreachable server is also returned as a value;
 * only bugs throw.
 */
export async function readInventory(
  clusterId: ClusterId,
  inventory: () => AsyncIterable<InventoryItem>,
  { offline = false }: { readonly offline?: boolean } = {},
): Promise<ServerAnswer> {
  try {
    return await collect(clusterId, inventory(), offline);
  } catch (error) {
    if (!isPortError(error)) throw error;
    const accessFailure = classifyAccessFailure(error);
    return { kind: 'silent', detail: error.message, ...(accessFailure && { accessFailure }) };
  }
}

const WRONG_DIGEST = 'its descriptor does not match its digest';

async function collect(
  clusterId: ClusterId,
  items: AsyncIterable<InventoryItem>,
  offline: boolean,
): Promise<ServerAnswer> {
  let status: ServerStatus | undefined;
  let isWhole = false;
  const trims: LogTrim[] = [];
  const loglets: LogletState[] = [];
  const damaged: DamagedRecord[] = [];
  for await (const item of items) {
    if (item.item === 'server') status = item.status;
    else if (item.item === 'end') isWhole = true;
    else if (item.item === 'log') trims.push(item.trim);
    else if (item.item === 'damaged') {
      const { item: _, known, ...record } = item;
      if (known !== undefined && isSound(known, clusterId)) loglets.push({ ...known, partial: true });
      else damaged.push(record);
    } else if (item.item === 'loglet') {
      const { descriptor, descriptorDigest } = item.state;
      if (isSound(item.state, clusterId)) loglets.push(item.state);
      else damaged.push({ logletId: descriptor.logletId, descriptorDigest, detail: WRONG_DIGEST });
    }
  }
  // Items that are missing from a truncated inventory would look as if they did not exist.
  if (status === undefined || !isWhole) return { kind: 'silent', detail: 'its inventory was incomplete' };
  if (status.clusterId !== clusterId) return { kind: 'other cluster', status };
  if (status.generation === undefined) return { kind: 'unadmitted', status };
  return { kind: 'answered', status, offline, trims, loglets, damaged };
}

function isSound(state: LogletState, clusterId: ClusterId): boolean {
  return (
    state.descriptor.clusterId === clusterId && descriptorDigest(state.descriptor) === state.descriptorDigest
  );
}

export interface ReadChains {
  readonly chains: readonly ChainEvidence[];
  readonly rejected: readonly RejectedEvidence[];
}

export interface RepositoryView extends ReadChains {
  /** Absent if there is no repository, or if it is unreachable. */
  readonly evidence?: RepositoryEvidence;
  /** The generation numbers that recoveries have claimed in the repository, ascending. */
  readonly numbersTaken: readonly number[];
}

/**
 * Reads the newest snapshot of every log, and checks whether the repository can hold a fence. It writes only
 * a probe, and nothing at all if `only` is set. The repository may fail in any way, and its documents are
 * untrusted. After a failure, the snapshots already read are used, the cause is reported, and the caller
 * continues.
 */
export async function readRepository({ snapshots }: Cluster, only?: LogId): Promise<RepositoryView> {
  if (snapshots === undefined) return { chains: [], rejected: [], numbersTaken: [] };
  const found: ReadChains[] = [];
  const read = () => ({
    chains: found.flatMap(({ chains }) => chains),
    rejected: found.flatMap(({ rejected }) => rejected),
  });
  let numbersTaken: readonly number[] = [];
  try {
    if (only !== undefined) return { ...(await newestSound(snapshots, only)), numbersTaken };
    // The contents of a full or read-only repository are still evidence, but nothing may rely on a fence in
    // it.
    const probe = await attempt(() => snapshots.repository.probe());
    // Read the claims before anything that may be damaged, and even if the repository has no identity yet,
    // because a recovery may have started there.
    numbersTaken = await snapshots.claimedNumbers();
    const pool = new TaskPool(LOGS_AT_A_TIME);
    let count = 0;
    for await (const [logId, listed] of snapshots.listDocuments()) {
      const place = count++;
      await pool.begin(async () => {
        found[place] = await newestSound(snapshots, logId, listed);
      });
    }
    await pool.end();
    const { chains, rejected } = read();
    const [repositoryId, greatestClaim] = await together([
      snapshots.repositoryId(),
      snapshots.greatestClaim(numbersTaken),
    ]);
    const evidence = repositoryId && {
      repositoryId,
      canFence: !isPortError(probe) && holdsFence(probe) && rejected.length === 0,
      ...(isPortError(probe) && { readOnly: probe.message }),
      ...(probe instanceof RepositoryFull && { isFull: true as const }),
      ...(snapshots.repository.signed && { isSigned: true as const }),
      ...(greatestClaim && { greatestClaim }),
    };
    return {
      chains,
      rejected: [...rejected, ...passedOver(snapshots)],
      ...(evidence && { evidence }),
      numbersTaken,
    };
  } catch (error) {
    const { chains, rejected } = read();
    const use = chains.length === 0 ? 'It is not used.' : 'Only the data read before the error is used.';
    const problem = `${reasonOf(error)} ${use}`;
    return {
      chains,
      rejected: [...rejected, { source: 'snapshot', name: snapshots.repository.url, problem }],
      numbersTaken,
    };
  }
}

/**
 * Reads only the claimed generation numbers, for a repository that is not used as evidence. A claimed number
 * must not be reused.
 */
export async function readNumbersTaken({ snapshots }: Cluster): Promise<RepositoryView> {
  const numbersTaken = await snapshots?.claimedNumbers().catch(() => []);
  return { chains: [], rejected: [], numbersTaken: numbersTaken ?? [] };
}

/**
 * Reports the objects that a signed repository ignored. An attacker who can only add objects cannot affect
 * the evidence, and this report reveals the attempt.
 */
function passedOver({ repository }: Snapshots): RejectedEvidence[] {
  return (repository.signed?.passedOver ?? []).map((one) => ({ source: 'object', ...one }));
}

function holdsFence({ createIfAbsent, readAfterWrite, listAfterWrite }: RepositoryGuarantees): boolean {
  return createIfAbsent && readAfterWrite && listAfterWrite;
}

/**
 * Returns the newest intact snapshot as evidence. If the newest snapshot is damaged, that is reported too.
 */
async function newestSound(
  snapshots: Snapshots,
  logId: LogId,
  listed?: readonly SnapshotRef[],
): Promise<ReadChains> {
  const rejected: RejectedEvidence[] = [];
  for await (const item of snapshots.newestFirst(logId, listed)) {
    if ('document' in item) return { chains: [toEvidence(item.document)], rejected };
    if (rejected.length === 0)
      rejected.push({ source: 'snapshot', name: describeRef(item.ref), problem: item.problem });
  }
  // A prune may have deleted all listed snapshots, after a newer one was written.
  return listed === undefined ? { chains: [], rejected } : await newestSound(snapshots, logId);
}

export function toEvidence({ version, chain, takenAt }: SnapshotDocument): ChainEvidence {
  return { source: 'snapshot', name: `snapshot ${version} of log ${chain.logId}`, chain, takenAt };
}

export const UNKNOWN_LOCATION = 'unknown/unknown/unknown';

/**
 * Returns the location of every server that a descriptor names. No proof would hold if the configuration
 * omitted one.
 */
export async function findServersInDescriptors(server: LogServer): Promise<Map<ServerId, string>> {
  const found = new Map<ServerId, string>();
  for await (const line of server.inventory()) {
    if (line.item !== 'loglet') continue;
    const { nodeset, lineage, stores } = line.state.descriptor;
    for (const store of stores) if (!found.has(store.serverId)) found.set(store.serverId, UNKNOWN_LOCATION);
    for (const member of [...nodeset, ...lineage.flatMap((entry) => entry.nodeset)])
      found.set(member.serverId, member.location);
  }
  return found;
}
