import type { ErrorCode } from '../../core/errorCatalogue.ts';
import {
  attempt,
  DrError,
  type Effect,
  isPortError,
  NoChange,
  type PortError,
  refusal,
} from '../../core/errors.ts';
import type { LogId } from '../../core/ids.ts';
import { type Chain, chainDigest, chainProblems, extendChain, lastSegment } from '../../core/native/chain.ts';
import { descriptorDigest, toSegment } from '../../core/native/descriptor.ts';
import { compareGenerations, compareMoments, describeGeneration } from '../../core/native/generation.ts';
import type { CloseRecord, LogletState } from '../../core/native/logletState.ts';
import type { Reporter } from '../../system/ports.ts';
import { askStatus, valuesIn } from '../askAll.ts';
import { storesOf } from '../loglets/kinds.ts';
import { askStates, type Servers } from '../loglets/stores.ts';
import type { ChainCache, MetaStore } from '../metaStore.ts';

/** The result of reading the register. Only `read` can change the known chain. */
type RegisterRead =
  | { readonly kind: 'read'; readonly chain: Chain }
  | { readonly kind: 'empty' }
  | { readonly kind: 'older'; readonly chain: Chain }
  | { readonly kind: 'different'; readonly chain: Chain }
  | { readonly kind: 'unavailable'; readonly error: PortError };

interface ChainViewDeps {
  readonly logId: LogId;
  readonly metaStore: MetaStore;
  readonly cache: ChainCache | undefined;
  readonly reporter: Reporter;
  /** Extends a chain with the later loglets that its servers know of. */
  readonly follow?: (chain: Chain) => Promise<Chain>;
  /**
   * Throws if servers hold a log that has no register. In that case the log exists and its register was
   * lost.
   */
  readonly assertUnknown?: () => Promise<void>;
}

/**
 * The chain as this client knows it. It only moves forward, by generation and then by version. If the
 * register is empty although a chain was known, the MetaStore was lost. If the register is older, a backup
 * was restored. In neither case does the client forget a segment.
 */
export class ChainView {
  readonly #deps: ChainViewDeps;
  #known: Chain | undefined;
  /**
   * A chain that extends the known one, derived from close records alone. It is never cached or compared with
   * the register.
   */
  #followed: Chain | undefined;
  #cacheRead = false;

  constructor(deps: ChainViewDeps) {
    this.#deps = deps;
  }

  get known(): Chain | undefined {
    return this.#known;
  }

  /**
   * Returns the newest chain that this client knows, and reads the register if it knows none. Use it for
   * appends and reads.
   */
  async usable(): Promise<Chain> {
    return this.#furthest() ?? this.refreshed();
  }

  /**
   * Like `usable`, but reads the register first. If that gives no current chain, it follows the close records
   * of the last loglet.
   */
  async refreshed(): Promise<Chain> {
    const observed = await this.observe();
    const furthest = this.#furthest();
    if (furthest === undefined)
      throw observed.kind === 'unavailable' ? metaStoreFailed(observed.error) : await this.#unknown();
    if (observed.kind === 'read') return furthest;
    this.#followed = (await this.#deps.follow?.(furthest)) ?? furthest;
    return this.#followed;
  }

  #furthest(): Chain | undefined {
    const [known, followed] = [this.#known, this.#followed];
    if (known === undefined || followed === undefined) return known;
    return compareMoments(followed, known) > 0 ? followed : known;
  }

  /**
   * Returns the register's value from a linearizable read, or throws an error that explains why the value
   * cannot be relied on.
   */
  async fromRegister(): Promise<Chain> {
    const observed = await this.observe();
    switch (observed.kind) {
      case 'read':
        return observed.chain;
      case 'unavailable':
        throw metaStoreFailed(observed.error);
      case 'empty':
        throw this.#known === undefined ? await this.#unknown() : metaStoreLost(this.#known);
      default:
        throw staleRegister(observed, this.#known);
    }
  }

  async #unknown(): Promise<DrError> {
    await this.#deps.assertUnknown?.();
    return new DrError('E_UNKNOWN_LOG', {
      message: `The MetaStore has no chain of log ${this.#deps.logId}.`,
    });
  }

