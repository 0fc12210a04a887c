import { logletName } from '../../../../src/core/restate/logs/loglets.ts';
import { type Chains, isReplicated, type Segment } from '../../../../src/core/restate/values.ts';
import type { Report } from './operator.ts';

/** A log at the moment of the loss. A seal marker has no `loglet`. */
export interface TrueLog {
  readonly logId: number;
  /** The last trimmed LSN, or 0. */
  readonly trimmedTo: number;
  readonly segments: readonly { readonly loglet?: string; readonly base: number }[];
}

export function describeTruth({ logs }: Chains, trimmed: ReadonlyMap<number, bigint>): TrueLog[] {
  return [...logs].map(([logId, segments]) => ({
    logId,
    trimmedTo: Number(trimmed.get(logId) ?? 0),
    segments: segments.map(describeSegment),
  }));
}

function describeSegment(segment: Segment): TrueLog['segments'][number] {
  return {
    ...(isReplicated(segment) && { loglet: logletName(segment.logletId) }),
    base: Number(segment.base),
  };
}

/**
 * Describes each true segment whose records do not have their old LSNs in `rebuilt`. A fully trimmed segment has no
 * records to judge. The last segment may be empty, so another one may take its place; if it was not empty, the bank
 * misses its payments.
 */
export function findMisplaced(truth: readonly TrueLog[], rebuilt: Chains): string[] {
  return truth.flatMap(({ logId, trimmedTo, segments }) => {
    const now = (rebuilt.logs.get(logId) ?? []).map(describeSegment);
    return segments.flatMap(({ loglet, base }, position) => {
      const end = segments[position + 1]?.base;
      if (loglet === undefined || (end !== undefined && end <= trimmedTo + 1)) return [];
      const found = now.findIndex((one) => one.loglet === loglet);
      if (found < 0) {
        const isReplaced = end === undefined && now.some((one) => one.base === base);
        return isReplaced ? [] : [`${loglet} is missing`];
      }
      const [newBase, newEnd] = [now[found].base, now[found + 1]?.base];
      if (newBase !== base) return [`${loglet} starts at ${newBase}, not ${base}`];
      return end === undefined || newEnd === end ? [] : [`${loglet} ends at ${newEnd}, not ${end}`];
    });
  });
}

/** Lists the loglets that Restate has ended before the records that a recovery has copied. */
export function findCutShort(logs: Report['logs'], rebuilt: Chains): string[] {
  return logs.flatMap(({ logId, toCopy }) => {
    const now = (rebuilt.logs.get(Number(logId)) ?? []).map(describeSegment);
    const found = now.findIndex(({ loglet }) => loglet === toCopy?.logletId);
    if (toCopy === undefined || (found >= 0 && found === now.length - 1)) return [];
    return found >= 0 && now[found + 1].base - now[found].base === Number(toCopy.to) - 1
      ? []
      : toCopy.logletId;
  });
}
