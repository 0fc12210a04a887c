import { chainPicture, type Picture } from '../../../cli/picture/picture.ts';
import { pictureText } from '../../../cli/picture/text.ts';
import { within, without } from '../../../core/archive.ts';
import { flagsText, type NextCommand, nextCommand, shellText } from '../../../core/commandLine.ts';
import { grouped } from '../../../core/compare.ts';
import { toArguments } from '../../../core/consent.ts';
import type { Interval, LogId } from '../../../core/ids.ts';
import { describeGeneration } from '../../../core/native/generation.ts';
import { appendCommand } from '../../../core/native/reconstruct/holdings.ts';
import type { LogPlan, LogResult, WrittenFile } from '../../../core/native/reconstruct/rebuild.ts';
import { holdingText, nodesetText } from '../../../core/native/reconstruct/text.ts';
import {
  anyOfText,
  inflect,
  interval,
  intervals,
  listOf,
  logsText,
  names,
  plural,
  truncateLines,
} from '../../../core/text.ts';
import { fitsConfirmation } from '../../../plans/review.ts';
import { abridge, actionsText, byLogs, elideSegments, MOST_IN_FULL } from '../../../plans/text.ts';
import { adviseWholeRestore } from './advice.ts';
import type { RebuildPlan } from './schema.ts';

type Segment = LogPlan['segments'][number];

/** Formats a rebuild plan for the operator to review. */
export function rebuildText(plan: RebuildPlan, isVerbose = false): string {
  const generation = isVerbose ? describeGeneration(plan.generation) : plan.generation.number;
  const title =
    `Plan ${plan.planId.slice(0, 12)}: ` +
    `rebuild the MetaStore of ${plan.cluster.name} as generation ${generation}`;
  const render = (detail: Detail) => [title, ...rebuildLines(plan, detail)].join('\n');
  if (isVerbose) return render('full');
  const withPicture = render('picture');
  return fitsConfirmation(withPicture) ? withPicture : render('summary');
}

/** `picture` adds a drawing of the chain to the summary. `full` also lists the segments and their evidence. */
type Detail = 'summary' | 'picture' | 'full';

export function rebuildLines(plan: RebuildPlan, detail: Detail): string[] {
  const isIdle = plan.logs.every(({ decision }) => decision !== 'install' && decision !== 'refuse');
  const isFull = detail === 'full';
  const wholeRestore = adviseWholeRestore(plan);
  const unused = plan.rejectedEvidence.map((line) => `Not used: ${line}`);
  return [
    serversText(plan),
    ...(isFull ? truncateLines(unused) : abridge(unused, false)),
    ...(isFull || plan.logs.length <= MOST_IN_FULL
      ? plan.logs.flatMap((log) => logText(log, detail, wholeRestore))
      : ['', ...byLogs(plan.logs.map((log) => ({ logId: log.logId, text: briefText(log) })))]),
    ...missingText(plan),
    ...(isIdle ? ['', ...idleText(plan)] : actionsText(plan)),
  ];
}

function missingText({ missingLogs = [], servers }: RebuildPlan): string[] {
  if (missingLogs.length === 0) return [];
  const unreachable = servers.flatMap(({ id, state }) => (state === 'silent' ? id : []));
  const remedy = unreachable.length > 0 ? ` Bring back ${names(unreachable)}, and plan again.` : '';
  const lines = missingLogs.map(({ logId, recordedBy }) => ({
    logId,
    text: `MISSING. Its name is recorded on ${names(recordedBy)}, but no reachable server holds its entries.${remedy}`,
  }));
  return ['', ...byLogs(lines)];
}

function idleText(plan: RebuildPlan): string[] {
  const isRight =
    (plan.missingLogs ?? plan.unlistedLogsMayBeOn) === undefined &&
    plan.logs.every((log) => log.decision === 'nothing to do');
  if (isRight) return ['Every register is correct: no action is needed.'];
  return ['There is no register to write.', ...unlistedText(plan), 'Run `vlog-dr assess` for the next step.'];
}

function unlistedText({ unlistedLogsMayBeOn: servers }: RebuildPlan): string[] {
  return listOf(
    servers !== undefined &&
      'Check that all of your logs are listed. A whole log may be missing if it was stored only on ' +
        `${names(servers)}.`,
  );
}

