import { folded } from '../../cli/text.ts';
import { NOT_EXAMINED } from '../../core/findings/lastLoglet.ts';
import { intervals, listOf, names } from '../../plans/text.ts';
import type { AssessedLog, Assessment } from './result.ts';

type Segment = AssessedLog['segments'][number];

/**
 * Describes one log in full: its chain, the failures that it can still tolerate, its losses, and the verdict of a
 * rebuild.
 */
export function logText(log: AssessedLog, engine: Assessment['cluster']['engine']): string[] {
  const isEvidence = log.chainFrom === 'evidence';
  const version = isEvidence ? `possibly version ${log.version}` : `version ${log.version}`;
  return listOf(
    '',
    `Log ${log.logId}: ${log.writable ? 'OK, takes appends' : takingText(log)}; ${tailText(log)}; ${version}`,
    isEvidence && '  Its chain as servers and backups give it, the MetaStore does not:',
    ...segmentsText(log.segments),
    ...marginText(log),
    ...lossText(log, engine),
    ...dataText(log),
    ...rebuildText(log),
  );
}

function dataText({ data, segments, trimPoint }: AssessedLog): string[] {
  if (data === null) return [];
  const held = data.upTo > trimPoint ? `${trimPoint} to ${data.upTo}` : 'none without a hole';
  return [`  Entries in the repository: ${held}; ${data.whole} of ${segments.length} segments whole.`];
}

/** The keys are the released values of `taking`. */
const TAKING: Readonly<Record<string, string>> = {
  'nothing: sealed': 'no appends (sealed)',
  'nothing: not activated': 'no appends (not activated)',
  'nothing: disks full': 'no appends (disks full)',
  'nothing: members missing': 'no appends (members missing)',
  'nothing: its last loglet is not known': 'no appends (its last loglet is not known)',
};

export function takingText({ taking }: AssessedLog): string {
  if (taking === NOT_EXAMINED) return 'appends not examined';
  return `takes ${TAKING[taking] ?? taking}`;
}

function tailText({ tail, tailKind, tailIfSealed }: AssessedLog): string {
  if (tail === null) return 'tail unknown';
  if (tailKind === 'acknowledged') return `tail ${tail}`;
  if (tailIfSealed === null) return `tail at least ${tail}`;
  return tailIfSealed <= tail ? `tail ${tail}` : `tail ${tail} to ${tailIfSealed}`;
}

/** For a long chain, shows only the first and last segments and those in between that are not OK. */
function segmentsText(segments: readonly Segment[]): string[] {
  const lines: string[] = [];
  let hidden = 0;
  const gap = () => {
    if (hidden > 0) lines.push(`  …  ${hidden} sealed segments, whole`);
    hidden = 0;
  };
  segments.forEach((segment, index) => {
    const isEnd = index === 0 || index === segments.length - 1;
    if (!isEnd && segments.length > 5 && statusLabel(segment) === 'OK') {
      hidden += 1;
      return;
    }
    gap();
    lines.push(segmentText(segment));
  });
  gap();
  return lines;
}

function segmentText(segment: Segment): string {
  const { index, start, end, state, durability, nodeset, responders, laterCopies = [] } = segment;
  const silent = nodeset.filter((id) => !responders.includes(id));
  const copies =
    silent.length === 0
      ? `all ${nodeset.length} answer`
      : laterCopies.length > 0
        ? `copies on ${names([...responders, ...laterCopies].sort())}`
        : `without ${names(silent)}`;
  const range = `${start} ${end === null ? 'on' : `to ${end}`}`;
  const gaps = segment.missing.length > 0 ? `; on nobody who answers: ${intervals(segment.missing)}` : '';
  return `  ${String(index).padEnd(3)}  ${statusLabel(segment).padEnd(4)}  ${state}, ${range}, ${durability ?? 'policy unknown'}; ${copies}${gaps}`;
}

function statusLabel({ state, missing, underReplicated, sealable }: Segment): 'OK' | 'WARN' | 'LOST' {
  if (state === 'lost' || missing.length > 0) return 'LOST';
  if (state === 'trimmed') return 'OK';
  return underReplicated || (state === 'active' && !sealable) ? 'WARN' : 'OK';
}

function marginText({ segments, unsealableAfterLossOf }: AssessedLog): string[] {
  const last = segments.at(-1);
  if (last === undefined) return [];
  if (!last.sealable) return ['  The last segment cannot be sealed with those who answer.'];
  const { servers, zones } = unsealableAfterLossOf;
  const single = [...servers, ...zones.map((zone) => `zone ${zone}`)];
  const margin = last.lossesUntilUnsealable;
  const losses =
    margin === null ? 'No loss makes' : `${margin} more loss${margin === 1 ? '' : 'es'} would make`;
  return [`  ${losses} it unsealable${single.length > 0 ? `; alone: ${names(single)}` : ''}.`];
}

function lossText({ loss }: AssessedLog, engine: Assessment['cluster']['engine']): string[] {
  const silent = loss.possiblyLost.filter((one) => one.to !== undefined);
  const beyond = loss.possiblyLost.filter((one) => one.to === undefined);
  const lines = listOf(
    loss.lost.length > 0 && `  LOST: ${intervals(loss.lost)}`,
    silent.length > 0 && `  LOST unless silent servers return: ${intervals(silent)}`,
    beyond.length > 0 && `  NOT KNOWN from what answers: ${intervals(beyond)}`,
    loss.unknownOutcomeResolved.length > 0 &&
      `  Stored, perhaps not acknowledged, kept: ${intervals(loss.unknownOutcomeResolved)}`,
  );
  // For Restate, do not claim that nothing is lost: only `verify` checks that every record exists.
  return lines.length > 0 || engine === 'restate' ? lines : ['  Lost now: nothing.'];
}

function rebuildText({ ifMetaStoreLost, chainFrom }: AssessedLog): string[] {
  const { verdict, problems } = ifMetaStoreLost;
  const when = chainFrom === 'register' ? 'If the MetaStore were lost now' : 'A rebuild now';
  if (verdict === 'proven') return [`  ${when}: its chain is proven by what answers.`];
  return folded(`${when}: ${verdict}. ${problems.join(' ')}`, '  WARN ');
}
