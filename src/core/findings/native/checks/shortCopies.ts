import { type NextCommand, nextCommand } from '../../../commandLine.ts';
import type { ServerId } from '../../../ids.ts';
import { inferTail, tailAnswers } from '../../../native/tail.ts';
import { inflect, listed } from '../../../text.ts';
import type { Check, Finding } from '../../finding.ts';
import type { ClusterState, LogState } from '../clusterState.ts';
import { type LastLoglet, mayTakeAppends } from '../lastLoglet.ts';
import { hasEnded, knownCommitted, planRefill, type ShortCopy } from '../shortCopies.ts';
import { eachLog } from './each.ts';

/** Reports each open copy of a last loglet that lacks acknowledged entries and does not catch up. */
const copyShort = eachLog((log) => {
  const { logId, last, short = [] } = log;
  if (last === undefined || short.length === 0) return [];
  const isCritical = wouldEndEarly(last, short);
  const danger = isCritical
    ? ' Its disk may have been restored from an older copy. A seal that relies on it would end the log ' +
      'before these entries, so do not reconfigure the log yet.'
    : '';
  return short.map((one): Finding => {
    const { serverId, state } = one.copy;
    const { advice, next } = adviseRefill(log, last, one, isCritical);
    return {
      // A copy that a reconfiguration will complete needs no step of its own.
      code: next?.verb === 'reconfigure' ? 'SEGMENT_UNDER_REPLICATED' : 'COPY_SHORT',
      ...(isCritical && { severity: 'critical' }),
      logletId: last.info.logletId,
      serverIds: [serverId],
      next,
      message:
        `${serverId} lacks the acknowledged entries ${state.localTail} to ${one.committed} (exclusive) of ` +
        `log ${logId}, and is not catching up.${danger} ${advice}`,
    };
  });
});

/**
 * Whether a seal of the reachable members would infer a tail below an acknowledged position. A copy that only
 * lags cannot cause that, so one of the short copies has lost entries that it had stored.
 */
function wouldEndEarly({ info, live }: LastLoglet, short: readonly ShortCopy[]): boolean {
  const { durability } = info;
  const committed = short[0]?.committed;
  if (durability === undefined || committed === undefined) return false;
  // The other open copies have advanced since they answered.
  const isMoving = (id: ServerId): boolean => short.every(({ copy }) => copy.serverId !== id);
  const answers = tailAnswers(live).map((answer) =>
    answer.tailAtSeal === undefined && answer.localTail < committed && isMoving(answer.serverId)
      ? { ...answer, localTail: committed }
      : answer,
  );
  const inferred = inferTail({ ...info, durability }, answers);
  return inferred.kind === 'tail' && inferred.tail < committed;
}

function adviseRefill(
  { logId, register }: LogState,
  last: LastLoglet,
  short: ShortCopy,
  isCritical: boolean,
): { readonly next: NextCommand | null; readonly advice: string } {
  if (register === undefined)
    return { next: null, advice: 'The copy can be completed once the MetaStore has the chain.' };
  const refill = planRefill(last, short);
  // A log that needs a new loglet anyway gets its copies completed by the seal.
  if (refill !== undefined && (isCritical || mayTakeAppends(last))) {
    const next = nextCommand('verify', '--apply');
    return { next, advice: `\`${next}\` completes the copy from ${listed(refill.sources)}.` };
  }
  const next = nextCommand('reconfigure', logId);
  if (!isCritical) return { next, advice: 'A reconfiguration ends the loglet, so that it can be repaired.' };
  return {
    next: null,
    advice:
      `The copy cannot be completed now. Stop ${short.copy.serverId} and keep its disk. ` +
      `Then run \`${next} --apply\`, and start the server again.`,
  };
}

/**
 * Reports members that are in service but have no copy of the last loglet. Their sequencer cannot create the
 * copy again, so every further entry lacks it too.
 */
const copyAbsent = eachLog(({ logId, register, last }, state) => {
  if (register === undefined || last === undefined || hasEnded(last)) return [];
  if (knownCommitted(last) === last.info.start) return [];
  const absent = last.missing.filter((id) => answersWithout(state, id, last));
  if (absent.length === 0) return [];
  return {
    code: 'SEGMENT_UNDER_REPLICATED',
    logletId: last.info.logletId,
    serverIds: absent,
    next: nextCommand('reconfigure', logId),
    message:
      `${listed(absent)} ${inflect(absent.length, 'answers, but has', 'answer, but have')} no copy of the ` +
      `last loglet of log ${logId}. A disk was replaced, or restored from an older copy. ` +
      'A reconfiguration ends the loglet, so that it can be repaired.',
  };
});

/** A damaged copy is reported as a separate finding. */
function answersWithout({ servers }: ClusterState, serverId: ServerId, { info }: LastLoglet): boolean {
  const view = servers.get(serverId);
  if (view?.state !== 'ok' || view.server.answer.kind !== 'answered') return false;
  if (info.copies.some((copy) => copy.serverId === serverId && copy.state.partial)) return false;
  return view.server.answer.damaged.every(({ logletId }) => logletId !== info.logletId);
}

export const shortCopyChecks: readonly Check<ClusterState>[] = [copyShort, copyAbsent];
