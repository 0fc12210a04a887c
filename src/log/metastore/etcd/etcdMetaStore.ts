import { PortError } from '../../../core/errors.ts';
import type { ClusterId, LogId } from '../../../core/ids.ts';
import { type Chain, type ChainIdentity, identityOf } from '../../../core/native/chain.ts';
import { compareMoments } from '../../../core/native/generation.ts';
import {
  assertRoom,
  encodeWithin,
  type RegisterLimit,
  requiredRoom,
  tooLarge,
} from '../../../core/native/registerSize.ts';
import type { CompareAndSetOutcome, HealthOptions, MetaStore, MetaStoreHealth } from '../../metaStore.ts';
import { holds } from '../sameCluster.ts';
import { EtcdError, translate, translated } from './failures.ts';
import { EtcdGateway, type GatewayOptions, MAX_REQUEST_BYTES } from './gateway.ts';
import { checkHealth } from './health.ts';
import { EtcdRegisters, type KeyRevision } from './registers.ts';

export interface EtcdMetaStoreOptions extends GatewayOptions {
  /**
   * Every key starts with this prefix and a slash. The prefix must start with a slash and must not end with
   * one.
   */
  readonly prefix: string;
  readonly clusterId?: ClusterId;
}

/** The overhead of a request beyond its value: keys, comparisons and framing. */
const AROUND_BYTES = 8 * 1024;
/** Room for the next segment, and for the few pages by which the probe itself may grow etcd's database. */
const QUOTA_MARGIN_BYTES = 32 * 1024;

/**
 * Registers in etcd (3.4 and later), over its JSON gateway: one key for each log. See
 * docs/internals/formats.md.
 */
export class EtcdMetaStore implements MetaStore {
  readonly description;
  readonly #limit: RegisterLimit;
  readonly #members: GatewayOptions['members'];
  readonly #prefix: string;
  readonly #gateway: EtcdGateway;
  readonly #registers: EtcdRegisters;

