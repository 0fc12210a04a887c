import { ascending, largest, smallest } from '../../compare.ts';
import { isWithin } from '../../evidence.ts';
import { inflect, listed, plural } from '../../text.ts';
import { fMajority, logletName, logletNamed, membersOf, splitLogletId } from '../logs/loglets.ts';
import { showsAppliedFrom } from '../logs/statedLsns.ts';
import { isReplicated, type Loglet, nodeName, type Problem, toServerId } from '../values.ts';
import { type LogletAnswer, type LogletSpan, type RebuiltLog, withProblem } from './rebuiltLog.ts';
import { listBlankNodes, listEmptiedNodes, type SetEvidence } from './setEvidence.ts';
import { isWriteQuorum, nameWithId, type Witnesses } from './witnesses.ts';

/**
 * Restate seals a loglet as soon as an f-majority answers, and leaves out the records that only the other nodes have.
 * After a crash, no such record was acknowledged. But if a disk was put back from an older copy, it may have been.
 * The two cases look alike, so a rebuild copies the last records onto a write quorum before any partition starts.
 */

type Answers = ReadonlyMap<bigint, readonly LogletAnswer[]>;

/** Marks the last records of a log for copying, if fewer nodes than a write quorum have them. */
export function withRecordsToCopy(
  log: RebuiltLog,
  answers: Answers,
  evidence: SetEvidence,
  witnesses: Witnesses,
): RebuiltLog {
  const last = log.segments.at(-1)?.segment;
  if (last === undefined || !isReplicated(last) || isLedByRunning(last, evidence, witnesses)) return log;
  const emptied = listEmptiedNodes(witnesses.nodes, evidence).map(({ id }) => id);
  const given = listAnswers(last, answers).filter(({ nodeId }) => !emptied.includes(nodeId));
  const toCopy = findThinTail(last, given, witnesses);
  if (toCopy === undefined) return log;
  const { from, to } = toCopy;
  const marked = { ...log, toCopy };
  const joined = new Set(evidence.observed.map(({ ident }) => ident?.node?.id));
  if (given.every(({ nodeId }) => joined.has(nodeId))) return marked;
  const holders = listReaching(given, to).map((id) => nodeName(witnesses.nodes, id));
  return withProblem(marked, {
    weighs: 'unproven',
    message:
      `Loglet ${logletName(last.logletId)} ends with ${plural(Number(to - from), 'record')} that only ` +
      `${listed(holders)} may have, and Restate may leave ${inflect(Number(to - from), 'it', 'them')} out. ` +
      'If the disk of another node was put back from a snapshot, that may LOSE acknowledged work.',
    isPending: true,
  });
}

/** Older disks may lack whole loglets, which a seal without the other nodes would then find empty. */
export function withEarlierRecordsToCopy(
  log: RebuiltLog,
  answers: Answers,
  witnesses: Witnesses,
): RebuiltLog {
  const earlierToCopy = log.segments.flatMap(({ segment, end }) => {
    if (!isReplicated(segment) || end === undefined) return [];
    const thin = findThinTail(segment, listAnswers(segment, answers), witnesses);
    const tail = end - segment.base + 1n;
    return thin !== undefined && thin.from < tail ? { ...thin, to: smallest(thin.to, tail) } : [];
  });
  return earlierToCopy.length === 0 ? log : { ...log, earlierToCopy };
}

function listAnswers({ logletId, nodeset }: Loglet, answers: Answers): LogletAnswer[] {
  return (answers.get(logletId) ?? []).filter(({ nodeId }) => nodeset.includes(nodeId));
}

/** Finds the records beyond the highest tail that a write quorum has reached. */
function findThinTail(
  loglet: Loglet,
  given: readonly LogletAnswer[],
  { nodes }: Witnesses,
): LogletSpan | undefined {
  const tails = given.map(({ copy }) => copy.localTail).sort(ascending);
  const to = tails.at(-1);
  const safe = tails.findLast((tail) => isWriteQuorum(loglet, nodes, listReaching(given, tail)));
  if (to === undefined || safe === undefined) return undefined;
  const from = given.map(({ copy }) => copy.trimPoint + 1n).reduce(largest, safe);
  return from < to ? { logletId: loglet.logletId, from, to } : undefined;
}

/** Whether the end of the loglet does not depend on the nodes that the rebuild lets in. */
function isLedByRunning(
  { sequencer, nodeset, replication }: Loglet,
  { observed }: SetEvidence,
  { nodes, answering, resting }: Witnesses,
): boolean {
  const running = [...answering].filter((id) => !resting.has(id));
  const hasSequencer =
    running.includes(sequencer.id) &&
    observed.some(
      ({ ident }) => ident?.node?.id === sequencer.id && ident.node.generation === sequencer.generation,
    );
  return (
    resting.size === 0 ||
    hasSequencer ||
    fMajority(replication, membersOf(nodeset, nodes), new Set(running.map(toServerId))) === 'yes'
  );
}