export function serversText({ servers }: RebuildPlan): string {
  const describe = ({ state, isUnconfigured }: RebuildPlan['servers'][number]): string =>
    isUnconfigured ? 'not in the configuration' : state === 'silent' ? 'unreachable' : state;
  const groups = [...grouped(servers, describe)];
  const texts = groups.map(([state, own]) => `${names(own.map(({ id }) => id))} ${state}`);
  return `Servers: ${texts.join('; ') || 'none'}`;
}

function logText(log: LogPlan, detail: Detail, wholeRestore: NextCommand | undefined): string[] {
  const isFull = detail === 'full';
  const orphans = log.orphans.map(
    (orphan) => `  Set aside: loglet ${orphan.logletId} on ${names(orphan.servers)} (${orphan.because})`,
  );
  const abandoned = log.abandoned.map(
    (one) =>
      `  Kept, not served: loglet ${one.logletId} on ${names(one.servers)} (left out by a later recovery)`,
  );
  const problems = log.problems.map(
    ({ weighs, message }) => `  ${weighs === 'contradiction' ? 'CONTRADICTION' : 'UNPROVEN'}: ${message}`,
  );
  return listOf(
    detail !== 'summary' && '',
    `Log ${log.logId}: ${log.verdict.toUpperCase()}, ${decisionText(log)}`,
    ...(detail === 'summary' ? [] : pictureText(logPicture(log))),
    ...(isFull ? segmentsText(log.segments) : copiesText(log)),
    isFull && log.segments.length > 0 && `  ${END_PROOFS[log.endProof]}`,
    ...lossText(log, wholeRestore),
    ...abridge(orphans, isFull),
    ...sidesText(log),
    ...abridge(abandoned, isFull),
    ...abridge(problems, isFull || log.verdict === 'contradiction'),
    log.wouldSettle.length > 0 && `  To resolve this, bring back any of these: ${anyOfText(log.wouldSettle)}`,
    log.tooLarge !== undefined && `  TOO LARGE: ${log.tooLarge}`,
    ...log.changes.map((change) => `  ${change}`),
    log.needs.length > 0 && log.decision !== 'install' && `  Requires: ${flagsText(log.needs)}`,
  );
}

function copiesText({ segments }: LogPlan): string[] {
  const { length } = segments.filter(({ underReplicated, state }) => underReplicated && state !== 'lost');
  return listOf(
    length > 0 &&
      `  ${plural(length, 'segment')} ${inflect(length, 'has', 'have')} too few copies, ` +
        'so repair the log afterwards.',
  );
}

function logPicture(log: LogPlan): Picture | undefined {
  const { gone, silent, unknown } = lossesOf(log);
  return chainPicture({
    segments: log.segments.map((segment) => ({
      ...segment,
      nodeset: segment.nodeset.map(({ serverId }) => serverId),
      holders: segment.responders,
    })),
    trimPoint: log.trimPoint,
    tail: log.segments.at(-1)?.end ?? log.loss.safe.at(-1)?.to,
    isWritable: log.lastSegment === 'active',
    lost: gone,
    possiblyLost: [...silent, ...unknown],
  });
}

/** Returns a summary that many logs can share. It omits positions, which differ from log to log. */
function briefText(log: LogPlan): string {
  const { needs, wouldSettle } = log;
  const { gone, silent, unknown } = lossesOf(log);
  const installed = log.renewed ? RENEWED : 'the chain will be rewritten';
  const unchanged = log.decision === 'nothing to do' ? 'the register is correct' : decisionText(log);
  const what = log.decision === 'install' ? installed : unchanged;
  const lost = gone.length > 0 ? 'LOST' : silent.length + unknown.length > 0 ? 'POSSIBLY LOST' : undefined;
  return listOf(
    `${log.verdict.toUpperCase()}, ${what}.`,
    log.tooLarge !== undefined &&
      'Its chain does not fit into the MetaStore; `--verbose` shows the remedies.',
    lost !== undefined && `Some of its entries are ${lost}; \`--verbose\` lists them.`,
    wouldSettle.length > 0 && `To resolve this, bring back any of these: ${anyOfText(wouldSettle)}.`,
    needs.length > 0 &&
      log.decision !== 'install' &&
      `Needs ${needs.map((flag) => toArguments(flag)[0]).join(', ')}.`,
  ).join(' ');
}

const RENEWED = 'its register is correct, and gets the new generation';

