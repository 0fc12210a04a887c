import type { LogId, LogletId, Position, ServerId, StoreId } from '../../../src/core/ids.ts';
import type { Chain, Entry, Segment } from '../../../src/core/native/chain.ts';
import type { Descriptor } from '../../../src/core/native/descriptor.ts';
import { containsCommitQuorum, isSealQuorum, quorumSystem } from '../../../src/core/quorum.ts';
import type { StripePart } from '../../../src/log/logServer.ts';
import type { Write } from '../../../src/log/server/store.ts';
import { isEarlier, isSame } from './generations.ts';

/** An entry that was acknowledged as being in the log. */
export interface Acked {
  readonly logId: LogId;
  readonly position: Position;
  readonly payload: string;
  readonly at: number;
  readonly logletId?: LogletId;
}

/** An entry that was served to a reader. */
export interface Served {
  readonly logId: LogId;
  readonly position: Position;
  readonly payload: string;
  readonly at: number;
  readonly reader: string;
}

export interface InstalledChain {
  /** The MetaStore that holds the register. */
  readonly metaStore: string;
  readonly chain: Chain;
  readonly at: number;
  /** How many stores of the last segment's nodeset held its descriptor at that moment. */
  readonly provisionedOn: number;
}

export interface TailClaim {
  readonly logId: LogId;
  readonly kind: string;
  readonly tail: Position;
  /** The exclusive end of the positions that were acknowledged before the request. */
  readonly ackedBefore: Position;
  readonly askedAt: number;
  readonly at: number;
}

/** A restore point that was shown to be consistent, and the time at which its command began. */
export interface ShownPoint {
  readonly ends: ReadonlyMap<LogId, Position>;
  readonly beganAt: number;
}

/** The steps of a reconfiguration, as the disks and registers see them. */
export const MOMENTS = [
  'provisioned',
  'sealed',
  'installed',
  'activated',
  'active',
  'active',
  'stored',
] as const;
export type Moment = (typeof MOMENTS)[number];

/** What really happened to one loglet, whether or not any server remembers it. */
export interface LogletTruth {
  readonly descriptor: Descriptor;
  readonly activated: Set<ServerId>;
  readonly sealed: Set<ServerId>;
  /** When its activation reached a commit quorum, if it did. */
  activeSince?: number;
  sealedSince?: number;
}

/**
 * Observes the system from outside and records what really happened: every disk write, every response that a
 * server sent (whether or not it arrived), and every register update.
 */
export class Oracle {
  readonly acked: Acked[] = [];
  readonly served: Served[] = [];
  /** Payloads that were reported as definitely not appended. */
  readonly denied: { readonly logId: LogId; readonly payload: string; readonly at: number }[] = [];
  readonly installed: InstalledChain[] = [];
  readonly tails: TailClaim[] = [];
  readonly points: ShownPoint[] = [];
  /**
   * For each payload, the last position of each log that its writer had read or had been told of before
   * writing it.
   */
  readonly seenBefore = new Map<string, ReadonlyMap<LogId, Position>>();
  readonly loglets = new Map<LogletId, LogletTruth>();
  /** When each key was first written to the repository. */
  readonly writtenAt = new Map<string, number>();
  /** Violations that were detected as they happened. */
  readonly violations: { readonly invariant: string; readonly message: string; readonly at: number }[] = [];
  /** Called at every moment at which a disaster could strike. */
  onMoment: (kind: Moment) => void = () => {};
  /** Entries of loglets of which no trace remains (`forgotten.ts`). */
  readonly forgotten = new Set<string>();
  readonly #elapsed: () => number;
  readonly #ackedTail = new Map<LogId, Position>();
  readonly #parts = new Map<string, Map<number, Uint8Array[]>>();
  readonly #trims = new Map<LogId, Position>();
  readonly #newest = new Map<LogId, Chain>();

  constructor(elapsed: () => number) {
    this.#elapsed = elapsed;
  }

