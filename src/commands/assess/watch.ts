import type { AlarmMessage } from '../../cli/webhook.ts';
import { sumBy } from '../../core/compare.ts';
import type { Assessment } from '../../core/findings/assessment.ts';
import { assessTexts } from './text.ts';

/**
 * The state of `--watch`: the last assessment, the append rate, and the findings that appeared or cleared.
 */
export interface Watched {
  readonly last: Assessment;
  readonly entriesPerSecond?: number;
  /** Newest first. */
  readonly changes: readonly string[];
  /** The findings that appeared or cleared in the last assessment. */
  readonly news: readonly AlarmMessage[];
}

const MOST_CHANGES = 4;

/** Updates the state with a new assessment. `troubles` are failures of the watch itself. */
export function seenSince(
  before: Watched | undefined,
  now: Assessment,
  troubles: readonly string[] = [],
): Watched {
  const [old, current] = [findProblems(before?.last), findProblems(now)];
  const news = [
    ...[...current].flatMap(([code, one]) => (old.has(code) ? [] : { ...one, event: 'alarm' as const })),
    ...[...old].flatMap(([code, one]) => (current.has(code) ? [] : { ...one, event: 'cleared' as const })),
  ];
  if (before === undefined) return { last: now, changes: [], news };
  const changes = [
    ...troubles,
    ...news.map(({ event, code }) => `${event === 'alarm' ? 'new ' : 'gone'}  ${code}`),
  ].map((change) => `${timeOf(now)}  ${change}`);
  return {
    last: now,
    ...computeRate(before.last, now),
    changes: [...changes, ...before.changes].slice(0, MOST_CHANGES),
    news,
  };
}

/** Returns ever shorter versions of one screen: the time, the recent changes, then the assessment. */
export function watchTexts({ last, entriesPerSecond, changes }: Watched, intervalS: number): string[] {
  const rate = entriesPerSecond === undefined ? '' : `${entriesPerSecond} entries/s, `;
  const head = [`${timeOf(last)} UTC  ${rate}every ${intervalS} s, Ctrl-C to stop`, ...changes, ''];
  return assessTexts(last).map((text) => [...head, text].join('\n'));
}

function findProblems(observed: Assessment | undefined): Map<string, Omit<AlarmMessage, 'event'>> {
  const problems = observed?.causes.filter(({ severity }) => severity !== 'info') ?? [];
  return new Map(problems.map(({ code, message }) => [code, { code, message, logId: null }]));
}

/** Counts only logs whose sequencer reported the tail both times, because a lower bound can jump. */
function computeRate(before: Assessment, now: Assessment): Pick<Watched, 'entriesPerSecond'> {
  const seconds = (now.takenAt - before.takenAt) / 1_000;
  const tails = new Map(before.logs.map((log) => [log.logId, log]));
  const grown = now.logs.flatMap((log) => {
    const old = tails.get(log.logId);
    if (log.tailKind !== 'acknowledged' || old?.tailKind !== 'acknowledged') return [];
    return log.tail === null || old.tail === null ? [] : [Number(log.tail - old.tail)];
  });
  if (seconds <= 0 || grown.length === 0) return {};
  return { entriesPerSecond: Math.round(sumBy(grown, (one) => one) / seconds) };
}

function timeOf({ takenAt }: Assessment): string {
  return new Date(takenAt).toISOString().slice(11, 19);
}