function decisionText(log: LogPlan): string {
  switch (log.decision) {
    case 'install': {
      if (log.renewed) return 'its chain stays as it is';
      const before = log.registerBefore === null ? '' : `, replacing version ${log.registerBefore.version}`;
      const { length } = log.segments;
      const segments = `${plural(length, 'segment')} ${inflect(length, 'becomes', 'become')}`;
      return `${segments} version ${log.version} (raised above all cached chains)${before}`;
    }
    case 'nothing to do':
      return 'its register is correct';
    case 'nothing left':
      return 'no data of it is left to rebuild from';
    case 'left out':
      return 'cannot be rebuilt in its current state, and is left out';
    case 'refuse':
      return log.verdict === 'contradiction'
        ? 'nothing may be applied'
        : 'cannot be applied in its current state';
  }
}

/**
 * For a long chain, shows only the first and last segments, and any others that are not sealed, complete and
 * fully replicated.
 */
function segmentsText(segments: readonly Segment[]): string[] {
  return elideSegments(
    segments,
    ({ state, missing, underReplicated }) =>
      segments.length > 4 && state === 'sealed' && missing.length === 0 && !underReplicated,
    segmentText,
    (hidden) => `  … ${plural(hidden, 'sealed segment')}, complete and proven`,
  );
}

function segmentText(segment: Segment): string[] {
  const isAway = segment.state === 'lost' && segment.wouldReturn.length > 0;
  const state = isAway ? 'UNAVAILABLE' : segment.state.toUpperCase();
  const until = segment.end === undefined ? 'on' : `to ${segment.end}`;
  const others = segment.wouldReturn.length > 0 ? `; ${names(segment.wouldReturn)} may have it` : '';
  return listOf(
    `  ${segment.index}  ${segment.start} ${until}  ${state}  ${segment.logletId}`,
    `     on ${nodesetText(segment.nodeset, segment.durability)}; answering: ${names(segment.responders)}`,
    `     installed, because ${segment.evidence.join('; ')}`,
    segment.underReplicated &&
      segment.state !== 'lost' &&
      '     fewer complete copies than servers; repair it afterwards',
    ...segment.missing.map((gap) => `     ${interval(gap)} is not on any reachable server${others}`),
  );
}

const END_PROOFS: Readonly<Record<LogPlan['endProof'], string>> = {
  'unsealed on a commit quorum':
    'No newer segment exists: the last one still accepts appends on a commit quorum.',
  'repository fence':
    'No newer segment exists: the repository lists none, ' +
    'and is fenced against any writer that could still add one.',
  'no host': 'No newer segment can exist: the unreachable servers are too few to hold one.',
  none: 'UNPROVEN: a newer segment may exist.',
};

/**
 * Classifies the positions that no reachable server holds: lost, possibly held by unreachable servers, or
 * unknown.
 */
function lossesOf({ loss, segments }: LogPlan) {
  const mayReturn = ended(
    segments.flatMap(({ missing, wouldReturn }) => (wouldReturn.length > 0 ? missing : [])),
  );
  const lost = ended(loss.lost);
  return {
    gone: lost.flatMap((span) => without(span, mayReturn)),
    silent: lost.flatMap((span) => within(span, mayReturn)),
    unknown: loss.possiblyLost,
  };
}

function ended(all: readonly Interval[]) {
  return all.flatMap(({ from, to }) => (to === undefined ? [] : [{ from, to }]));
}

function lossText(log: LogPlan, wholeRestore: NextCommand | undefined): string[] {
  const instead = wholeRestore === undefined ? '' : `\`${wholeRestore}\` instead of this rebuild, or `;
  const { safe, unknownOutcomeResolved: retained } = log.loss;
  const { gone, silent, unknown } = lossesOf(log);
  return listOf(
    safe.length > 0 && `  Entries that are kept: ${intervals(safe)}`,
    retained.length > 0 && `  Stored, perhaps never acknowledged, kept: ${intervals(retained)}`,
    unknown.length > 0 && `  POSSIBLY LOST: ${intervals(unknown)}`,
    silent.length > 0 && `  LOST unless unreachable servers return: ${intervals(silent)}`,
    gone.length > 0 && `  LOST: ${intervals(gone)}`,
    log.restorableTo !== undefined &&
      `  The repository has entries up to ${log.restorableTo}. After the rebuild, \`${nextCommand('restore', log.logId)}\` brings back those that it holds.`,
    log.outsideChainTo !== undefined &&
      `  The repository has entries up to ${log.outsideChainTo} in a loglet that this chain lacks. Only a restore to a moment brings them back: ` +
        `${instead}after the rebuild under a new name, as \`${nextCommand('restore', log.logId)}\` explains.`,
  );
}