  violate(invariant: string, message: string): void {
    this.violations.push({ invariant, message, at: this.#elapsed() });
  }

  /** Records writes to a store's disk. */
  wrote(serverId: ServerId, storeId: StoreId, writes: readonly Write[]): void {
    for (const write of writes) {
      if (write.write === 'descriptor') {
        this.#provisioned(write.descriptor);
        this.onMoment('provisioned');
      } else if (write.write === 'entry') this.onMoment('stored');
      else if (write.write === 'loglet') this.#marked(serverId, storeId, write.record);
    }
  }

  written(key: string): void {
    if (!this.writtenAt.has(key)) this.writtenAt.set(key, this.#elapsed());
  }

  /** `from` gives the loglet that assigned the position, and the log's trim point when the append began. */
  ack(
    logId: LogId,
    position: Position,
    payload: string,
    from?: { readonly logletId: LogletId; readonly trimPoint: Position },
  ): void {
    const at = this.#elapsed();
    this.acked.push({ logId, position, payload, at, ...(from && { logletId: from.logletId }) });
    const tail = this.#ackedTail.get(logId) ?? 0n;
    if (position >= tail) this.#ackedTail.set(logId, position + 1n);
    // A trim may remove a position that was determined but not yet acknowledged. It must not remove a
    // position that did not exist yet.
    if (from !== undefined && position < from.trimPoint)
      this.violate(
        '9 nothing is born trimmed',
        `position ${position} of log ${logId} was given when the trim point was ${from.trimPoint}`,
      );
  }

  /**
   * Records one stripe's acknowledgement. Returns the whole batch once every stripe has acknowledged its
   * part.
   */
  ackPart(logletId: LogletId, { stripe, from, count }: StripePart, own: readonly Uint8Array[]): Uint8Array[] {
    const descriptor = this.loglets.get(logletId)?.descriptor;
    const stripes = descriptor?.sequencer.stripes?.length;
    const parts = this.#parts.get(`${logletId} ${from}`) ?? new Map<number, Uint8Array[]>();
    this.#parts.set(`${logletId} ${from}`, parts.set(stripe, [...own]));
    if (descriptor === undefined || parts.size !== stripes) return [];
    const first = Number(from - descriptor.start);
    return Array.from({ length: count }).flatMap((_, at) => parts.get((first + at) % stripes)?.shift() ?? []);
  }

  serve(logId: LogId, entry: Entry, reader: string): void {
    const payload = textOf(entry.payload);
    this.served.push({ logId, position: entry.position, payload, at: this.#elapsed(), reader });
  }

  deny(logId: LogId, payload: string): void {
    this.denied.push({ logId, payload, at: this.#elapsed() });
  }

  claimTail(claim: Omit<TailClaim, 'at'>): void {
    this.tails.push({ ...claim, at: this.#elapsed() });
  }

  install(metaStore: string, chain: Chain, provisionedOn: number): void {
    this.installed.push({ metaStore, chain, at: this.#elapsed(), provisionedOn });
    this.onMoment('installed');
    const newest = this.#newest.get(chain.logId);
    if (newest === undefined || !isEarlier(chain.generation, newest.generation))
      this.#newest.set(chain.logId, chain);
    if (chain.trimPoint > this.trimPoint(chain.logId)) this.#trims.set(chain.logId, chain.trimPoint);
  }

  ackedTail(logId: LogId): Position {
    return this.#ackedTail.get(logId) ?? 0n;
  }

  /** The highest trim point that any register ever held. */
  trimPoint(logId: LogId): Position {
    return this.#trims.get(logId) ?? 0n;
  }

  /**
   * Whether a trim had removed the position by the time `before`. A trim point written by a recovery does not
   * count as a trim.
   */
  wasTrimmed(logletId: LogletId, position: Position, before: number): boolean {
    return this.installed.some(({ metaStore, chain, at }, index) => {
      if (at > before || chain.trimPoint <= position) return false;
      const replaced = this.installed
        .slice(0, index)
        .findLast((one) => one.metaStore === metaStore && one.chain.logId === chain.logId)?.chain;
      return (
        replaced !== undefined &&
        replaced.trimPoint <= position &&
        isSame(replaced.generation, chain.generation) &&
        replaced.segments.some((segment) => segment.logletId === logletId)
      );
    });
  }

  /**
   * The trim point in the newest register of the loglet's log. A recovery that lost the end of the log may
   * have lost its trim point too.
   */
  trimPointOf(logletId: LogletId): Position {
    const log = this.loglets.get(logletId)?.descriptor.logId;
    return (log && this.#newest.get(log)?.trimPoint) ?? 0n;
  }

  wasActive(logletId: LogletId, before = Number.POSITIVE_INFINITY): boolean {
    const since = this.loglets.get(logletId)?.activeSince;
    return since !== undefined && since <= before;
  }

  wasSealed(logletId: LogletId): boolean {
    return this.loglets.get(logletId)?.sealedSince !== undefined;
  }

  /** The value that a register held at a moment. */
  registerAt(metaStore: string, logId: LogId, at = Number.POSITIVE_INFINITY): Chain | undefined {
    return this.installed.findLast(
      (one) => one.metaStore === metaStore && one.chain.logId === logId && one.at <= at,
    )?.chain;
  }

  #provisioned(descriptor: Descriptor): void {
    if (!this.loglets.has(descriptor.logletId))
      this.loglets.set(descriptor.logletId, { descriptor, activated: new Set(), sealed: new Set() });
  }

  #marked(
    serverId: ServerId,
    storeId: StoreId,
    record: { readonly logletId: LogletId; readonly activatedAt?: number; readonly sealed: boolean },
  ): void {
    const truth = this.loglets.get(record.logletId);
    if (truth === undefined) return;
    const { descriptor } = truth;
    if (!descriptor.nodeset.some((member) => member.storeId === storeId)) return;
    const system = quorumSystem(descriptor.durability, descriptor.nodeset);
    if (record.activatedAt !== undefined && !truth.activated.has(serverId)) {
      truth.activated.add(serverId);
      this.onMoment('activated');
      if (truth.activeSince === undefined && containsCommitQuorum(system, truth.activated)) {
        truth.activeSince = this.#elapsed();
        this.onMoment('active');
      }
    }
    if (record.sealed && !truth.sealed.has(serverId)) {
      truth.sealed.add(serverId);
      this.onMoment('sealed');
      if (truth.sealedSince === undefined && isSealQuorum(system, truth.sealed))
        truth.sealedSince = this.#elapsed();
    }
  }
}

export function textOf(payload: Uint8Array): string {
  return decoder.decode(payload);
}

const decoder = new TextDecoder();

/** The segments of a chain by loglet. */
export function segmentsById(chain: Chain): Map<LogletId, Segment> {
  return new Map(chain.segments.map((segment) => [segment.logletId, segment]));
}