function listReaching(given: readonly LogletAnswer[], tail: bigint): number[] {
  return given.filter(({ copy }) => copy.localTail >= tail).map(({ nodeId }) => nodeId);
}

/**
 * An acknowledged record was stored on a write quorum. If fewer nodes reach it now, the disks of the others have gone
 * back in time. Records that only those disks had are then lost without a trace, in any log.
 */
export function doubtOlderDisks(
  logs: readonly RebuiltLog[],
  answers: ReadonlyMap<number, Answers>,
  evidence: SetEvidence,
  { nodes, resting }: Witnesses,
): Problem | undefined {
  // An empty disk may have had the records, and is a doubt of its own.
  const blank = listBlankNodes(nodes, evidence).map(({ id }) => id);
  const behind = logs.flatMap((log) => {
    const own = answers.get(log.logId) ?? new Map<bigint, LogletAnswer[]>();
    const { loglet, tail } = findAcknowledged(log, own, evidence) ?? {};
    if (loglet === undefined || tail === undefined) return [];
    // The tail of a running node keeps growing, so it cannot be compared with another node's answer.
    const reaching = listReaching(own.get(loglet.logletId) ?? [], tail);
    const short = loglet.nodeset.filter(
      (id) => resting.has(id) && !reaching.includes(id) && !blank.includes(id),
    );
    const others = loglet.nodeset.filter((id) => !short.includes(id));
    return isWriteQuorum(loglet, nodes, others) ? [] : short;
  });
  const older = [...new Set(behind)].sort((a, b) => a - b);
  if (older.length === 0) return undefined;
  return {
    weighs: 'unproven',
    message:
      `Acknowledged records are missing on ${listed(older.map((id) => nameWithId(nodes, id)))}, ` +
      'so at least one disk is an older copy, or the configuration lacks a log-server. Bring back the current disks or that node if you can. ' +
      'Otherwise any log may LOSE the work that only those disks had, and a partition stops at a record that no node has.',
    consentFor: older.map(toServerId),
  };
}

/** Once their only holder is gone or has been taken back, only the unfinished rebuild remembers the last records. */
export function doubtVanished(
  logId: number,
  answers: Answers,
  { seenTails = [] }: SetEvidence,
  isEveryDiskSeen: boolean,
): Problem | undefined {
  for (const { logletId, tail } of seenTails) {
    const id = logletNamed(logletId);
    const reached = (answers.get(id) ?? []).map(({ copy }) => copy.localTail).reduce(largest, 1n);
    if (splitLogletId(id).logId !== logId || reached >= tail) continue;
    const message =
      `When this rebuild began, loglet ${logletId} had ${plural(Number(tail - reached), 'further record')}. ` +
      'Bring back the disk that had them. Otherwise the log may LOSE acknowledged work.';
    // The consent for an unreachable node covers its records.
    return { weighs: 'unproven', message, ...(!isEveryDiskSeen && { consentFor: [] }) };
  }
  return undefined;
}

/** Finds the end of the last records that are known to have been acknowledged, and have not been trimmed. */
function findAcknowledged(
  { segments, toCopy }: RebuiltLog,
  answers: Answers,
  { records }: SetEvidence,
): { readonly loglet: Loglet; readonly tail: bigint } | undefined {
  return segments
    .flatMap(({ segment: loglet, observed }, index) => {
      if (!isReplicated(loglet) || observed === undefined) return [];
      const next = segments[index + 1];
      const tails = [next?.from === 'register' ? next.segment.base - loglet.base + 1n : observed.bounds.told];
      if (toCopy?.logletId === loglet.logletId) {
        const wereAcknowledged =
          hasGap(answers.get(loglet.logletId) ?? [], {
            ...toCopy,
            from: largest(toCopy.from, observed.bounds.told),
          }) || showsAppliedFrom(records?.get(loglet.logletId) ?? [], loglet.base, toCopy.from);
        if (wereAcknowledged) tails.push(toCopy.from + 1n);
      }
      const tail = tails.reduce(largest);
      return tail > observed.trimPoint + 1n ? { loglet, tail } : [];
    })
    .at(-1);
}

/** A log-server accepts a record after a gap only if it knows that the missing ones are committed. */
function hasGap(given: readonly LogletAnswer[], { from, to }: LogletSpan): boolean {
  if (given.some(({ records }) => records === undefined)) return false;
  const held = given.flatMap(({ records = [] }) => records);
  return [from, ...held.flatMap((span) => span.to ?? [])].some(
    (offset) => from <= offset && offset < to && !isWithin(held, offset),
  );
}
