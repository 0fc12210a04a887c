import { largest } from '../../../core/compare.ts';
import type { LogId, Position } from '../../../core/ids.ts';
import { sameGeneration } from '../../../core/native/generation.ts';
import type { Moment, MomentLog } from '../../../repository/native/moments/moment.ts';
import { LONGEST_PAUSE_MS, pauseAll } from '../backup/moment.ts';
import type { Cluster } from '../cluster.ts';
import { mapLimit } from '../observe/observePoint.ts';
import type { ArchivedLog, Collected } from './archivedLog.ts';
import { readPausedLog } from './eagerLogs.ts';
import { type Candidate, leaveOut } from './incompleteMoments.ts';
import type { LogWatch } from './logWatch.ts';

/** A follower that dies during a pause delays appends for this long, unless its pauses have needed longer. */
const SHORTEST_PAUSE_MS = 250;
/** A moment without a pause includes entries from during its poll, so this limits the error of its time. */
const SLOWEST_POLL_MS = 500;

/** The logs whose ends were fixed at the instant `at`. All others must be shown to have stood still. */
interface Cut extends Pick<Moment, 'at' | 'pauseMs'> {
  readonly fixed: ReadonlySet<LogId>;
  readonly logs: ReadonlyMap<LogId, MomentLog>;
}

export interface MomentRequest {
  readonly mayPause: boolean;
  /** The logs that the moment may name as incomplete. */
  readonly overdue: ReadonlySet<LogId>;
  /** The logs that must be read during a pause. Their entries are added to `collected`. */
  readonly eager: ReadonlySet<LogId>;
  readonly collected: Collected;
}

type Pause = Awaited<ReturnType<typeof pauseAll>>;

/**
 * Finds consistent moments of all logs (protocol §10). It never seals or reconfigures a log, and it pauses
 * logs only if several of them are busy, or if one trims eagerly.
 */
export class MomentFinder {
  readonly #cluster: Cluster;
  readonly #watch: LogWatch;
  /** The number of consecutive attempts that yielded no moment. */
  #failures = 0;
  #pauseForMs = SHORTEST_PAUSE_MS;
  #previous: Moment | undefined;
  /** The logs that the current attempt ignores, and why. */
  #skipped = new Map<LogId, string>();
  #wasPauseSlow = false;

  /** The cluster's clock must not jump. The times of the moments are by that clock. */
  constructor(cluster: Cluster, watch: LogWatch) {
    this.#cluster = cluster;
    this.#watch = watch;
  }

  /** Returns a moment, or the reason why there is none. In either case the watch has been refreshed. */
  async find(request: MomentRequest): Promise<{ found: Candidate | string; hasPaused: boolean }> {
    const { mayPause, overdue, eager } = request;
    this.#skipTroubled(request);
    const isPossible = this.#findObstacle() === undefined;
    // After a failure the two methods take turns, because either may be the one that keeps failing.
    const mustPause = mayPause && (this.#failures % 2 === 1 || eager.size > 0);
    const unpaused = isPossible && !mustPause ? await this.#cutWithoutPause() : undefined;
    const hasPaused = isPossible && mayPause && unpaused === undefined;
    const cut = hasPaused ? await this.#cutWithPause(request) : unpaused;
    await this.#watch.refresh();
    // A log that has moved without a pause is only busy.
    const found =
      this.#findObstacle() ?? this.#confirm(cut, hasPaused ? overdue : new Set(this.#skipped.keys()));
    if (typeof found !== 'string') [this.#previous, this.#failures] = [found, 0];
    else if (isPossible && mayPause) this.#failures += 1;
    return { found, hasPaused };
  }

  #skipTroubled({ overdue, mayPause }: MomentRequest): void {
    // A sequencer that cannot commit answers only when its pause expires, when the other pauses have expired too.
    const skipsUndecided = mayPause && this.#wasPauseSlow;
    if (mayPause) this.#wasPauseSlow = false;
    const { logs } = this.#watch;
    this.#skipped = new Map();
    for (const { logId, obstacle, isStalled } of logs.values()) {
      const reason = obstacle ?? (skipsUndecided && isStalled ? describeUnpaused(logId) : undefined);
      if (reason !== undefined && overdue.has(logId)) this.#skipped.set(logId, reason);
    }
    if (this.#skipped.size === logs.size) this.#skipped.clear();
  }

  #listIncluded(): ArchivedLog[] {
    return [...this.#watch.logs.values()].filter(({ logId }) => !this.#skipped.has(logId));
  }

  #findObstacle(): string | undefined {
    return this.#watch.obstacle ?? this.#listIncluded().find((log) => log.obstacle !== undefined)?.obstacle;
  }

  /** The ends that are known to be committed now. */
  #listEnds(): Map<LogId, MomentLog> {
    const ends = new Map<LogId, MomentLog>();
    for (const { logId, layout, committed: end } of this.#listIncluded())
      if (layout !== undefined && end !== undefined) ends.set(logId, { layout, end });
    return ends;
  }

  #listMoved(since: Moment['logs'] | undefined): ArchivedLog[] {
    return this.#listIncluded().filter(({ logId, limit }) => limit !== since?.get(logId)?.end);
  }

