import { holds, type Span } from '../../../src/core/archive.ts';
import { largest } from '../../../src/core/compare.ts';
import { DrError } from '../../../src/core/errors.ts';
import type { LogId, Position } from '../../../src/core/ids.ts';
import { clientPorts, readRegisters } from '../../../src/engines/native/cluster.ts';
import type { LogReader } from '../../../src/log/client/reader/logReader.ts';
import { VirtualLog } from '../../../src/log/client/virtualLog.ts';
import { forwardTo } from '../../support/forwardTo.ts';
import { Rng } from '../sim/rng.ts';
import { readAll } from './record.ts';
import type { Site } from './site.ts';
import type { BackupWorld } from './world.ts';

const IS_REPORTED = 'a replica equals a new one, or its reader reports the divergence';
const IS_TRUE = 'a reader reports the first position that differs';

/** A log as a new replica finds it. */
interface Reference {
  readonly texts: ReadonlyMap<Position, string>;
  readonly trimPoint: Position;
  /** The start of the last loglet, or the position after the last entry if that is higher. */
  readonly end: Position;
  readonly gaps: readonly Span[];
}

interface Replica {
  readonly logId: LogId;
  /** A running replica keeps its client and passes positions. The others restart with their saved cursor. */
  readonly kind: 'running' | 'restarted' | 'rarely started';
  reader: LogReader | undefined;
  /** The repository at the time of the last applied entry. A later one has no record of earlier clusters. */
  repositoryId?: string;
  applied: {
    readonly position: Position;
    readonly text: string;
    readonly cursor: string;
    readonly wasGap: boolean;
  }[];
  /** Whether an applied entry was seen to be cut off or replaced. A later trim must not hide that. */
  isOverwritten: boolean;
}

/** Applications that build their state from the logs, and live through all recoveries of a run. */
export class Replicas {
  readonly #world: BackupWorld;
  readonly #rng: Rng;
  readonly #replicas: readonly Replica[];
  #site: Site;
  #ports: ReturnType<Site['open']>;

