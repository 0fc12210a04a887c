import { type Chain, type ChainIdentity, identityOf } from '../../../core/chain.ts';
import { encodeRegister } from '../../../core/codec/chain.ts';
import { DrError, PortError } from '../../../core/errors.ts';
import { compareMoments } from '../../../core/generation.ts';
import type { ClusterId, LogId } from '../../../core/ids.ts';
import type { CompareAndSetOutcome, MetaStore, MetaStoreHealth } from '../../MetaStore.ts';
import { holds, orDamaged } from '../sameCluster.ts';
import { EtcdError, translate, translated } from './failures.ts';
import { EtcdGateway, type GatewayOptions } from './gateway.ts';
import { checkHealth } from './health.ts';
import { type Before, EtcdRegisters, type Written } from './registers.ts';

export interface EtcdMetaStoreOptions extends GatewayOptions {
  /** All keys begin with it and a slash; it begins with a slash and does not end with one. */
  readonly prefix: string;
  readonly clusterId?: ClusterId;
  /** etcd's own `--max-request-bytes`, when it is not the usual one. */
  readonly maxRequestBytes?: number;
}

/** etcd's default limit of a request. */
const MAX_REQUEST_BYTES = 1_572_864;
/** Keys, compares and framing around the value. */
const AROUND_BYTES = 8 * 1024;
/** What one reconfiguration may add: the largest nodeset, with long names. */
const ROOM_BYTES = 64 * 1024;
/** The next segment, and the few pages by which the probe itself may grow etcd's database. */
const QUOTA_MARGIN_BYTES = 32 * 1024;

/** Registers in etcd (3.4 and later), over its JSON gateway: one key for each log. See docs/formats.md. */
export class EtcdMetaStore implements MetaStore {
  readonly description;
  readonly #options: EtcdMetaStoreOptions;
  readonly #gateway: EtcdGateway;
  readonly #registers: EtcdRegisters;

  constructor(options: EtcdMetaStoreOptions) {
    this.#options = options;
    this.description = { kind: 'etcd', endpoints: options.endpoints };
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
    const text = encodeRegister(logId, chain);
    this.#registers.assertBelongs(chain.clusterId, this.#options.clusterId);
    this.#assertFits(logId, Buffer.byteLength(text), 0);
    try {
      return await compareAndSet(this.#registers, expected, { chain, text });
    } catch (error) {
      if (error instanceof EtcdError && error.reason === 'tooLarge')
        throw tooLarge(logId, Buffer.byteLength(text), 'etcd refused it');
      throw translate(`compareAndSet ${logId}`, error);
    }
  }

  /** Also that the chain may still grow: a log must not be sealed and then have no room for its next segment. */
  proveWritable(logId: LogId): Promise<void> {
    return translated(`prove writable ${logId}`, async () => {
      const { written, cluster } = await this.#registers.readForChange(logId);
      this.#registers.checkCluster(cluster, this.#options.clusterId);
      const sizeBytes = Buffer.byteLength(written?.text ?? '');
      this.#assertFits(logId, sizeBytes, ROOM_BYTES);
      await this.#registers.probe(logId, sizeBytes + QUOTA_MARGIN_BYTES);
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
          : sound(registers, logId, written);
      });
      // Compacted since it was found, or damaged.
      if (chain !== undefined) yield chain;
    }
  }

