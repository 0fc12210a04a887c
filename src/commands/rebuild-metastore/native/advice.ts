import type { Typed } from '../../../cli/app.ts';
import { sameCommand } from '../../../cli/typed.ts';
import { consentArgs, inlineCommand, type NextCommand, nextCommand } from '../../../core/commandLine.ts';
import { hasConsent } from '../../../core/consent.ts';
import { adviseReaching } from '../../../core/native/knownServers.ts';
import { type Advice, anyOfText, listed, logsText } from '../../../core/text.ts';
import { RETURN_TO_DISKS } from '../../../plans/text.ts';
import type { RebuildPlan } from './schema.ts';

export function nextForRebuild({ logs, consent, servers }: RebuildPlan, typed: Typed): Advice | undefined {
  const left = logs.filter(({ decision }) => decision === 'left out').map(({ logId }) => logId);
  const refused = logs.filter(({ decision }) => decision === 'refuse');
  if (refused.length === 0) {
    if (!logs.some(({ decision }) => decision === 'install')) return undefined;
    const apply = sameCommand(typed, '--apply');
    return left.length === 0 ? apply : `for all but ${logsText(left)}, \`${apply}\``;
  }
  const forked = logs.find((log) => log.problems.some(({ kind }) => kind === 'fork'));
  const [side] = forked?.sides ?? [];
  if (forked !== undefined && side !== undefined) {
    // A single command must choose the sides for all logs, so repeat the earlier choices. Otherwise it would
    // ask for them again.
    const earlier = (consent.chosenSides ?? []).filter(({ logId }) => logId !== forked.logId);
    const sides = [...earlier, { logId: forked.logId, logletId: side.logletId }].flatMap(
      ({ logId, logletId }) => ['--choose-side', `${logId}=${logletId}`],
    );
    return (
      'find out which side is correct (`vlog-dr playbook run split-brain`), then keep it, ' +
      `for example with ${inlineCommand('rebuild-metastore', '--from-loglets', ...sides)}`
    );
  }
  if (logs.some((log) => log.verdict === 'contradiction'))
    return (
      'do not change or wipe anything, and find out which side is correct: ' +
      '`vlog-dr playbook run split-brain`'
    );
  if (refused.some(({ tooLarge }) => tooLarge !== undefined))
    return 'make room for the chain as described above, then plan again';
  const needs = consentArgs(refused.flatMap((log) => log.needs));
  const isAnyDown = servers.some(({ state }) => state === 'silent');
  if (needs.length === 0)
    return isAnyDown ? 'bring back the servers listed above' : 'resolve the problems above';
  const accept = sameCommand(typed, ...needs, '--apply');
  if (
    !isAnyDown &&
    refused.some((log) => hasConsent(log.needs, 'accept-loss') && log.restorableTo !== undefined)
  )
    return `if an old disk has entries that were not backed up, start its server with it. To give them up instead: \`${accept}\``;
  return isAnyDown ? accept : `resolve the problems above, or accept the listed risks: \`${accept}\``;
}

/**
 * A rebuild cannot keep the backed-up entries that its chain lacks, but a restore of the whole cluster can. That restore
 * would give up whatever the servers hold, so it is advised only if all of them answer and hold nothing.
 */
export function adviseWholeRestore({ logs, servers }: RebuildPlan): NextCommand | undefined {
  const isEmpty =
    servers.every(({ state }) => state !== 'silent') &&
    logs.every(({ segments }) => segments.every(({ responders }) => responders.length === 0));
  // If an earlier rebuild has left the entries out, the latest moment may lack them too.
  const leavesEntriesOut = logs.some(
    ({ outsideChainTo, problems }) =>
      outsideChainTo !== undefined && problems.some(({ kind }) => kind === 'backup beyond the end'),
  );
  return isEmpty && leavesEntriesOut ? nextCommand('restore', '--to', 'latest') : undefined;
}

/** Returns `undefined` unless the plan needs a consent that the return of servers or disks could spare. */
export function adviseBringingBack({ logs, servers }: RebuildPlan, { command }: Typed): string | undefined {
  const silent = servers.filter(({ state }) => state === 'silent').map(({ id }) => id);
  const refused = logs.filter(({ decision }) => decision === 'refuse');
  const hasOtherObstacle = logs.some(
    ({ verdict, tooLarge }) => verdict === 'contradiction' || tooLarge !== undefined,
  );
  const waiting = refused.find(({ needs }) => needs.length > 0);
  if (waiting === undefined || hasOtherObstacle) return undefined;
  // Entries in the repository can be restored only after the rebuild.
  const needsDisks = refused.some(
    ({ needs, restorableTo }) => hasConsent(needs, 'accept-loss') && restorableTo === undefined,
  );
  if (silent.length === 0) return needsDisks ? RETURN_TO_DISKS : undefined;
  const wanted = waiting.wouldSettle.length > 0 ? anyOfText(waiting.wouldSettle) : listed(silent);
  return `${adviseReaching(servers, waiting.wouldSettle, wanted)}, and plan again: \`${command}\``;
}
