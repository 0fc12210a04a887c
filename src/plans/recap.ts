import { consentFlags } from '../core/commandLine.ts';
import type { Interval } from '../core/ids.ts';
import { listOf, logsText, momentText, ranges } from '../core/text.ts';
import type { Decision } from './plan.ts';

/**
 * The lines that repeat a plan's verdict and loss above the confirmation prompt, because a long plan scrolls
 * away.
 */

interface JudgedLog {
  readonly logId: string;
  readonly verdict: string;
  readonly decision?: string;
  readonly loss: { readonly lost: readonly Interval[]; readonly possiblyLost?: readonly Interval[] };
}

/** More items than this are only counted, so that each line stays short. */
const MOST_LISTED = 3;

/** A log that is left out stays as it is, so its verdict and its loss are not part of the decision. */
export function recapRebuild(logs: readonly JudgedLog[]): string[] {
  const rebuilt = logs.filter(({ decision }) => decision !== 'left out');
  const leftOut = logs.filter(({ decision }) => decision === 'left out').map(({ logId }) => logId);
  return listOf(
    recapVerdict(rebuilt),
    recapLoss(rebuilt),
    leftOut.length > 0 && `Left out: ${logsText(leftOut)}.`,
  );
}

export function recapVerdict(logs: readonly JudgedLog[]): string {
  const verdicts = [...new Set(logs.map(({ verdict }) => verdict))];
  const described = verdicts.map((verdict) => {
    const ids = logs.filter((log) => log.verdict === verdict).map(({ logId }) => logId);
    return verdicts.length === 1 ? verdict.toUpperCase() : `${verdict.toUpperCase()} for ${logsText(ids)}`;
  });
  return `Verdict: ${described.join('; ') || 'no log is rebuilt'}.`;
}

export function recapLoss(logs: readonly JudgedLog[]): string {
  const losses = logs.flatMap(({ logId, loss: { lost, possiblyLost = [] } }) =>
    listOf(
      lost.length > 0 && `log ${logId} loses positions ${shortRanges(lost)}`,
      possiblyLost.length > 0 && `log ${logId} may lose positions ${shortRanges(possiblyLost)}`,
    ),
  );
  if (losses.length > 0) return `Loss: ${losses.slice(0, MOST_LISTED).join('; ')}${countRest(losses)}.`;
  return logs.length > 0 && logs.every(({ verdict }) => verdict === 'proven')
    ? 'Loss: none.'
    : 'Loss: none is known, but that is not proven.';
}

export function recapRollback(at: number): string {
  return `Loss: the restored cluster has nothing that was written after ${momentText(at)}.`;
}

/** For plans without a verdict, the consents are the only record of a loss. */
export function recapConsents({ needs = [], given = [] }: Partial<Decision>): string[] {
  const accepted = consentFlags(needs.filter((need) => given.includes(need)));
  return listOf(accepted.length > 0 && `Accepted risks: ${accepted.join(' ')}`);
}

export function shortRanges(all: readonly Interval[]): string {
  return `${ranges(all.slice(0, MOST_LISTED))}${countRest(all)}`;
}

function countRest({ length }: readonly unknown[]): string {
  return length > MOST_LISTED ? `, and ${length - MOST_LISTED} more` : '';
}
