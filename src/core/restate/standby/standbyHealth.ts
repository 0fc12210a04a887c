import { z } from 'zod';
import { type Frozen, positionSchema } from '../../codec/common.ts';
import { inlineCommand } from '../../commandLine.ts';
import { durationText, listOf, momentText } from '../../text.ts';
import { hasReached, SEED_AGAIN, type StandbyState, type SwitchoverMark } from './standby.ts';
import type { Fit } from './standbyFit.ts';

/**
 * Decides what is wrong with a standby. `standby status`, `standby follow` and `assess` all report this.
 * Pure.
 */

export const standbyPartitionSchema = z.object({
  id: z.number(),
  /** The LSN after the last record of the standby's cut. */
  end: positionSchema,
  /** The number of working replicas; `null` if no node reports them. */
  replicas: z.number().nullable(),
  /** The records that the most advanced replica has yet to apply; `null` if that is unknown. */
  unapplied: z.number().nullable(),
  /** Whether a write quorum of the log's nodes is reachable. */
  isWritable: z.boolean(),
  /** Whether the partition has, or has had, a leader of its own. */
  hasDiverged: z.boolean(),
});
type Partition = Frozen<z.infer<typeof standbyPartitionSchema>>;

export interface StandbyObservation {
  readonly state: StandbyState;
  /** By the clocks of the standby's nodes. */
  readonly now: number;
  readonly nodes: readonly { readonly name: string; readonly isReachable: boolean }[];
  readonly partitions: readonly Partition[];
  readonly fit: Fit;
  readonly archive: {
    /** The time up to which production's archive is complete. */
    readonly until?: number;
    /** Why the repository cannot be read. */
    readonly failure?: string;
    /** Why the standby can never catch up with production. */
    readonly outdated?: string;
    readonly replacedBy?: string;
    /** The repository names this standby as production's replacement. */
    readonly isPromotionRecorded?: true;
  };
  /** Present if a switchover to this standby has begun. */
  readonly switchover?: SwitchoverMark;
}

/** These names are permanent, because alert rules use them. */
export const STANDBY_ALARMS = [
  'seedAgain',
  'promotionUnfinished',
  'productionSilent',
  'repositoryFailing',
  'standbyBehind',
  'standbyDegraded',
  'standbyFailing',
  'trimFailing',
  'standbyUnfit',
] as const;

export const standbyAlarmSchema = z.object({ kind: z.enum(STANDBY_ALARMS), message: z.string() });
export type StandbyAlarm = Frozen<z.infer<typeof standbyAlarmSchema>>;

/** The follower of an idle cluster extends the archive every five seconds. */
const SILENT_MS = 15_000;
export const BEHIND_MS = 30_000;

export function judgeStandby(observation: StandbyObservation): StandbyAlarm[] {
  const { state, now, archive, nodes, partitions, fit } = observation;
  if (state.phase === 'promoted') return [];
  if (state.phase === 'seeding')
    return [
      {
        kind: 'standbyBehind',
        message: 'The standby is not seeded yet. Keep `vlog-dr standby follow` running.',
      },
    ];
  const unfinished: StandbyAlarm | false = isMoveUnfinished(observation) && {
    kind: 'promotionUnfinished',
    message: describeUnfinished(observation),
  };
  if (hasReached(state, 'promoting')) return [unfinished || { kind: 'seedAgain', message: ABANDONED }];
  const { until, failure, outdated } = archive;
  const unreachable = nodes.flatMap(({ name, isReachable }) => (isReachable ? [] : [name]));
  const degraded = listOf(
    unreachable.length > 0 && `These nodes of the standby are unreachable: ${unreachable.join(', ')}.`,
    ...listUnready(partitions),
  );
  const stale = describeDiverged(observation) ?? outdated;
  return listOf<StandbyAlarm>(
    unfinished,
    stale !== undefined && {
      kind: 'seedAgain',
      message: `${stale} The standby stays at ${momentText(state.cut.at)}. ${SEED_AGAIN}`,
    },
    stale === undefined &&
      fit.outgrown !== undefined && { kind: 'seedAgain', message: `${fit.outgrown} ${SEED_AGAIN}` },
    until !== undefined &&
      now - until > SILENT_MS && {
        kind: 'productionSilent',
        message:
          `Production's archive ends at ${momentText(until)}, ${durationText(now - until)} ago. ` +
          'Production or its follower has stopped, or cannot reach the repository.',
      },
    failure !== undefined && {
      kind: 'repositoryFailing',
      message: `The repository cannot be read: ${failure}`,
    },
    stale === undefined &&
      until !== undefined &&
      until - state.cut.at > BEHIND_MS && {
        kind: 'standbyBehind',
        message:
          `The standby is ${durationText(until - state.cut.at)} behind the archive. Check that ` +
          '`vlog-dr standby follow` is running, and that production is not saturated.',
      },
    degraded.length > 0 && { kind: 'standbyDegraded', message: degraded.join(' ') },
    fit.problems.length > 0 && { kind: 'standbyUnfit', message: fit.problems.join(' ') },
  );
}

