import { type ChainFacts, chainPicture, type Picture } from '../../cli/picture/picture.ts';
import { pictureText } from '../../cli/picture/text.ts';
import type { AssessedLog, Assessment } from '../../core/findings/assessment.ts';
import { NOT_EXAMINED } from '../../core/findings/margin.ts';
import { CUT_OFF } from '../../core/findings/native/lastLoglet.ts';
import { isHosted, LOGLET_TRAITS } from '../../core/native/logletKinds.ts';
import { folded, inflect, intervals, listOf, names, plural } from '../../core/text.ts';
import { elideSegments } from '../../plans/text.ts';

type Segment = AssessedLog['segments'][number];
type Status = 'OK' | 'WARN' | 'DOWN' | 'LOST';

const ROLLBACKS: ReadonlySet<string> = new Set(['TAIL_WENT_BACK', 'BACKUP_DIFFERS', 'POSITIONS_REUSED']);

/** With these findings, acknowledged entries may exist that the cluster's own servers know nothing of. */
const DOUBTS: ReadonlySet<string> = new Set([
  'REPOSITORY_UNREACHABLE',
  'LATER_ENTRIES_NOT_EXPORTED',
  'WRONG_CLUSTER',
]);

export function isRepositoryUnread({ findings }: Assessment): boolean {
  return findings.some(({ code }) => code === 'REPOSITORY_UNREACHABLE');
}

function isMetaStoreUnread({ metaStore, findings }: Assessment): boolean {
  return metaStore.health === 'lost' && findings.every(({ code }) => code !== 'METASTORE_LOST');
}

/**
 * Describes one log in full: its chain, the failures that it can still tolerate, its losses, and the verdict
 * of a rebuild.
 */
export function logText(log: AssessedLog, assessment: Assessment, hasPicture: boolean): string[] {
  const isEvidence = log.chainFrom === 'evidence';
  if (isEvidence && log.segments.length === 0 && assessment.cluster.engine === 'native')
    return ['', `Log ${log.logId}: MISSING; no chain and no loglet of it was found`];
  const version = isEvidence ? `possibly version ${log.version}` : `version ${log.version}`;
  const isRolledBack = assessment.findings.some(
    ({ code, logId }) => logId === log.logId && ROLLBACKS.has(code),
  );
  const isInDoubt = assessment.findings.some(({ code }) => DOUBTS.has(code));
  const { data, segments, trimPoint } = log;
  const held = data && data.upTo > trimPoint ? `${trimPoint} to ${data.upTo}` : 'no contiguous range';
  const flaw =
    isRolledBack || log.loss.lost.length > 0
      ? 'has lost entries'
      : segments.at(-1)?.shortCopies && 'has a short copy';
  const taking = flaw === undefined ? 'OK, takes appends' : `takes appends, but ${flaw}`;
  return listOf(
    '',
    `Log ${log.logId}: ${log.writable ? taking : takingText(log)}; ${tailText(log)}; ${version}`,
    isEvidence &&
      (isMetaStoreUnread(assessment)
        ? '  The MetaStore could not be read. Servers and backups show this chain:'
        : '  The MetaStore has no chain of this log. Servers and backups show this one:'),
    ...(hasPicture ? pictureText(logPicture(log, assessment)) : []),
    ...segmentsText(log, assessment),
    ...marginText(log),
    // For Restate, only `verify` checks that every record exists.
    ...lossText(log, assessment.cluster.engine === 'native' && !isRolledBack && !isInDoubt),
    data !== null &&
      `  Entries in the repository: ${held}; ${data.whole} of ${plural(segments.length, 'segment')} complete.`,
    ...rebuildText(log),
  );
}

