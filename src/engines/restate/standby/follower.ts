import { z } from 'zod';
import { type Frozen, fingerprintSchema } from '../../../core/codec/common.ts';
import { attempt, causeOf, DrError, type Failure, isPortError } from '../../../core/errors.ts';
import {
  BEHIND_MS,
  judgeStandby,
  type StandbyAlarm,
  type StandbyObservation,
  standbyAlarmSchema,
} from '../../../core/restate/standby/standbyHealth.ts';
import { steadyClock } from '../../../system/ports.ts';
import { backOffMs } from '../../../system/retry.ts';
import { Alarms } from '../../common/follow/alarms.ts';
import { runTask } from '../../common/follow/loop.ts';
import { rereadEpochs } from '../registers/patch.ts';
import type { Standby } from './context.ts';
import { raiseEpochs } from './epochs.ts';
import { recordOutgrown } from './fit.ts';
import { observeStandby } from './observe.ts';
import { searchProducersOnce } from './producers.ts';
import { Replicator } from './replicator.ts';
import { beginSeeding, finishSeeding } from './seed.ts';
import { readState, type StoredState } from './state.ts';
import { trimStandby } from './trim.ts';

/** The events that `standby follow` prints, one document per line. */
export const standbyEventSchema = z.discriminatedUnion('event', [
  z.object({ event: z.literal('started'), repository: z.string(), metrics: z.string().nullable() }),
  z.object({
    event: z.literal('following'),
    fingerprint: fingerprintSchema,
    source: fingerprintSchema,
    at: z.number(),
  }),
  z.object({ event: z.literal('trimmed'), snapshots: z.number() }),
  standbyAlarmSchema.extend({ event: z.literal('alarm') }),
  standbyAlarmSchema.extend({ event: z.literal('cleared') }),
  z.object({ event: z.literal('ended'), isPromoted: z.boolean(), alarms: z.array(standbyAlarmSchema) }),
]);
export type StandbyEvent = Frozen<z.infer<typeof standbyEventSchema>>;

export interface FollowerStatus {
  /** The time of the last cut whose records are all stored on the standby. */
  storedUntil?: number | undefined;
  archivedUntil?: number | undefined;
  observation?: StandbyObservation | undefined;
  records: number;
  failures: number;
  isPromoted: boolean;
  readonly alarms: Alarms<StandbyAlarm['kind']>;
}

const POLL_MS = 250;
const LATE_OBJECT_MS = 2_000;
const CHECK_MS = 10_000;
const BACK_OFF = { firstMs: 250, mostMs: 5_000 };
/** A shorter series of failures, such as the restart of a node causes, raises no alarm. */
const FAILURES_BEFORE_ALARM = 6;
const OF_OTHER_TASKS: readonly StandbyAlarm['kind'][] = ['standbyFailing', 'trimFailing'];

/**
 * Seeds, feeds, checks and trims a standby. All of its state is in the standby, so it can be killed at any
 * time.
 */
export class StandbyFollower {
  readonly status: FollowerStatus;
  readonly #alarms: FollowerStatus['alarms'];
  readonly #standby: Standby;
  readonly #emit: (event: StandbyEvent) => void;
  readonly #ended = new AbortController();
  #replicator: Replicator | undefined;
  #stall: { readonly cutAt: number; readonly since: number } | undefined;
  /** The fingerprint of the standby that was last announced. */
  #announced: string | undefined;
  /** The fingerprint of the standby for which production’s producers were searched. */
  #searched: string | undefined;

