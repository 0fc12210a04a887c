import type { Span } from '../../../core/archive.ts';
import { largest } from '../../../core/compare.ts';
import { attempt, DrError, ignorePortError, isPortError, PortError } from '../../../core/errors.ts';
import { canExtend } from '../../../core/restate/logs/endLog.ts';
import { makeLogletId } from '../../../core/restate/logs/loglets.ts';
import type { ArchivedRecord } from '../../../core/restate/restore/history.ts';
import { FEEDER_GENERATION, hasOwnSegment, SEED_AGAIN } from '../../../core/restate/standby/standby.ts';
import { CHAINS, type Chains, type Loglet } from '../../../core/restate/values.ts';
import { waitAtMost } from '../../../system/hedge.ts';
import type { ClusterView } from '../archive/clusterWatch.ts';
import type { RestateContext } from '../context.ts';
import { decodeChains, requireDecoded } from '../format/decode.ts';
import { patchChains } from '../format/encode.ts';
import { patchRegister } from '../registers/patch.ts';
import { splitBySize } from '../restore/records.ts';
import { readRegister } from './state.ts';

export type ReadRecords = (span: Span) => AsyncIterable<readonly ArchivedRecord[]>;

interface Position {
  readonly loglet: Loglet;
  /** Every record before this LSN is on a write quorum. */
  committed: bigint;
  /**
   * The next LSN of each node that was ahead of `committed`. A log-server refuses to store a record twice.
   */
  readonly ahead: ReadonlyMap<number, bigint>;
}

/** Offsets have 32 bits, so a loglet is replaced well before it is full. */
const MOST_RECORDS = 1n << 31n;
/** How long a write waits for the remaining nodes after it has reached a write quorum. */
const STRAGGLER_MS = 500;

/**
 * Acts as the sequencer of one log of a standby. Every LSN receives the record that it has in production, so
 * several feeders cannot contradict each other. After a failure, the next call reads its position from the
 * log-servers.
 */
export class LogFeeder {
  readonly #context: RestateContext;
  readonly #logId: number;
  #position: Position | undefined;

  constructor(context: RestateContext, logId: number) {
    this.#context = context;
    this.#logId = logId;
  }

  /** Resolves when every record before `end` is on a write quorum. */
  async feed(view: ClusterView, end: bigint, read: ReadRecords): Promise<void> {
    const known = this.#position;
    this.#position = undefined;
    const position = known && !isFull(known) ? known : await this.#locate(view, end);
    if (position === undefined) return;
    if (position.committed < end)
      for await (const records of read({ from: position.committed, to: end }))
        for (const batch of splitBySize(records)) await this.#store(view, position, batch);
    if (position.committed < end) throw this.#failure(`the archive lacks record ${position.committed}`);
    this.#position = position;
  }

