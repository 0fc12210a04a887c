import { z } from 'zod';
import { type Frozen, generationSchema } from '../../../core/codec/common.ts';
import { DrError, isPortError } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import type { Cluster } from '../../../engines/native/cluster.ts';
import { registersBackupSchema } from '../../../engines/restate/backup.ts';
import type { SnapshotDocument } from '../../../repository/snapshots/format.ts';
import type { Snapshots } from '../../../repository/snapshots/Snapshots.ts';
import type { Clock, Random } from '../../../system/ports.ts';

/** What the follower knows of one log. */
export interface LogStatus {
  readonly logId: LogId;
  /** The newest snapshot that is known to be in the repository. One of each log is held, whatever is written. */
  held?: SnapshotDocument | undefined;
  /** Of the register, when it was last read. */
  registerVersion?: number | undefined;
  behind: number;
  /** Since when it is behind, in milliseconds since 1970. */
  behindSince?: number | undefined;
  /** Written by this follower, lower versions included. */
  snapshots: number;
  bytes: number;
  gaps: number;
  reconstructed: number;
  failures: number;
  /** Losses until its last loglet is unsealable; `null`: no loss can make it so; absent: not assessed. */
  margin?: number | null;
  /** What a rebuild would find if the MetaStore were lost now. */
  verdict?: 'proven' | 'unproven' | 'contradiction';
}

export function newLogStatus(logId: LogId): LogStatus {
  return { logId, behind: 0, snapshots: 0, bytes: 0, gaps: 0, reconstructed: 0, failures: 0 };
}

/** What may heal: a part of the cluster failed, or gave out what it should not. Anything else is a bug. */
export function mayHeal(error: unknown): error is Error {
  if (isPortError(error)) return true;
  return (
    error instanceof DrError &&
    ['E_BAD_SNAPSHOT', 'E_REPOSITORY_UNSAFE', 'E_UNKNOWN_VERSION'].includes(error.code)
  );
}

const FIRST_PAUSE_MS = 200;

/** After a failure it is tried again soon, then at the usual pace; somewhere in that time, so that followers do not march in step. */
export async function backOff(
  { clock, random }: { readonly clock: Clock; readonly random: Random },
  { failures, mostMs }: { readonly failures: number; readonly mostMs: number },
  signal: AbortSignal,
): Promise<void> {
  const whole = Math.min(mostMs, FIRST_PAUSE_MS * 2 ** Math.min(failures - 1, 10));
  await rest(clock, whole / 2 + random.below(whole / 2), signal);
}

/** Sleeps, or returns at once when it is told to stop. */
export async function rest(clock: Clock, ms: number, signal: AbortSignal): Promise<void> {
  try {
    await clock.sleep(ms, signal);
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}

/** What `backup --follow` says, one document per line. */
const logId = z.string();

/** Permanent: alert rules name them. */
export const ALARM_KINDS = [
  /** The register is empty, and the repository knows a chain. */
  'lost',
  /** The register is older than the repository. */
  'backwards',
  /** The register holds another chain than the repository, or one that does not continue it. */
  'diverged',
  /** A recovery closed the generation that the register still has. */
  'fenced',
  /** A version that nobody has any more, or whose place was given up. */
  'gap',
  /** The repository does not take the snapshots. */
  'repositoryFailing',
  /** It does not guarantee what recovery rests on. */
  'repositoryUnsafe',
  /** A document that is written once was written twice. */
  'twoWriters',
  'metaStoreFailing',
  'metaStoreDegraded',
  /** What answers is another cluster than the configured one. */
  'wrongCluster',
  /** No restore point could be made when one was due. */
  'restorePointFailing',
] as const;
export type AlarmKind = (typeof ALARM_KINDS)[number];

const alarm = { kind: z.enum(ALARM_KINDS), logId: logId.nullable(), message: z.string() };

export const followEventSchema = z.discriminatedUnion('event', [
  z.object({
    event: z.literal('started'),
    repository: z.string(),
    repositoryId: z.string().nullable(),
    guarantees: z.object({
      createIfAbsent: z.boolean(),
      readAfterWrite: z.boolean(),
      listAfterWrite: z.boolean(),
    }),
    /** What is not guaranteed, in whole sentences. */
    problems: z.array(z.string()),
    /** Where to scrape; `null` without `--metrics-port`. */
    metrics: z.string().nullable(),
  }),
  z.object({ event: z.literal('following'), logId, from: z.number().nullable() }),
  z.object({
    event: z.literal('snapshot'),
    logId,
    generation: generationSchema,
    version: z.number(),
    /** `there`: somebody else had written it. */
    outcome: z.enum(['written', 'there']),
    /** Lower versions that were missing and are there now. */
    added: z.array(z.number()),
    /** Those of them that the MetaStore had forgotten, made again from what the LogServers hold. */
    reconstructed: z.array(z.number()),
    /** Lower versions that nobody has any more. */
    gaps: z.array(z.number()),
  }),
  /** Of Restate: all of them, after a change of any. */
  z.object({ event: z.literal('registers'), ...registersBackupSchema.shape }),
  z.object({
    event: z.literal('restorePoint'),
    id: z.string(),
    at: z.number(),
    pauseMs: z.number(),
    tries: z.number(),
    /** Older ones that were deleted after it. */
    deleted: z.array(z.string()),
  }),
  z.object({ event: z.literal('alarm'), ...alarm }),
  z.object({ event: z.literal('cleared'), ...alarm }),
  z.object({
    event: z.literal('ended'),
    ok: z.boolean(),
    logs: z.number(),
    snapshots: z.number(),
    gaps: z.number(),
    failures: z.number(),
    alarms: z.array(z.object(alarm)),
  }),
]);

export type FollowEvent = Frozen<z.output<typeof followEventSchema>>;
export type Alarm = Extract<FollowEvent, { event: 'ended' }>['alarms'][number];

/** What a follower works with. */
export interface FollowDeps {
  readonly cluster: Cluster;
  readonly snapshots: Snapshots;
  readonly options: FollowOptions;
  /** Called in the order in which things happen; must not throw. */
  readonly emit: (event: FollowEvent) => void;
}

export interface FollowOptions {
  /** How often registers are looked at, and new logs looked for. */
  readonly checkMs: number;
  /** How often the whole cluster is assessed; 0: never. */
  readonly assessMs: number;
  /** How long a log may stay behind before it counts as not backed up. */
  readonly graceMs: number;
  /** Reads every snapshot back after it was written. */
  readonly verifyAfterUpload: boolean;
  /** Logs that are looked at, and backed up, at the same time. */
  readonly uploads: number;
}

export const FOLLOW_DEFAULTS: FollowOptions = {
  checkMs: 1_000,
  assessMs: 60_000,
  graceMs: 60_000,
  verifyAfterUpload: true,
  uploads: 8,
};
