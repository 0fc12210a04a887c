import type { LogId } from '../../../core/ids.ts';
import {
  compareRanks,
  type Moment,
  type MomentLog,
  rankMoment,
} from '../../../repository/native/moments/moment.ts';
import type { ArchivedLog } from './archivedLog.ts';

/** Decides which logs a moment may name as incomplete, and what it then holds of them (protocol §10). */
export class IncompleteMoments {
  readonly #afterMs: number;
  /** When each log was last complete in a moment, or else when it was first seen. */
  readonly #completeAt = new Map<LogId, number>();
  /** The furthest state of each log that a moment has had. */
  readonly #recorded = new Map<LogId, MomentLog>();
  #prefixes = new Map<LogId, MomentLog | undefined>();
  #preparedAt = 0;
  #newestAt = Number.NEGATIVE_INFINITY;

  /** `earlier` are the newest moments in the repository. */
  constructor(afterMs: number, earlier: readonly (Moment | undefined)[]) {
    this.#afterMs = afterMs;
    for (const moment of earlier) for (const state of moment?.logs.values() ?? []) this.#advance(state);
  }

  /**
   * Returns the logs for which the next moment does not wait. Their archived entries are noted before that moment
   * is found, so none of them can depend on an entry that follows it.
   */
  prepare(logs: Iterable<ArchivedLog>, now: number): Set<LogId> {
    this.#preparedAt = now;
    this.#prefixes = new Map();
    for (const log of logs) {
      const since = this.#completeAt.get(log.logId) ?? now;
      this.#completeAt.set(log.logId, since);
      if (now - since >= this.#afterMs) this.#prefixes.set(log.logId, log.findArchivedPrefix());
    }
    return new Set(this.#prefixes.keys());
  }

  /** Adds the incomplete logs to a moment that has only its complete ones. Returns `undefined` if it is outdated. */
  record(moment: Moment, now: number): Moment | undefined {
    const { at, incomplete } = moment;
    // A moment that has waited for a backlog must not get the states of a later one.
    if (incomplete !== undefined && at < this.#newestAt) return undefined;
    this.#newestAt = Math.max(at, this.#newestAt);
    for (const [logId, state] of moment.logs) {
      this.#completeAt.set(logId, now);
      this.#recorded.set(logId, state);
    }
    if (incomplete === undefined) return moment;
    const logs = new Map(moment.logs);
    for (const logId of incomplete) {
      const prefix = this.#prefixes.get(logId);
      if (prefix !== undefined && at >= this.#preparedAt) this.#advance(prefix);
      const state = this.#recorded.get(logId);
      if (state !== undefined) logs.set(logId, state);
    }
    return { ...moment, logs };
  }

  /** A log's rank must not fall, or an earlier moment would count as the newest. */
  #advance(state: MomentLog): void {
    const { logId } = state.layout;
    const rank = (one: MomentLog | undefined) => rankMoment(one && { logs: new Map([[logId, one]]) });
    if (compareRanks(rank(state), rank(this.#recorded.get(logId))) > 0) this.#recorded.set(logId, state);
  }
}

/** A moment that has only its complete logs, and the reason why it lacks the first of the others. */
export interface Candidate extends Moment {
  readonly trouble?: string;
}

/** Names the troubled logs as incomplete. Returns a reason instead if one of them is not overdue, or no log is left. */
export function leaveOut(
  moment: Candidate,
  troubles: ReadonlyMap<LogId, string>,
  overdue: ReadonlySet<LogId>,
): Candidate | string {
  const [trouble] = troubles.values();
  if (trouble === undefined) return moment;
  for (const [logId, reason] of troubles) if (!overdue.has(logId)) return reason;
  const logs = new Map([...moment.logs].filter(([logId]) => !troubles.has(logId)));
  if (logs.size === 0) return trouble;
  const incomplete = [...(moment.incomplete ?? []), ...troubles.keys()].sort();
  return { trouble, ...moment, logs, incomplete };
}