  health(): Promise<MetaStoreHealth> {
    return checkHealth(this.#gateway, this.#options.endpoints, () => this.list());
  }

  async close(): Promise<void> {
    await this.#gateway.close();
  }

  #assertFits(logId: LogId, sizeBytes: number, roomBytes: number): void {
    const most = (this.#options.maxRequestBytes ?? MAX_REQUEST_BYTES) - AROUND_BYTES;
    if (sizeBytes + roomBytes <= most) return;
    const room = roomBytes > 0 ? ` and needs room for ${roomBytes} more` : '';
    throw tooLarge(logId, sizeBytes, `it has${room}, and etcd takes ${most}`);
  }
}

/** The value, unless it is damaged: then it is as good as none. */
function sound(registers: EtcdRegisters, logId: LogId, written: Written | undefined): Chain | undefined {
  try {
    return registers.decode(logId, written);
  } catch (error) {
    return orDamaged(error);
  }
}

/**
 * Where the values lie that were written after this one, oldest first. Looked for from the newest back: etcd may have
 * begun anew from an older state, and then a revision comes again with another value.
 */
async function revisionsAfter(
  registers: EtcdRegisters,
  logId: LogId,
  after: ChainIdentity | undefined,
): Promise<bigint[]> {
  const revisions: bigint[] = [];
  let later = 0;
  for await (const written of registers.newestFirst(logId)) {
    const chain = after && sound(registers, logId, written);
    if (chain !== undefined && holds(chain, after)) return revisions.reverse();
    revisions.push(written.place);
    if (after === undefined || (chain !== undefined && compareMoments(chain, after) >= 0))
      later = revisions.length;
  }
  return revisions.slice(0, later).reverse();
}

function tooLarge(logId: LogId, sizeBytes: number, why: string): DrError {
  return new DrError('E_CHAIN_TOO_LARGE', {
    message: `The chain of log ${logId} is too large for etcd: ${sizeBytes} bytes (${why}). Nothing was written, and the register is as it was.`,
    context: { logId, sizeBytes },
  });
}

/** Others may write the same value again, or be the first of the cluster: that is no conflict, and soon over. */
const TRIES = 8;

/**
 * 1. Read the register. Not the value expected: a conflict, nothing is sent.
 * 2. Send the transaction, once. It compares revision and value, so it can win over nothing but what was read.
 * 3. Refused: read again. The same value under another revision is no conflict, and is tried with the new one.
 * 4. No answer: look at what was written since. Only our value, or a later one of somebody else in its place, says
 *    what became of it; the register unchanged says nothing, for a delayed write may still come.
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
        ? sound(registers, logId, before.written)
        : registers.decode(logId, before.written);
    if (!holds(current, expected)) return { outcome: 'conflict', current };
    const isWritten = await send(registers, before, chain, text);
    if (typeof isWritten !== 'boolean') return isWritten;
    if (isWritten) return { outcome: 'installed' };
  }
  throw new PortError('unavailable', {
    subject: `etcd compareAndSet ${logId}`,
    message: `the same value was written again ${TRIES} times meanwhile. Nothing was written`,
  });
}

async function send(
  registers: EtcdRegisters,
  before: Before,
  chain: Chain,
  text: string,
): Promise<boolean | CompareAndSetOutcome> {
  try {
    return await registers.change(before, chain, text);
  } catch (error) {
    if (!(error instanceof EtcdError) || error.effect === 'notDone') throw error;
    return await settle(registers, before.written, chain, error);
  }
}

async function settle(
  registers: EtcdRegisters,
  before: Written | undefined,
  chain: Chain,
  lost: EtcdError,
): Promise<CompareAndSetOutcome> {
  const { logId } = chain;
  const subject = `compareAndSet ${logId}`;
  const since = await writtenSince(registers, before, chain).catch(() => undefined);
  if (since === 'ours') return { outcome: 'installed' };
  if (since === undefined) throw translate(subject, lost, true);
  return { outcome: 'conflict', current: since };
}

/** `undefined`: it cannot be told from here. */
async function writtenSince(
  registers: EtcdRegisters,
  before: Written | undefined,
  chain: Chain,
): Promise<Chain | 'ours' | undefined> {
  const ours = identityOf(chain);
  let newest: Chain | undefined;
  for await (const written of registers.newestFirst(chain.logId)) {
    const value = sound(registers, chain.logId, written);
    if (holds(value, ours)) return 'ours';
    if (before !== undefined && written.place <= before.place)
      return written.place === before.place && written.text === before.text ? newest : undefined;
    newest ??= value;
    // All that was ever written has been seen, and it was an empty register that we wrote to.
    if (written.count === 1n && before === undefined) return newest;
  }
  return undefined;
}
