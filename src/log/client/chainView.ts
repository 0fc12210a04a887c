import { type Chain, chainDigest, chainProblems, extendChain, lastSegment } from '../../core/chain.ts';
import { descriptorDigest, toSegment } from '../../core/descriptor.ts';
import { attempt, DrError, isPortError, type PortError } from '../../core/errors.ts';
import { compareGenerations, compareMoments, describeGeneration } from '../../core/generation.ts';
import type { LogId, ServerId } from '../../core/ids.ts';
import type { CloseRecord, LogletState } from '../../core/logletState.ts';
import type { Reporter } from '../../system/ports.ts';
import type { LogServer } from '../LogServer.ts';
import type { ChainCache, MetaStore } from '../MetaStore.ts';
import { askStates } from './loglets/loglet.ts';
import { openLoglet } from './loglets/loglets.ts';

/** What a look at the register gave. All but `read` leave the chain known before as it was. */
type RegisterRead =
  | { readonly kind: 'read'; readonly chain: Chain }
  | { readonly kind: 'empty' }
  | { readonly kind: 'older'; readonly chain: Chain }
  | { readonly kind: 'different'; readonly chain: Chain }
  | { readonly kind: 'unavailable'; readonly error: PortError };

/**
 * The chain as this client knows it. It only moves forward, by generation and then by version: an empty register
 * where there was a chain is a lost MetaStore, and an older one is a restored backup; neither hides a segment.
 */
export class ChainView {
  readonly #logId: LogId;
  readonly #metaStore: MetaStore;
  readonly #cache: ChainCache | undefined;
  readonly #reporter: Reporter;
  readonly #follow: (chain: Chain) => Promise<Chain>;
  readonly #assertUnknown: () => Promise<void>;
  #known: Chain | undefined;
  /** Further than the one known, by close records alone. Never cached, never compared with the register. */
  #followed: Chain | undefined;
  #cacheRead = false;

  constructor(deps: {
    logId: LogId;
    metaStore: MetaStore;
    cache: ChainCache | undefined;
    reporter: Reporter;
    /** Where the log went on since a chain was read, by what its servers say. */
    follow?: (chain: Chain) => Promise<Chain>;
    /** Throws where servers have a log that has no register: that one is lost, and the log is there. */
    assertUnknown?: () => Promise<void>;
  }) {
    this.#logId = deps.logId;
    this.#metaStore = deps.metaStore;
    this.#cache = deps.cache;
    this.#reporter = deps.reporter;
    this.#follow = deps.follow ?? (async (chain) => chain);
    this.#assertUnknown = deps.assertUnknown ?? (async () => {});
  }

  get known(): Chain | undefined {
    return this.#known;
  }

  /** The newest chain that can be had: from the register, else the one known. For appends and reads. */
  async usable(): Promise<Chain> {
    return this.#furthest() ?? this.refreshed();
  }

  /** As `usable`, after a look at the register; where that does not help, at the close records of the last loglet. */
  async refreshed(): Promise<Chain> {
    const observed = await this.observe();
    const furthest = this.#furthest();
    if (furthest === undefined)
      throw observed.kind === 'unavailable' ? metaStoreFailed(observed.error) : await this.#unknown();
    if (observed.kind === 'read') return furthest;
    this.#followed = await this.#follow(furthest);
    return this.#followed;
  }

  #furthest(): Chain | undefined {
    const [known, followed] = [this.#known, this.#followed];
    if (known === undefined || followed === undefined) return known;
    return compareMoments(followed, known) > 0 ? followed : known;
  }