  constructor(options: EtcdMetaStoreOptions) {
    this.#limit = { of: 'etcd', bytes: (options.maxRequestBytes ?? MAX_REQUEST_BYTES) - AROUND_BYTES };
    this.#members = options.members;
    this.#prefix = options.prefix;
    this.description = { kind: 'etcd', endpoints: options.endpoints, registerLimit: this.#limit };
    this.#gateway = new EtcdGateway(options);
    this.#registers = new EtcdRegisters(this.#gateway, options.prefix, options.clusterId);
  }

  get(logId: LogId): Promise<Chain | undefined> {
    return translated(`get ${logId}`, async () =>
      this.#registers.decode(logId, await this.#registers.read(logId)),
    );
  }

  async list(): Promise<LogId[]> {
    return [...(await this.marks()).keys()];
  }

  marks(): Promise<ReadonlyMap<LogId, string>> {
    return translated('list', async () => {
      await this.#registers.assertOurs();
      return await this.#registers.marks();
    });
  }

  async compareAndSet(
    logId: LogId,
    expected: ChainIdentity | undefined,
    chain: Chain,
  ): Promise<CompareAndSetOutcome> {
    const text = encodeWithin(this.#limit, logId, chain);
    const sizeBytes = Buffer.byteLength(text);
    this.#registers.assertBelongs(chain.clusterId);
    if (sizeBytes > this.#limit.bytes)
      throw tooLarge(this.#limit, logId, sizeBytes, `the limit is ${this.#limit.bytes}`);
    try {
      return await compareAndSet(this.#registers, expected, { chain, text });
    } catch (error) {
      this.#throwIfTooLarge(error, logId, sizeBytes);
      throw translate(`compareAndSet ${logId}`, error);
    }
  }

  /**
   * Also checks that the chain can still grow, so that a log is not sealed and then left without room for its
   * next segment.
   */
  proveWritable(logId: LogId, planned?: Chain): Promise<void> {
    return translated(`prove writable ${logId}`, async () => {
      const { written, cluster } = await this.#registers.readForChange(logId);
      this.#registers.checkCluster(cluster);
      // Measure the value that this version would write. An earlier release may have stored a much larger
      // one.
      const chain = planned ?? this.#registers.decodeIntact(logId, written);
      if (chain !== undefined) assertRoom(chain, this.#limit, 'The register was not changed.');
      const sizeBytes = chain === undefined ? 0 : Buffer.byteLength(encodeWithin(this.#limit, logId, chain));
      const marginBytes = Math.min(QUOTA_MARGIN_BYTES, requiredRoom(this.#limit));
      await this.#registers.probe(logId, sizeBytes + marginBytes).catch((error: unknown) => {
        this.#throwIfTooLarge(error, logId, sizeBytes);
        throw error;
      });
      this.#registers.decode(logId, written);
    });
  }

  async *history(logId: LogId, after?: ChainIdentity): AsyncIterable<Chain> {
    const registers = this.#registers;
    const subject = `history ${logId}`;
    const revisions = await translated(subject, () => revisionsAfter(registers, logId, after));
    for (const revision of revisions) {
      const chain = await translated(subject, async () => {
        const written = await registers.writtenAt(logId, revision);
        return revision === revisions.at(-1)
          ? registers.decode(logId, written)
          : registers.decodeIntact(logId, written);
      });
      // Skip a value that is damaged, or that was compacted after it was listed.
      if (chain !== undefined) yield chain;
    }
  }

  getRestore(): Promise<string | undefined> {
    return translated('get the restore', () => this.#registers.readRestore());
  }

  async compareAndSetRestore(expected: string | undefined, text: string): Promise<boolean> {
    try {
      return await this.#registers.changeRestore(expected, text);
    } catch (error) {
      throw translate('set the restore', error, error instanceof EtcdError && error.effect !== 'notDone');
    }
  }

  health({ comparesMembers }: HealthOptions = {}): Promise<MetaStoreHealth> {
    const compared = comparesMembers ? { prefix: this.#prefix } : undefined;
    return checkHealth(this.#gateway, this.description.endpoints, () => this.list(), this.#members, compared);
  }

  async close(): Promise<void> {
    await this.#gateway.close();
  }

  /** etcd does not report its limit, so the configured one may be too high. */
  #throwIfTooLarge(error: unknown, logId: LogId, sizeBytes: number): void {
    if (error instanceof EtcdError && error.reason === 'tooLarge')
      throw tooLarge(this.#limit, logId, sizeBytes, 'etcd refused it');
  }
}

/**
 * The revisions of the values that were written after `after`, oldest first. The search runs backwards from
 * the newest value, because etcd may have been restored from an older state and then reuses revisions for
 * other values.
 */
async function revisionsAfter(
  registers: EtcdRegisters,
  logId: LogId,
  after: ChainIdentity | undefined,
): Promise<bigint[]> {
  const revisions: bigint[] = [];
  let later = 0;
  for await (const written of registers.newestFirst(logId)) {
    const chain = after && registers.decodeIntact(logId, written);
    if (chain !== undefined && holds(chain, after)) return revisions.reverse();
    revisions.push(written.place);
    if (after === undefined || (chain !== undefined && compareMoments(chain, after) >= 0))
      later = revisions.length;
  }
  return revisions.slice(0, later).reverse();
}

/**
 * Another client may rewrite the same value, or write the cluster's first register. Neither is a conflict, so
 * a few retries suffice.
 */
const TRIES = 8;

/**
 *   1. Read the register. If it does not hold the expected value, report a conflict and send nothing.
 *   2. Send the transaction once. It compares both revision and value, so it can replace only the value that
 *      was read.
 *   3. If the comparison fails, read again. The same value at another revision is not a conflict, so retry
 *      with that revision.
 *   4. If there is no response, inspect the writes since the read. Only our value, or another client's later
 *      value in its place, settles the outcome. An unchanged register proves nothing, because a delayed write
 *      may still arrive.
 */
async function compareAndSet(
  registers: EtcdRegisters,
  expected: ChainIdentity | undefined,
  { chain, text }: { readonly chain: Chain; readonly text: string },
): Promise<CompareAndSetOutcome> {
  const { logId } = chain;
  for (let tries = 0; tries < TRIES; tries += 1) {
    const before = await registers.readForChange(logId);
    registers.checkCluster(before.cluster, chain.clusterId);
    const current =
      expected === undefined
        ? registers.decodeIntact(logId, before.written)
        : registers.decode(logId, before.written);
    if (!holds(current, expected)) return { outcome: 'conflict', current };
    try {
      if (await registers.change(before, chain, text)) return { outcome: 'installed' };
    } catch (error) {
      if (!(error instanceof EtcdError) || error.effect === 'notDone') throw error;
      const since = await writtenSince(registers, before.written, chain).catch(() => undefined);
      if (since === undefined) throw translate(`compareAndSet ${logId}`, error, true);
      return since === 'ours' ? { outcome: 'installed' } : { outcome: 'conflict', current: since };
    }
  }
  throw new PortError('unavailable', {
    subject: `etcd compareAndSet ${logId}`,
    message: `the same value was rewritten concurrently ${TRIES} times`,
  });
}

/**
 * Returns `'ours'` if our value was written, the newest value if another write won, or `undefined` if the
 * outcome cannot be determined.
 */
async function writtenSince(
  registers: EtcdRegisters,
  before: KeyRevision | undefined,
  chain: Chain,
): Promise<Chain | 'ours' | undefined> {
  const ours = identityOf(chain);
  let newest: Chain | undefined;
  for await (const written of registers.newestFirst(chain.logId)) {
    const value = registers.decodeIntact(chain.logId, written);
    if (holds(value, ours)) return 'ours';
    if (before !== undefined && written.place <= before.place)
      return written.place === before.place && written.text === before.text ? newest : undefined;
    newest ??= value;
    // We wrote to an empty register and have now seen every value that it ever held.
    if (written.count === 1n && before === undefined) return newest;
  }
  return undefined;
}