  /** While all other logs stand still, one poll fixes the end of a single busy log. */
  async #cutWithoutPause(): Promise<Cut | undefined> {
    const before = this.#listEnds();
    const at = this.#cluster.clock.now();
    await this.#watch.pollTails();
    const moved = this.#listMoved(before);
    if (moved.length > 0 && this.#cluster.clock.now() - at > SLOWEST_POLL_MS) return undefined;
    if (moved.length > 1 || moved.some(({ committed, limit }) => committed !== limit)) return undefined;
    // If no log has moved, the poll has already shown that all of them stood still.
    const fixed = new Set(moved.length === 0 ? before.keys() : moved.map(({ logId }) => logId));
    return { at, pauseMs: 0, fixed, logs: this.#listEnds() };
  }

  /** Pauses the logs that have moved since the previous moment. If that keeps failing, it pauses all logs. */
  async #cutWithPause({ eager, collected }: MomentRequest): Promise<Cut | undefined> {
    const logs = this.#listEnds();
    const moved = this.#listMoved(this.#failures > 1 ? undefined : this.#previous?.logs);
    const busy = moved.filter(({ logId }) => !eager.has(logId));
    const early = this.#listIncluded().filter(({ logId }) => eager.has(logId));
    const read = async (log: ArchivedLog, end: Position): Promise<void> => {
      const before = logs.get(log.logId);
      log.committed = largest(end, log.committed ?? 0n);
      await readPausedLog(this.#watch, log, collected);
      if (before && log.layout) logs.set(log.logId, { ...before, layout: log.layout });
    };
    const pausing = early.length === 0 ? this.#pause(busy) : this.#pauseAndRead(early, read, busy);
    const paused = await pausing;
    if (paused === undefined) return undefined;
    const { tails, at, pauseMs } = paused;
    const fixed = new Set<LogId>();
    for (const log of [...early, ...busy]) {
      const [before, end] = [logs.get(log.logId), tails.get(log.last.logletId)];
      if (before === undefined || end === undefined) continue;
      log.committed = largest(end, before.end);
      logs.set(log.logId, { ...before, end });
      fixed.add(log.logId);
    }
    return { at, pauseMs: Math.round(pauseMs), fixed, logs };
  }

  get #responsive(): Cluster {
    return { ...this.#cluster, logServers: this.#watch.tails.responsive };
  }

  async #pause(logs: readonly ArchivedLog[]): Promise<Pause> {
    const loglets = logs.map(({ last }) => last);
    const paused = await pauseAll(this.#responsive, loglets, this.#pauseForMs);
    this.#wasPauseSlow = paused.pauseMs >= this.#pauseForMs;
    this.#pauseForMs = Math.min(LONGEST_PAUSE_MS, Math.max(SHORTEST_PAUSE_MS, Math.ceil(3 * paused.pauseMs)));
    return paused;
  }

  /**
   * Reads the `early` logs during a pause that encloses the ordinary pause of the `others`. The instant is that of
   * the inner pause, so every trim point was read before it.
   */
  async #pauseAndRead(
    early: readonly ArchivedLog[],
    read: (log: ArchivedLog, end: Position) => Promise<void>,
    others: readonly ArchivedLog[],
  ): Promise<Pause | undefined> {
    let inner: Pause | undefined;
    const loglets = early.map(({ last }) => last);
    const outer = await pauseAll(this.#responsive, loglets, LONGEST_PAUSE_MS, async (paused) => {
      await mapLimit(paused, async ({ logletId, answer }) => {
        const log = early.find(({ last }) => last.logletId === logletId);
        if (log !== undefined && answer.ok) await read(log, answer.value.tail);
      });
      inner = await this.#pause(others);
    });
    return inner && { ...outer, at: inner.at, tails: new Map([...outer.tails, ...inner.tails]) };
  }

  /** Checks a cut against the registers and the tails that were read after it. */
  #confirm(cut: Cut | undefined, dispensable: ReadonlySet<LogId>): Candidate | string {
    const troubles = new Map(this.#skipped);
    if (cut === undefined) return [...troubles.values()][0] ?? 'The busy logs have not been paused.';
    for (const log of this.#listIncluded()) {
      const trouble = findTrouble(cut, log);
      if (trouble === undefined) continue;
      if (!dispensable.has(log.logId)) return trouble;
      troubles.set(log.logId, trouble);
    }
    const moment = { id: this.#cluster.random.ulid(), at: cut.at, pauseMs: cut.pauseMs, logs: cut.logs };
    return leaveOut(moment, troubles, dispensable);
  }
}

function findTrouble(cut: Cut, { logId, chain, last, limit }: ArchivedLog): string | undefined {
  const { layout, end = 0n } = cut.logs.get(logId) ?? {};
  if (
    layout?.segments.at(-1)?.logletId !== last.logletId ||
    !sameGeneration(layout.chain.generation, chain.generation)
  )
    return `Log ${logId} was created or reconfigured while the moment was being recorded.`;
  if (end < layout.from) return `Log ${logId} ends below its trim point.`;
  return !cut.fixed.has(logId) && limit !== end ? describeUnpaused(logId) : undefined;
}

function describeUnpaused(logId: LogId): string {
  return (
    `Log ${logId} could not be paused. If its sequencer is gone, run \`vlog-dr reconfigure ${logId} --apply\`. ` +
    'The credentials of a backup need the role `operate`.'
  );
}