/** The reasons why a promotion could not finish. No consent overrides them. */
export function findPromotionObstacles(observation: StandbyObservation): string[] {
  if (observation.state.phase === 'seeding') return ['The standby is not seeded yet.'];
  if (observation.state.outcome === 'abandoned') return [ABANDONED];
  return listOf(describeDiverged(observation), ...listUnready(observation.partitions));
}

const ABANDONED = `The promotion of this standby was abandoned. ${SEED_AGAIN}`;

export const TO_KEEP_PRODUCTION =
  'The standby has served nothing. To keep production instead, run `vlog-dr standby abandon`.';

/** Whether a promotion, a switchover or the abandonment of either has begun, and has not ended. */
export function isMoveUnfinished({ state, switchover, archive }: StandbyObservation): boolean {
  if (state.outcome === 'abandoned') return archive.isPromotionRecorded === true || switchover !== undefined;
  return state.phase !== 'promoted' && (hasReached(state, 'promoting') || switchover !== undefined);
}

export function findAbandonObstacle({ state, partitions }: StandbyObservation): string | undefined {
  // Earlier releases stored no outcome, so their promotions are recognized by the leaders.
  const mayHaveServed =
    state.outcome === 'committed' ||
    state.phase === 'promoted' ||
    (state.phase === 'final' && partitions.some(({ hasDiverged }) => hasDiverged));
  return mayHaveServed
    ? 'The standby was allowed to elect leaders, and may have served calls, so the move cannot be abandoned.'
    : undefined;
}

function describeUnfinished(observation: StandbyObservation): string {
  const { state, switchover } = observation;
  if (state.outcome === 'abandoned')
    return 'The promotion is only partly abandoned. Run `vlog-dr standby abandon` again.';
  if (switchover === undefined)
    return (
      'A promotion has begun, and has not finished. If it was interrupted, resume its run or promote again. ' +
      (findAbandonObstacle(observation) ?? TO_KEEP_PRODUCTION)
    );
  const finish = inlineCommand('standby switchover', '--production', switchover.production);
  const production = hasReached(state, 'promoting')
    ? 'Production is sealed permanently.'
    : 'Production may be paused or sealed. Unless it is sealed, `vlog-dr standby abandon` keeps it.';
  return `A switchover has begun, and has not finished. If it was interrupted, ${finish} finishes it. ${production}`;
}

function describeDiverged({ state, partitions }: StandbyObservation): string | undefined {
  if (hasReached(state, 'final')) return undefined;
  return describe(
    partitions,
    'were given a leader without a promotion, and no longer match production',
    (one) => one.hasDiverged,
  );
}

function listUnready(partitions: readonly Partition[]): string[] {
  return listOf(
    describe(partitions, 'have too few reachable log-servers', ({ isWritable }) => !isWritable),
    describe(partitions, 'have no working replica', ({ replicas }) => replicas === 0),
    describe(partitions, 'are not reported by any node', ({ replicas }) => replicas === null),
  );
}

function describe(
  partitions: readonly Partition[],
  problem: string,
  matches: (one: Partition) => boolean,
): string | undefined {
  const ids = partitions.filter(matches).map(({ id }) => id);
  return ids.length === 0 ? undefined : `These partitions ${problem}: ${ids.join(', ')}.`;
}