  constructor(site: Site) {
    this.#world = site.world;
    this.#rng = new Rng(site.world.rng.below(2 ** 30), 'replicas');
    this.#site = site;
    this.#ports = site.open();
    const kinds = ['running', 'restarted', 'rarely started'] as const;
    this.#replicas = site.world.logIds.flatMap((logId) =>
      kinds.map((kind) => ({ logId, kind, reader: undefined, applied: [], isOverwritten: false })),
    );
  }

  /** Lets some replicas read, or all at the end of a run, and checks them. Nothing may append or trim meanwhile. */
  async catchUp(site: Site, { isFinal = false } = {}): Promise<void> {
    for (const replica of this.#replicas) {
      // A restore may bring back entries that an earlier recovery gave up.
      if (site !== this.#site) replica.isOverwritten = false;
      if (site.clusterId !== this.#site.clusterId || replica.kind !== 'running') replica.reader = undefined;
    }
    this.#site = site;
    this.#ports = site.open();
    const references = await readReferences(site);
    for (const replica of this.#replicas) {
      const reference = references.get(replica.logId);
      if (reference === undefined) continue;
      replica.isOverwritten ||= replica.applied.some((entry) => isOverwritten(entry, reference));
      const chance = replica.kind === 'rarely started' && replica.applied.length > 0 ? 0.2 : 0.7;
      if (isFinal || this.#rng.chance(chance)) await this.#run(replica, reference);
    }
  }

  /** A running client reaches the servers that have taken over the addresses. */
  #connect(logId: LogId): LogReader {
    return new VirtualLog({
      ...clientPorts(this.#ports),
      logId,
      metaStore: forwardTo(() => this.#ports.metaStore),
      logServers: forwardTo(() => this.#ports.logServers),
      archive: forwardTo(() => this.#ports.archive),
    }).reader();
  }

  async #run(replica: Replica, reference: Reference): Promise<void> {
    const world = this.#world;
    const name = `the ${replica.kind} replica of ${replica.logId}`;
    let error = await this.#read(replica, reference);
    if (error?.code === 'E_READER_DIVERGED') this.#checkAlarm(replica, reference, error);
    if (error?.code === 'E_TRIMMED' || error?.code === 'E_READER_DIVERGED') {
      replica.applied = [];
      replica.isOverwritten = false;
      error = await this.#read(replica, reference);
    }
    world.require(IS_TRUE, error === undefined, `${name} cannot read: ${error?.message}`);
    const differs = findDifference(replica, reference);
    world.require(
      IS_REPORTED,
      differs === undefined && !replica.isOverwritten,
      `${name} differs at ${differs ?? 'a trimmed position'}`,
    );
    const last = [...reference.texts.keys()].at(-1) ?? -1n;
    world.require(
      IS_REPORTED,
      (replica.applied.at(-1)?.position ?? -1n) >= last,
      `${name} stops before ${last}`,
    );
  }

  /** Reads to the end, and skips the positions that a new replica cannot read either. */
  async #read(replica: Replica, { texts, gaps, trimPoint, end }: Reference): Promise<DrError | undefined> {
    const { applied, logId } = replica;
    const usesCursor = replica.reader === undefined;
    const reader = replica.reader ?? this.#connect(logId);
    const last = applied.at(-1);
    for (let from = last && last.position + 1n; ; ) {
      const after = usesCursor ? applied.at(-1)?.cursor : undefined;
      try {
        for await (const entries of reader.readAvailable({ after, ...(from !== undefined && { from }) }))
          for (const { position, payload, cursor } of entries) {
            applied.push({
              position,
              cursor,
              text: Buffer.from(payload).toString(),
              wasGap: holds(gaps, position),
            });
            from = position + 1n;
            replica.reader = reader;
            replica.repositoryId = this.#site.bucket.repositoryId;
          }
        return undefined;
      } catch (error) {
        if (!(error instanceof DrError)) throw error;
        // A running client starts at the trim point that it knows, which a recovery may have lowered since.
        if (from === undefined && error.code === 'E_POSITIONS_LOST' && texts.has(trimPoint)) {
          from = trimPoint;
          continue;
        }
        from ??= trimPoint;
        if (
          error.code === 'E_READER_DIVERGED' ||
          error.code === 'E_TRIMMED' ||
          texts.has(from) ||
          from >= end
        )
          return error;
        from += 1n;
      }
    }
  }

  #checkAlarm(replica: Replica, reference: Reference, { context, message }: DrError): void {
    const world = this.#world;
    const position = BigInt(String(context.position));
    const differs = findDifference(replica, reference);
    const { texts, gaps, trimPoint } = reference;
    const entry = replica.applied.find((one) => one.position === position);
    const isConfirmed = differs !== undefined || replica.isOverwritten;
    // Trimmed and unreadable entries cannot be compared, so an alarm about them can only be plausible.
    const isPlausible =
      context.isExact === true
        ? position < trimPoint ||
          (entry === undefined ? isConfirmed : entry.text !== texts.get(position) || holds(gaps, position))
        : (differs !== undefined && differs === replica.applied[0]?.position) ||
          trimPoint > 0n ||
          replica.repositoryId !== this.#site.bucket.repositoryId;
    const isTrue = (world.hasLostDisks || isConfirmed) && isPlausible && position <= (differs ?? position);
    world.require(
      IS_TRUE,
      isTrue,
      `the ${replica.kind} replica differs at ${differs ?? 'no position'}: ${message}`,
    );
    world.note(
      `replica diverged${context.isExact === true ? '' : ', inexact'}${isConfirmed ? '' : ', unconfirmed'}`,
      message,
    );
  }
}

function isOverwritten({ position, text }: Replica['applied'][number], { texts, end }: Reference): boolean {
  return position >= end || (texts.get(position) ?? text) !== text;
}

/** An unreadable entry differs only once it is given up, because a restore may still bring it back. */
function findDifference({ applied }: Replica, reference: Reference): Position | undefined {
  const { gaps, trimPoint } = reference;
  return applied.find(
    (entry) =>
      isOverwritten(entry, reference) ||
      (entry.position >= trimPoint && !entry.wasGap && holds(gaps, entry.position)),
  )?.position;
}

async function readReferences(site: Site): Promise<Map<LogId, Reference>> {
  const found = await readAll(site);
  const references = new Map<LogId, Reference>();
  for (const { logId, trimPoint, segments } of await readRegisters(site.metaStore.registers)) {
    const entries = found.filter((entry) => entry.logId === logId);
    references.set(logId, {
      texts: new Map(entries.map(({ position, text }) => [position, text])),
      trimPoint,
      end: [trimPoint, segments.at(-1)?.start ?? 0n, (entries.at(-1)?.position ?? -1n) + 1n].reduce(largest),
      gaps: segments.flatMap(({ lost = [] }) => lost),
    });
  }
  return references;
}