  /** The register's value, linearizable, or an error that says why nothing may be built on it. */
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
    await this.#assertUnknown();
    return new DrError('E_UNKNOWN_LOG', { message: `The MetaStore has no chain of log ${this.#logId}.` });
  }

  async observe(): Promise<RegisterRead> {
    await this.#readCache();
    let chain: Chain | undefined;
    try {
      chain = await this.#metaStore.get(this.#logId);
    } catch (error) {
      if (!isPortError(error)) throw error;
      return { kind: 'unavailable', error };
    }
    return chain === undefined ? { kind: 'empty' } : this.learn(chain);
  }

  /** Takes a value that was read from the register, or installed in it, if it is not behind the one known. */
  async learn(chain: Chain): Promise<RegisterRead> {
    const problems = chainProblems(chain);
    if (problems.length > 0)
      throw new DrError('E_CONTRADICTION', {
        message: `The register of log ${this.#logId} holds a malformed chain: ${problems.join(' ')}`,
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
    if (this.#cacheRead || this.#cache === undefined) return;
    this.#cacheRead = true;
    try {
      const cached = await this.#cache.load(this.#logId);
      if (cached !== undefined && (this.#known === undefined || compareMoments(cached, this.#known) > 0))
        this.#known = cached;
    } catch (error) {
      if (!isPortError(error)) throw error;
      this.#reporter.warn(`The cached chain of log ${this.#logId} is not used: ${error.message}`);
    }
  }

  async #save(chain: Chain): Promise<void> {
    const error = await attempt(async () => await this.#cache?.save(chain));
    if (isPortError(error))
      this.#reporter.warn(`The chain of log ${this.#logId} could not be cached: ${error.message}`);
  }
}

export const REGISTER_DAMAGED = 'Run `vlog-dr rebuild-metastore --from-loglets`: the loglets have the chain.';

/** `truth` says what is true of the log. */
export function metaStoreFailed(
  error: PortError,
  effect = 'Nothing was changed; appends go on with the chain known.',
): DrError {
  switch (error.failure) {
    case 'denied':
      return new DrError('E_DENIED', {
        message: `The MetaStore denied it (${error.message}). ${effect}`,
        cause: error,
      });
    case 'corrupt':
      return new DrError('E_CORRUPT', {
        message: `The MetaStore's own data is damaged (${error.message}). ${effect}`,
        hint: REGISTER_DAMAGED,
        cause: error,
      });
    default:
      return new DrError('E_METASTORE_UNAVAILABLE', {
        message: `The MetaStore did not answer (${error.message}). ${effect}`,
        cause: error,
      });
  }
}

function metaStoreLost(known: Chain): DrError {
  return new DrError('E_METASTORE_LOST', {
    message: `The register of log ${known.logId} is empty, and this client knows its version ${known.version}. The log is unchanged; it cannot be reconfigured until its chain is rebuilt.`,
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
      ? `The register of log ${observed.chain.logId} holds ${name(observed.chain)}; this client has read ${name(known)} before.`
      : `The register of log ${observed.chain.logId} holds another ${name(observed.chain)} than this client has read before.`;
  return new DrError('E_STALE_REGISTER', {
    message: `${message} Nothing was changed.`,
    context: { registerVersion: observed.chain.version, knownVersion: known?.version },
  });
}

type Servers = ReadonlyMap<ServerId, LogServer>;

/**
 * Where a log has gone on since a chain was read, as its servers tell it: a close record is written once a later loglet
 * is active on a commit quorum, and names the next one, whose descriptor says the rest. What this gives was in the
 * register, but is not its value: a trim, or a store that was retired, is not seen. For appends and reads only.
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
  const { copies } = await openLoglet(last, servers).states();
  const records = copies.flatMap(({ state }) => state.close ?? []);
  const [record] = records;
  // Two that differ were written by two control planes: which of them was right is for a recovery to say.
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

function sameRecord(a: CloseRecord, b: CloseRecord): boolean {
  return a.end === b.end && a.successor.logletId === b.successor.logletId;
}

/** Any sound copy of the successor: a descriptor is the same bytes on every store. */
async function readState(servers: Servers, { successor }: CloseRecord): Promise<LogletState | undefined> {
  const { logletId, nodeset } = successor;
  const members = nodeset.map(({ serverId }) => serverId);
  const replies = await askStates(servers, members, logletId);
  return replies
    .flatMap((reply) => (reply.kind === 'yes' ? [reply.value] : []))
    .find(
      ({ descriptor, descriptorDigest: claimed }) =>
        descriptor.logletId === logletId && descriptorDigest(descriptor) === claimed,
    );
}