  /** A node that has missed records skips them, as it does behind Restate's own sequencer. */
  async #store(view: ClusterView, position: Position, batch: readonly ArchivedRecord[]): Promise<void> {
    const { cluster, clock } = this.#context;
    const { loglet, committed, ahead } = position;
    if (batch[0]?.lsn !== committed) throw this.#failure(`the archive lacks record ${committed}`);
    // A write also declares that all earlier records are committed, so none may begin beyond `committed`.
    const split = batch.findIndex(({ lsn }) => lsn > committed && [...ahead.values()].includes(lsn));
    if (split > 0) {
      await this.#store(view, position, batch.slice(0, split));
      return await this.#store(view, position, batch.slice(split));
    }
    const stored: number[] = [];
    const hasQuorum = (): boolean => canExtend(loglet.replication, stored, view.nodes.nodes);
    const request = { firstOffset: committed - loglet.base + 1n, records: batch };
    let reason = 'too few of its log-servers are reachable';
    let onQuorum = (): void => {};
    const quorum = new Promise<void>((resolve) => {
      onQuorum = resolve;
    });
    const all = Promise.all(
      listHolders(view, loglet).map(async ({ id, address }) => {
        const hasBatch = (ahead.get(id) ?? 0n) > committed;
        const outcome = hasBatch || (await attempt(() => cluster.records.feed(address, loglet, request)));
        if (isPortError(outcome)) reason = outcome.message;
        else stored.push(id);
        if (hasQuorum()) onQuorum();
      }),
    );
    await Promise.race([quorum, all]);
    if (!hasQuorum()) throw this.#failure(reason);
    await waitAtMost(clock, STRAGGLER_MS, all);
    position.committed += BigInt(batch.length);
  }

  /**
   * Returns `undefined` if the log is sealed at `end` or later. A promotion may have sealed it, so it stays
   * sealed.
   */
  async #locate(view: ClusterView, end: bigint): Promise<Position | undefined> {
    const { cluster } = this.#context;
    const readLast = async () => this.#findLast(await readRegister(cluster, CHAINS, decodeChains));
    let last = await readLast();
    if (last.kind === 'replicated') {
      const { isSealed, ...position } = await this.#askHolders(view, last);
      if (position.committed >= end || !(isSealed || isFull(position))) return position;
      // Restate seals a loglet whose tail stays uneven. It also repairs the tail, and records the end in the
      // chain.
      await cluster.seal({ logId: this.#logId, reason: 'standby' });
      last = await readLast();
    }
    if (last.base >= end) return undefined;
    await patchRegister(this.#context, CHAINS, (bytes, version) => {
      const chains = requireDecoded(CHAINS, decodeChains(bytes));
      return patchChains(bytes, version, this.#extend(view, chains, end));
    });
    last = await readLast();
    if (last.kind !== 'replicated') throw this.#failure('it was sealed again');
    return await this.#askHolders(view, last);
  }

  #findLast({ logs }: Chains) {
    const segments = logs.get(this.#logId) ?? [];
    const last = segments.at(-1);
    if (last !== undefined && !hasOwnSegment(segments)) return last;
    throw new DrError('E_STANDBY', {
      message:
        `Log ${this.#logId} of the standby was extended by something else, so it no longer matches ` +
        'production.',
      hint: SEED_AGAIN,
    });
  }

  /** Replaces the seal marker with a loglet on all current log-servers. */
  #extend({ nodes }: ClusterView, chains: Chains, end: bigint): Chains['logs'] {
    const { kind, base, index } = this.#findLast(chains);
    if (kind !== 'sealed' || base >= end) return new Map();
    const nodeset = nodes.nodes.flatMap(({ id, storageState }) =>
      storageState === 'read-write' ? [id] : [],
    );
    const loglet: Loglet = {
      kind: 'replicated',
      base,
      index: index + 1,
      logletId: makeLogletId(this.#logId, index + 1),
      sequencer: { id: nodeset[0] ?? 1, generation: FEEDER_GENERATION },
      replication: chains.defaultReplication ?? { node: 1 },
      nodeset,
    };
    return new Map([[this.#logId, [...(chains.logs.get(this.#logId) ?? []).slice(0, -1), loglet]]]);
  }

  async #askHolders(view: ClusterView, loglet: Loglet): Promise<Position & { readonly isSealed: boolean }> {
    const { cluster } = this.#context;
    const answers = listHolders(view, loglet).map(async ({ id, address }) => {
      const found = await ignorePortError(() => cluster.copies(address, [loglet.logletId]));
      return found?.map((copy) => ({ ...copy, id })) ?? [];
    });
    const copies = (await Promise.all(answers)).flat();
    const isOnQuorum = (tail: bigint): boolean => {
      const ids = copies.flatMap(({ id, localTail }) => (localTail >= tail ? [id] : []));
      return canExtend(loglet.replication, ids, view.nodes.nodes);
    };
    if (!isOnQuorum(0n)) throw this.#failure('too few of its log-servers are reachable');
    const tails = copies.flatMap(({ localTail, knownGlobalTail, trimPoint }) => [
      isOnQuorum(localTail) ? localTail : 1n,
      knownGlobalTail,
      trimPoint + 1n,
    ]);
    return {
      loglet,
      committed: loglet.base + tails.reduce(largest) - 1n,
      ahead: new Map(copies.map(({ id, localTail }) => [id, loglet.base + localTail - 1n])),
      isSealed: copies.some(({ sealed }) => sealed),
    };
  }

  #failure(message: string): PortError {
    return new PortError('unavailable', { subject: `store the records of log ${this.#logId}`, message });
  }
}

function isFull({ committed, loglet }: Position): boolean {
  return committed - loglet.base >= MOST_RECORDS;
}

function listHolders({ reachable }: ClusterView, { nodeset }: Loglet): { id: number; address: string }[] {
  return [...reachable].flatMap(([id, address]) => (nodeset.includes(id) ? [{ id, address }] : []));
}