/** The keys are the released values of `taking`. */
const TAKING: Readonly<Record<string, string>> = {
  'nothing: sealed': 'no appends (sealed)',
  'nothing: not activated': 'no appends (not activated)',
  'nothing: disks full': 'no appends (disks full)',
  'nothing: members missing': 'no appends (members missing)',
  [CUT_OFF]: 'no appends (its sequencer cannot reach the members)',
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
function segmentsText({ segments, loss }: AssessedLog, { logServers }: Assessment): string[] {
  const unreachable = logServers.filter(({ state }) => state === 'unreachable').map(({ id }) => id);
  return elideSegments(
    segments,
    (segment) => segments.length > 5 && statusLabel(segment, loss) === 'OK',
    (segment) => segmentText(segment, statusLabel(segment, loss), unreachable),
    (hidden) => `  …  ${plural(hidden, 'sealed segment')}, ${hidden > 1 ? 'all ' : ''}complete`,
  );
}

/** A member that answers may still lack the loglet, because it has a new or an older disk. */
function describeAbsent(members: readonly string[], unreachable: readonly string[]): string {
  const down = members.filter((id) => unreachable.includes(id));
  const running = members.filter((id) => !down.includes(id));
  return listOf(
    down.length > 0 && `${names(down)} unreachable`,
    running.length > 0 && `no copy on ${names(running)}`,
  ).join('; ');
}

function segmentText(segment: Segment, status: Status, unreachable: readonly string[]): string {
  const { index, start, end, state, nodeset, responders, laterCopies = [], shortCopies } = segment;
  const silent = nodeset.filter((id) => !responders.includes(id));
  const whereAll = isHosted(segment) ? `${names(nodeset)} answers` : `on ${names(nodeset)}`;
  const copies =
    silent.length === 0
      ? whereAll
      : laterCopies.length > 0
        ? `copies on ${names([...responders, ...laterCopies].sort())}`
        : describeAbsent(silent, unreachable);
  const shown = state === 'lost' && status === 'DOWN' ? 'unavailable' : state;
  const range = end === null ? `from ${start}` : `${start} to ${end}`;
  const short = shortCopies === undefined ? '' : `; short on ${names(shortCopies)}`;
  const gaps =
    segment.missing.length > 0 ? `; not on any reachable server: ${intervals(segment.missing)}` : '';
  return (
    `  ${String(index).padEnd(3)}  ${status.padEnd(4)}  ${shown}, ${range}, ` +
    `${layoutText(segment)}; ${copies}${short}${gaps}`
  );
}

function layoutText({ kind, stripes, durability }: Segment): string {
  const { host } = LOGLET_TRAITS[kind ?? 'native'];
  if (host !== undefined) return `on ${host}`;
  const policy = `durability ${durability ?? 'unknown'}`;
  return stripes === undefined ? policy : `${plural(stripes, 'stripe')}, ${policy}`;
}

/**
 * A segment is `DOWN` rather than `LOST` as long as unreachable servers may still hold its missing entries.
 */
function statusLabel(segment: Segment, { lost }: AssessedLog['loss']): Status {
  const { state, start, end, missing, underReplicated, sealable } = segment;
  if (state === 'lost' || missing.length > 0)
    return lost.some(({ from, to }) => (end === null || from < end) && (to === undefined || to > start))
      ? 'LOST'
      : 'DOWN';
  if (state === 'trimmed') return 'OK';
  return underReplicated || (state === 'active' && !sealable) ? 'WARN' : 'OK';
}

function marginText({ segments, unsealableAfterLossOf }: AssessedLog): string[] {
  const last = segments.at(-1);
  if (last === undefined) return [];
  if (!last.sealable) return ['  The last segment cannot be sealed with the reachable servers.'];
  const { servers, zones } = unsealableAfterLossOf;
  const single = [...servers, ...zones.map((zone) => `zone ${zone}`)];
  if (isHosted(last))
    return [`  The last segment becomes unsealable if ${names(last.nodeset)} loses its quorum.`];
  const margin = last.lossesUntilUnsealable;
  if (margin === null) return ['  No loss of servers can make the last segment unsealable.'];
  const causes = listOf(
    (margin > 1 || single.length === 0) &&
      `${plural(margin, 'more server')} ${inflect(margin, 'fails', 'fail')}`,
    single.length > 0 && `${single.join(' or ')} fails`,
  );
  return folded(`The last segment becomes unsealable if ${causes.join(', or if ')}.`, '  ');
}

function lossText({ loss }: AssessedLog, isExhaustive: boolean): string[] {
  const silent = loss.possiblyLost.filter((one) => one.to !== undefined);
  const beyond = loss.possiblyLost.filter((one) => one.to === undefined);
  const lines = listOf(
    loss.lost.length > 0 && `  LOST: ${intervals(loss.lost)}`,
    silent.length > 0 && `  UNAVAILABLE until unreachable servers return: ${intervals(silent)}`,
    beyond.length > 0 && `  UNKNOWN to the reachable servers: ${intervals(beyond)}`,
    loss.unknownOutcomeResolved.length > 0 &&
      `  Kept, although possibly never acknowledged: ${intervals(loss.unknownOutcomeResolved)}`,
  );
  return lines.length > 0 || !isExhaustive ? lines : ['  Nothing is lost.'];
}

function rebuildText({ ifMetaStoreLost, chainFrom }: AssessedLog): string[] {
  const { verdict, problems } = ifMetaStoreLost;
  const when = chainFrom === 'register' ? 'If the MetaStore were lost now' : 'A rebuild now';
  if (verdict === 'proven') return [`  ${when}: the reachable servers prove its chain.`];
  return folded(`${when}: ${verdict}. ${problems.join(' ')}`, '  WARN ');
}

export function logPicture(log: AssessedLog, assessment: Assessment): Picture | undefined {
  return chainPicture({
    segments: log.segments.map((segment) => ({
      ...segment,
      holders: [...segment.responders, ...(segment.laterCopies ?? [])].filter(
        (id) => segment.shortCopies?.includes(id) !== true,
      ),
    })),
    trimPoint: log.trimPoint,
    tail: log.tail ?? undefined,
    isWritable: log.writable,
    lost: log.loss.lost,
    possiblyLost: log.loss.possiblyLost,
    backup: findBackup(log, assessment),
  });
}

/**
 * A native log has its entries in the repository. A Restate log is covered by the snapshot of its partition.
 */
function findBackup({ logId, data }: AssessedLog, { partitions }: Assessment): ChainFacts['backup'] {
  if (data !== null) return { label: 'backup', upTo: data.upTo };
  const archived = partitions?.find(({ id }) => String(id) === logId)?.archivedLsn ?? null;
  return archived === null ? undefined : { label: 'snapshot', upTo: BigInt(archived) + 1n };
}
