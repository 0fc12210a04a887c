import { causeOf } from '../../core/errors.ts';
import type { Assessment } from '../../core/findings/assessment.ts';
import type { Cause } from '../../core/findings/causes.ts';
import { rest } from '../../system/retry.ts';
import { runTask, type TaskContext } from '../common/follow/loop.ts';

/** How and when a follower runs the checks of `assess`. */
export interface Assessor {
  readonly firstAfterMs: number;
  /** 0 means never. */
  readonly everyMs: number;
  assess(): Promise<Pick<Assessment, 'causes'>>;
}

/** Clients repair a log within seconds of a server's failure, and that must not page anyone. */
const CONFIRM_MS = 15_000;
/** The longest interval while an alarm is active, so that it clears soon after the recovery. */
const RECHECK_MS = 30_000;

/** The codes of the last assessment. Each has the servers that it named, unless it was also reported before. */
type Sightings = ReadonlyMap<string, readonly string[]>;

function isConfirmed({ code, servers }: Cause, seen: Sightings): boolean {
  const before = seen.get(code);
  if (before === undefined) return false;
  return before.length === 0 || servers.length === 0 || servers.some((server) => before.includes(server));
}

/**
 * Raises an alarm for each code of a critical finding that two consecutive assessments report. If they name different
 * servers, as during a rolling restart, it takes a third. Only an assessment that succeeds can clear the alarm.
 */
export async function watchFindings(
  { clock, alarms, reporter }: Omit<TaskContext, 'emit'>,
  { firstAfterMs, everyMs, assess }: Assessor,
  signal: AbortSignal,
): Promise<void> {
  if (everyMs === 0) return;
  const active = alarms.all().flatMap(({ finding }) => finding ?? []);
  let seen: Sightings = new Map(active.map((code) => [code, []]));
  if (seen.size === 0 && firstAfterMs > 0) await rest(clock, firstAfterMs, signal);
  await runTask(clock, signal, {
    round: async () => {
      const critical = (await assess()).causes.filter(({ severity }) => severity === 'critical');
      const confirmed = critical.filter((cause) => isConfirmed(cause, seen));
      seen = new Map(critical.map(({ code, servers }) => [code, seen.has(code) ? [] : servers]));
      alarms.replaceAll(
        'criticalFinding',
        confirmed.map(({ code, message }) => ({
          logId: null,
          finding: code,
          message: `${code}: ${message}`,
        })),
      );
      if (critical.length === 0) return everyMs;
      return Math.min(everyMs, confirmed.length < critical.length ? CONFIRM_MS : RECHECK_MS);
    },
    failed: (error, failures) => {
      const message = `The cluster could not be assessed: ${causeOf(error)}`;
      if (failures === 1) reporter.warn(message);
      else alarms.raise('criticalFinding', null, message);
      return Math.min(everyMs, RECHECK_MS);
    },
  });
}