  async observe(): Promise<RegisterRead> {
    await this.#readCache();
    const chain = await attempt(() => this.#deps.metaStore.get(this.#deps.logId));
    if (isPortError(chain)) return { kind: 'unavailable', error: chain };
    return chain === undefined ? { kind: 'empty' } : this.learn(chain);
  }

  /**
   * Accepts a value that was read from the register or installed in it, unless it is older than the known
   * chain.
   */
  async learn(chain: Chain): Promise<RegisterRead> {
    const problems = chainProblems(chain);
    if (problems.length > 0)
      throw new DrError('E_CONTRADICTION', {
        message: `The register of log ${this.#deps.logId} holds a malformed chain: ${problems.join(' ')}`,
      });
    const known = this.#known;
    const order = known === undefined ? 1 : compareMoments(chain, known);
    if (order < 0) return { kind: 'older', chain };
    if (order === 0 && known !== undefined)
      return chainDigest(chain) === chainDigest(known)
        ? { kind: 'read', chain: known }
        : { kind: 'different', chain };
    this.#known = chain;
    await this.#save(chain);
    return { kind: 'read', chain };
  }

  async #readCache(): Promise<void> {
    if (this.#cacheRead || this.#deps.cache === undefined) return;
    this.#cacheRead = true;
    try {
      const cached = await this.#deps.cache.load(this.#deps.logId);
      if (cached !== undefined && (this.#known === undefined || compareMoments(cached, this.#known) > 0))
        this.#known = cached;
    } catch (error) {
      if (!isPortError(error)) throw error;
      this.#deps.reporter.warn(`The cached chain of log ${this.#deps.logId} is not used: ${error.message}`);
    }
  }

  async #save(chain: Chain): Promise<void> {
    const error = await attempt(async () => await this.#deps.cache?.save(chain));
    if (isPortError(error))
      this.#deps.reporter.warn(`The chain of log ${this.#deps.logId} could not be cached: ${error.message}`);
  }
}

export const REGISTER_DAMAGED =
  'Run `vlog-dr rebuild-metastore --from-loglets` to rebuild the chain from the loglets.';

/** Converts a MetaStore failure into a `DrError`. `effect` describes the resulting state of the log. */
export function metaStoreFailed(
  error: PortError,
  effect: Effect = new NoChange('Nothing was changed; appends continue with the last known chain.'),
): DrError {
  const failed = (code: ErrorCode, what: string, hint?: string): DrError =>
    new DrError(code, {
      message: `${what} (${error.message}).`,
      effect,
      cause: error,
      ...(hint && { hint }),
    });
  if (error.failure === 'denied') return failed('E_DENIED', 'The MetaStore denied access');
  if (error.failure === 'corrupt')
    return failed('E_CORRUPT', "The MetaStore's own data is damaged", REGISTER_DAMAGED);
  return failed('E_METASTORE_UNAVAILABLE', 'The MetaStore did not answer');
}

function metaStoreLost(known: Chain): DrError {
  return new DrError('E_METASTORE_LOST', {
    message:
      `The register of log ${known.logId} is empty, but this client has seen version ${known.version}. ` +
      'The log is unchanged; it cannot be reconfigured until its chain is rebuilt.',
    context: { logId: known.logId, knownVersion: known.version },
  });
}

function staleRegister(
  observed: { kind: 'older' | 'different'; chain: Chain },
  known: Chain | undefined,
): DrError {
  const name = (chain: Chain | undefined) =>
    chain === undefined
      ? 'none'
      : `version ${chain.version} of generation ${describeGeneration(chain.generation)}`;
  const message =
    observed.kind === 'older'
      ? `The register of log ${observed.chain.logId} holds ${name(observed.chain)}, ` +
        `but this client has already read ${name(known)}.`
      : `The register of log ${observed.chain.logId} holds a ${name(observed.chain)} that ` +
        'differs from the one that this client read earlier.';
  return refusal('E_STALE_REGISTER', {
    message,
    context: { registerVersion: observed.chain.version, knownVersion: known?.version },
  });
}

/**
 * Extends a chain with the loglets that were added after it was read, using only the servers. A close record
 * is written once a later loglet is active on a commit quorum. It names the next loglet, whose descriptor
 * supplies the details.
 *
 * Every loglet that is found in this way was in the register. However, the result is not the register's
 * value, because it does not reflect a trim or a retired store. Use it only for appends and reads.
 */
export async function followed(servers: Servers, chain: Chain): Promise<Chain> {
  for (let known = chain; ; ) {
    const next = await findNext(servers, known);
    if (next === undefined) return known;
    known = next;
  }
}

async function findNext(servers: Servers, chain: Chain): Promise<Chain | undefined> {
  const last = lastSegment(chain);
  const { copies, replies } = await storesOf(last, servers).states();
  if (copies.length === 0 && replies.some(({ kind }) => kind === 'no'))
    await assertNotReplaced(servers, chain);
  const records = copies.flatMap(({ state }) => state.close ?? []);
  const [record] = records;
  // Two different close records come from two control planes. Only a recovery can decide which one is right.
  if (record === undefined || records.some((one) => !sameRecord(one, record))) return undefined;
  const state = await readState(servers, record);
  if (state === undefined) return undefined;
  const { descriptor } = state;
  const continues =
    descriptor.clusterId === chain.clusterId &&
    descriptor.logId === chain.logId &&
    descriptor.index === last.index + 1 &&
    descriptor.start === record.end &&
    descriptor.chainVersion === record.successor.chainVersion &&
    descriptor.lineage[0]?.logletId === last.logletId &&
    compareGenerations(descriptor.generation, chain.generation) >= 0;
  if (!continues) return undefined;
  const { generation, chainVersion: version, nextRules, snapshots, retired } = descriptor;
  const extended = extendChain(chain, toSegment(descriptor), { nextRules, snapshots, retired });
  return { ...extended, generation, version };
}

/**
 * Throws if another cluster has taken over the servers' addresses. etcd and ZooKeeper keep clusters apart, so
 * the client would otherwise see only an empty register, and wait for a rebuild that never comes.
 */
async function assertNotReplaced(servers: Servers, { clusterId }: Chain): Promise<void> {
  const statuses = valuesIn(await askStatus(servers)).filter(({ generation }) => generation !== undefined);
  const found = statuses[0]?.clusterId;
  if (found === undefined || statuses.some((status) => status.clusterId === clusterId)) return;
  throw refusal('E_WRONG_CLUSTER', {
    message: `The LogServers belong to cluster ${found}, but the configuration is for cluster ${clusterId}.`,
    context: { found, configured: clusterId },
  });
}

function sameRecord(a: CloseRecord, b: CloseRecord): boolean {
  return a.end === b.end && a.successor.logletId === b.successor.logletId;
}

/**
 * Returns any intact copy of the successor. Any copy will do, because the descriptor is identical on every
 * store.
 */
async function readState(servers: Servers, { successor }: CloseRecord): Promise<LogletState | undefined> {
  const { logletId, nodeset } = successor;
  const members = nodeset.map(({ serverId }) => serverId);
  const replies = await askStates(servers, members, logletId);
  return valuesIn(replies).find(
    ({ descriptor, descriptorDigest: claimed }) =>
      descriptor.logletId === logletId && descriptorDigest(descriptor) === claimed,
  );
}