  constructor(standby: Standby, emit: (event: StandbyEvent) => void) {
    this.#standby = standby;
    this.#emit = emit;
    // The alarms of a standby concern no single log, and its events have no such field.
    this.#alarms = new Alarms(({ event, kind, message }) => emit({ event, kind, message }));
    this.status = { records: 0, failures: 0, isPromoted: false, alarms: this.#alarms };
  }

  async run(stop: AbortSignal, trimEveryMs: number): Promise<void> {
    const { clock } = this.#standby;
    const signal = AbortSignal.any([stop, this.#ended.signal]);
    await Promise.all([
      runTask(clock, signal, {
        round: () => this.#feed(),
        failed: (error, count) => this.#feedFailed(error, count),
      }),
      runTask(clock, signal, {
        round: () => this.#check(),
        failed: (error, count) => {
          this.status.observation = undefined;
          if (count > 1)
            this.#alarms.update('standbyDegraded', null, `The standby cannot be checked: ${causeOf(error)}`);
          return CHECK_MS;
        },
      }),
      runTask(clock, signal, {
        round: async () => ((await this.#trim(signal)) ? trimEveryMs : POLL_MS),
        failed: (error, count) => {
          if (count >= FAILURES_BEFORE_ALARM)
            this.#alarms.update('trimFailing', null, `The logs cannot be trimmed: ${causeOf(error)}`);
          return backOffMs({ firstMs: CHECK_MS, mostMs: trimEveryMs }, count - 1);
        },
      }),
      runTask(clock, signal, {
        round: () => this.#searchProducers(),
        // A failover searches by itself if this has not succeeded, so a failure needs no alarm.
        failed: (_, count) => backOffMs({ firstMs: CHECK_MS, mostMs: trimEveryMs }, count - 1),
      }),
    ]).finally(() => this.#ended.abort());
  }

  async #feed(): Promise<number> {
    const replicator = this.#replicator ?? (await this.#attach());
    if (replicator === undefined) return BACK_OFF.mostMs / 5;
    const tail = await replicator.openTail();
    await tail.poll();
    const { records, hasMore } = await replicator.advance();
    this.status.records += records;
    this.status.storedUntil = replicator.state.cut.at;
    this.status.archivedUntil = tail.history.completeUntil;
    if (hasMore) return 0;
    const { obstacles, mayBeLate } = await replicator.openFinder();
    if (obstacles.length === 0) {
      this.#stall = undefined;
      this.#alarms.clear(null, 'standbyFailing');
      return POLL_MS;
    }
    // The object may still arrive, or production's follower may replace it, so the history is loaded again.
    this.#replicator = undefined;
    if (mayBeLate && this.#measureStall(replicator.state.cut.at) <= BEHIND_MS) {
      this.#alarms.clear(null, 'standbyFailing');
      return LATE_OBJECT_MS;
    }
    this.#alarms.update(
      'standbyFailing',
      null,
      `The standby cannot get past a record. ${obstacles.join(' ')}`,
    );
    return CHECK_MS;
  }

  /** Returns the time for which obstacles have kept the standby at this cut. */
  #measureStall(cutAt: number): number {
    const now = steadyClock(this.#standby.clock).now();
    if (this.#stall?.cutAt !== cutAt) this.#stall = { cutAt, since: now };
    return now - this.#stall.since;
  }

  #feedFailed(error: Failure, count: number): number {
    // A mistake in the setup ends the command. Once the standby has worked, every failure is retried.
    const isMistake =
      error instanceof DrError ? error.code !== 'E_UNREACHABLE' : isPortError(error, 'denied');
    if (isMistake && this.#announced === undefined) throw error;
    this.#replicator = undefined;
    this.status.failures += 1;
    const cause =
      error instanceof DrError ? `${error.message.replaceAll(/\s+/g, ' ')} ${error.hint}` : causeOf(error);
    if (count >= FAILURES_BEFORE_ALARM)
      this.#alarms.update('standbyFailing', null, `The standby is not being fed: ${cause}`);
    return backOffMs(BACK_OFF, count - 1);
  }

  /** Returns `undefined` once a promotion has begun. */
  async #attach(): Promise<Replicator | undefined> {
    let state = await this.#readOrSeed();
    if (state.phase === 'seeding') state = await finishSeeding(this.#standby, state);
    this.status.isPromoted = state.phase === 'promoted';
    if (this.status.isPromoted) this.#ended.abort();
    if (state.phase !== 'following') return undefined;
    const { fingerprint, source, cut } = state;
    if (this.#announced !== fingerprint)
      this.#emit({ event: 'following', fingerprint, source: source.fingerprint, at: cut.at });
    this.#announced = fingerprint;
    const replicator = new Replicator(this.#standby, state, { waitsForUpgrade: true });
    await replicator.feed();
    this.status.storedUntil = cut.at;
    this.#replicator = replicator;
    return replicator;
  }

  /**
   * Empty nodes have no metadata store, and neither has a standby that is restarting. Only the former are
   * seeded.
   */
  async #readOrSeed(): Promise<StoredState> {
    const { cluster } = this.#standby;
    const state = await attempt(() => readState(cluster));
    if (isPortError(state)) {
      const nodes = await cluster.observe();
      const stores = nodes.map(({ answer }) =>
        answer.kind === 'answered' ? answer.ident.metadataServer : 'silent',
      );
      const isWaiting =
        stores.includes('AWAITING_PROVISIONING') &&
        !stores.some((one) => one === 'MEMBER' || one === 'STARTING_UP');
      if (!isWaiting && this.#standby.config.metaStore.kind !== 'object-store') throw state;
    } else if (state !== undefined) return state;
    this.status.storedUntil = undefined;
    return await beginSeeding(this.#standby);
  }

  async #check(): Promise<number> {
    if (this.#announced === undefined) return POLL_MS;
    const { cluster } = this.#standby;
    const state = await readState(cluster).catch((error: unknown) => {
      this.#replicator = undefined;
      throw error;
    });
    // While the archive does not grow, the feeder writes nothing, and would not notice a promotion or emptied
    // nodes.
    if (state?.phase !== 'following' || state.fingerprint !== this.#announced) this.#replicator = undefined;
    if (state === undefined) return CHECK_MS;
    const observation = await observeStandby(this.#standby, state);
    const { outgrown } = observation.fit;
    if (outgrown !== undefined && state.phase === 'following') await recordOutgrown(this.#standby, outgrown);
    const earlier = this.status.observation ? judgeStandby(this.status.observation) : [];
    const found = judgeStandby(observation);
    this.status.observation = observation;
    // Starting partitions and a running promotion pass by themselves, so an alarm needs two checks in a row.
    for (const { kind, message } of found)
      if (kind === 'seedAgain' || earlier.some((one) => one.kind === kind))
        this.#alarms.update(kind, null, message);
    for (const { kind } of this.#alarms.all())
      if (!OF_OTHER_TASKS.includes(kind) && !found.some((one) => one.kind === kind))
        this.#alarms.clear(null, kind);
    if (state.phase === 'following' && (await raiseEpochs(this.#standby, { unfreezes: false })))
      await rereadEpochs(cluster);
    return CHECK_MS;
  }

  async #searchProducers(): Promise<number> {
    const state = this.status.observation?.state;
    if (state?.phase !== 'following' || state.fingerprint === this.#searched) return POLL_MS;
    await searchProducersOnce(this.#standby, state);
    this.#searched = state.fingerprint;
    return POLL_MS;
  }

  /** Returns false if the standby is not being fed. */
  async #trim(signal: AbortSignal): Promise<boolean> {
    const destination = this.#standby.partitionSnapshots;
    if (destination === undefined) return true;
    if (this.#replicator === undefined) return false;
    const snapshots = await trimStandby(this.#standby, this.#replicator.state, destination, signal);
    this.#alarms.clear(null, 'trimFailing');
    if (!signal.aborted) this.#emit({ event: 'trimmed', snapshots });
    return true;
  }
}
