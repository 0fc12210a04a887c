import { ignorePortError } from '../../../core/errors.ts';
import type { NodeEvidence, ScatteredCopy, SequencerStatus } from '../../../core/restate/evidence.ts';
import { makeLogletId, splitLogletId } from '../../../core/restate/logs/loglets.ts';
import type { StoredLoglet } from '../../../core/restate/rebuild/setEvidence.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import { isReplicated, lastReplicated } from '../../../core/restate/values.ts';
import { cachedNodes } from './identity.ts';
import { type LogletReader, logletsIn, logServersIn, observeLoglets } from './observeLogs.ts';

export interface RoutineEvidence {
  readonly nodes: readonly NodeEvidence[];
  readonly sets: readonly FoundSet[];
  /** The loglets that the log-servers have in memory. This must be read after `sets`. */
  readonly inMemory: readonly SequencerStatus[];
}

/**
 * Finds the same loglets as `observeLoglets` with far fewer requests, for routine checks:
 *
 *   - Every log-server is asked for the last loglet of every log, which also shows that the log-server
 *     responds.
 *   - An earlier loglet is looked up only on its nodeset, because the answers of other nodes are never used.
 *   - One query has already listed the loglets that the log-servers have in memory, and these are not
 *     requested again.
 *
 * A recovery does not use this function. It asks every log-server itself, without relying on a node to relay
 * the answers.
 */
export async function observeLogletsRoutinely(
  cluster: LogletReader,
  evidence: RoutineEvidence,
): Promise<Map<string, readonly StoredLoglet[]>> {
  const { nodes, sets } = evidence;
  const lasts = await askAll(cluster, logServersIn(nodes), listLastLoglets(sets));
  const history = new History(sets);
  const sealed = [...lasts.values()].flat().filter((copy) => copy.sealed);
  const sealedLogs = new Set(sealed.map(({ logletId }) => splitLogletId(logletId).logId));
  // A log whose last loglet is sealed may have got its next loglet after the list was made.
  const isCurrent = ({ logletId }: ScatteredCopy): boolean =>
    history.isClosed(logletId) || !sealedLogs.has(splitLogletId(logletId).logId);

  const copies: LogletReader['copies'] = async (address, logletIds) => {
    const nodeId = incarnationAt(nodes, address)?.id;
    const needed = logletIds.filter((id) => nodeId === undefined || history.isNeeded(id, nodeId));
    const answers = [...listedCopies(evidence, address).filter(isCurrent), ...(lasts.get(address) ?? [])];
    const found = new Map(answers.map((copy) => [copy.logletId, copy]));
    const missing = needed.filter((id) => !found.has(id));
    for (const copy of await cluster.copies(address, missing)) found.set(copy.logletId, copy);
    return needed.flatMap((id) => found.get(id) ?? []);
  };
  const reader: LogletReader = { copies, digest: (address, request) => cluster.digest(address, request) };
  return await observeLoglets(reader, [...lasts.keys()], { known: logletsIn(sets), isWhole: false });
}

function listLastLoglets(sets: readonly FoundSet[]): bigint[] {
  const logs = sets.flatMap(({ chains }) => [...(chains?.logs.values() ?? [])]);
  return [...new Set(logs.flatMap((segments) => lastReplicated(segments)?.logletId ?? []))];
}

/** Leaves out the log-servers that fail to answer. */
async function askAll(
  cluster: LogletReader,
  addresses: readonly string[],
  logletIds: readonly bigint[],
): Promise<Map<string, readonly ScatteredCopy[]>> {
  const answers = await Promise.all(
    addresses.map(async (address) => {
      const copies = await ignorePortError(() => cluster.copies(address, logletIds));
      return copies === undefined ? [] : [[address, copies] as const];
    }),
  );
  return new Map(answers.flat());
}

function incarnationAt(nodes: readonly NodeEvidence[], address: string) {
  const answer = nodes.find((node) => node.address === address)?.answer;
  return answer?.kind === 'answered' ? answer.ident.node : undefined;
}

/**
 * Returns the listed copies of the node at `address`. The list names nodes by id, so it is ignored if the
 * addresses may lead to several clusters. The generation must match too, because a node may have restarted
 * with another disk.
 */
function listedCopies({ nodes, inMemory }: RoutineEvidence, address: string): ScatteredCopy[] {
  const own = incarnationAt(nodes, address);
  const joined = nodes.filter((node) => incarnationAt(nodes, node.address) !== undefined);
  const fingerprints = new Set(joined.map((node) => cachedNodes(node)?.fingerprint));
  if (own === undefined || fingerprints.size > 1 || fingerprints.has(undefined)) return [];
  return inMemory.flatMap(({ nodeId, state }) =>
    nodeId === own.id && state?.generation === own.generation ? state.copy : [],
  );
}

/**
 * The part of each log that every copy of the chains describes. A rebuild from any one copy takes these
 * segments from that copy, and evaluates each of them on its nodeset alone.
 */
class History {
  /** For each log, the index of the last loglet in the oldest copy of its chain. */
  readonly #ends = new Map<number, number>();
  readonly #nodesets = new Map<bigint, Set<number>>();

  constructor(sets: readonly FoundSet[]) {
    // `assess` also predicts a rebuild without the store. If only the store has the chains, that rebuild
    // needs every answer.
    if (sets.every(({ source, chains }) => source === 'store' || chains === undefined)) return;
    const copies = [...new Set(sets.flatMap(({ chains }) => chains ?? []))];
    for (const logId of copies[0]?.logs.keys() ?? []) {
      const ends = copies.map(({ logs }) => lastReplicated(logs.get(logId) ?? [])?.index ?? 0);
      this.#ends.set(logId, Math.min(...ends));
    }
    for (const [logId, segments] of copies.flatMap(({ logs }) => [...logs]))
      for (const segment of segments.filter(isReplicated)) {
        const logletId = makeLogletId(logId, segment.index);
        this.#nodesets.set(logletId, new Set([...(this.#nodesets.get(logletId) ?? []), ...segment.nodeset]));
      }
  }

  /** Whether every copy of the chains has a later loglet in the same log. */
  isClosed(logletId: bigint): boolean {
    const { logId, index } = splitLogletId(logletId);
    return index < (this.#ends.get(logId) ?? 0);
  }

  isNeeded(logletId: bigint, nodeId: number): boolean {
    return !this.isClosed(logletId) || this.#nodesets.get(logletId)?.has(nodeId) === true;
  }
}