/** Formats the result of a rebuild. */
export function restoredText(plan: RebuildPlan, results: readonly LogResult[]): string {
  const open = [
    ...results.filter((log) => 'failed' in log),
    ...plan.logs.filter(({ decision }) => decision === 'left out'),
    ...(plan.missingLogs ?? []),
  ];
  const but = open.length === 0 ? '' : `, except for ${logsText(open.map(({ logId }) => logId))}`;
  return [
    `${plan.cluster.name} is rebuilt as generation ${describeGeneration(plan.generation)}${but}.`,
    ...resultLines(plan, results),
    ...unlistedText(plan),
    ...results.flatMap((log) => ('failed' in log ? [] : otherSideText(log.logId, log.otherSide))),
  ].join('\n');
}

/**
 * Formats the result for each log. A log that was not rebuilt is listed with the command that explains why.
 */
export function resultLines(
  { logs, missingLogs = [] }: RebuildPlan,
  results: readonly LogResult[],
): string[] {
  const isShort = results.length > MOST_IN_FULL;
  const again = '`vlog-dr rebuild-metastore --from-loglets` shows what the log needs.';
  const restored = results.map((log) => {
    if ('failed' in log) return { logId: log.logId, text: `NOT FINISHED. ${log.failed.message} ${again}` };
    // A log is read-only if too few servers are available for a new segment, or if its required repository is
    // missing.
    const state = log.writable
      ? 'accepts appends'
      : 'READ ONLY, because it has no new segment: `vlog-dr assess` shows what is missing';
    return {
      logId: log.logId,
      text: isShort ? state : `version ${log.version}, ${plural(log.segments, 'segment')}, ${state}`,
    };
  });
  const left = logs.flatMap(({ logId, decision }) =>
    decision === 'left out' ? { logId, text: `LEFT OUT, and still without a register. ${again}` } : [],
  );
  const missing = missingLogs.map(({ logId }) => ({ logId, text: 'MISSING, and not rebuilt.' }));
  return byLogs([...restored, ...left, ...missing]);
}

/** A log that was released from a lost repository is bound to the new one by its next reconfiguration. */
export function nextAfterRebuild({ logs, consent }: RebuildPlan): string {
  const released = consent.repositoryDestroyed
    ? logs.filter((log) => log.repositoryMissing !== undefined).map((log) => log.logId)
    : [];
  return released.length > 0
    ? `\`vlog-dr backup\`, then \`vlog-dr reconfigure ${shellText(released)}\` to bind the ` +
        'logs to the new repository, and then `vlog-dr verify`.'
    : '`vlog-dr verify`, and `vlog-dr fence` when unreachable servers return.';
}

/**
 * Describes the sides of a fork in enough detail to decide which one the application has read and acted on.
 */
function sidesText({ logId, sides, setAsideIn }: LogPlan): string[] {
  return sides.flatMap((side, index) =>
    listOf(
      `  Side ${index + 1}, ${side.logletId}${sideMark(side.kept)}`,
      ...side.loglets.map((one) => `     ${holdingText(one)}`),
      side.kept === undefined && `     to keep it: --choose-side ${logId}=${side.logletId}`,
      side.kept === false && `     its entries go to ${setAsideIn}`,
    ),
  );
}

function sideMark(isKept: boolean | undefined): string {
  if (isKept === undefined) return '';
  return isKept ? ': KEPT' : ': set aside';
}

/** Describes what happened to the discarded side, and how to append its entries to the log again. */
function otherSideText(logId: LogId, written: WrittenFile | undefined): string[] {
  if (written === undefined) return [];
  const { file, entries, missing } = written;
  const lacking =
    missing.length === 0
      ? ''
      : ` No server returned ${intervals(missing)}, so those entries are not in the file.`;
  return listOf(
    `The other side of log ${logId} is sealed. ` +
      `Its entries are in ${file}: ${plural(entries, 'entry')}.${lacking}`,
    entries !== 0 &&
      `To append them at the end of the log, if their owners agree: \`${appendCommand(logId, file)}\``,
  );
}
