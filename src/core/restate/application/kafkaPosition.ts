import { grouped, largest, omitUndefined, smallest } from '../../compare.ts';
import { listOf } from '../../text.ts';
import {
  compareInPlace,
  type Found,
  findReceived,
  type InPlace,
  type KafkaTopic,
  type KnownPartition,
  readEvents,
  type Search,
} from './kafkaSearch.ts';
import { IN_FLIGHT_MS } from './offsetLedger.ts';
import { identityOf } from './receivedEvents.ts';
import type { Identity, PausedSubscription } from './subscriptions.ts';

/** Decides from where a paused subscription delivers every event that Kafka holds exactly once. */

export interface ClusterPosition extends KnownPartition {
  /** Some log has received nothing from this partition, so an event for it may have been in flight even before `safe`. */
  readonly isUnbounded?: boolean;
  /** Restate skips the offsets below this one under any id, because a release before 1.6 received them for this group. */
  readonly skippedBelow?: bigint | undefined;
}

export type Verdict = Pick<
  PausedSubscription,
  'position' | 'reason' | 'topicState' | 'offsets' | 'partitions' | 'getsNewId' | 'resetsToEarliest'
>;

type Question = Search & ClusterPosition;

interface Answer {
  readonly question: Question;
  readonly identity: Identity;
  readonly start: bigint;
  readonly doubt?: string | undefined;
  /** The first offset that the cluster may lack, if it has expired. */
  readonly expiredFrom?: bigint | undefined;
}

const NOTHING_RECEIVED: ClusterPosition = { last: [], wanted: undefined, next: undefined };

export async function judgePosition(
  topic: KafkaTopic,
  known: ReadonlyMap<number, ClusterPosition>,
  pausedAt: number | undefined,
): Promise<Verdict> {
  const identities = new Set([...known.values()].flatMap(({ last }) => last.map(identityOf)));
  const numbers = new Set([...topic.partitions.map(({ partition }) => partition), ...known.keys()]);
  const compared: Compared[] = [];
  for (const partition of [...numbers].sort((a, b) => a - b)) {
    // A partition that the topic no longer has is like an empty one.
    const held = topic.partitions.find((one) => one.partition === partition) ?? {
      partition,
      first: 0n,
      end: 0n,
    };
    const question = { ...held, ...(known.get(partition) ?? NOTHING_RECEIVED), topic, pausedAt, identities };
    compared.push(await compare(question));
  }
  const getsNewId = compared.some(({ isDifferent }) => isDifferent);
  const answers: Answer[] = [];
  for (const one of compared)
    answers.push(await withUnbounded(await (getsNewId ? answerForNewId(one) : answerForSameId(one))));
  return summarize(answers, getsNewId);
}

interface Compared {
  readonly question: Question;
  readonly inPlace: InPlace;
  /** Absent if the events are in place. */
  readonly found?: Found;
  /** Restate's record of the received offsets does not fit this partition, so it would drop or repeat events. */
  readonly isDifferent: boolean;
}

async function compare(question: Question): Promise<Compared> {
  const { first, next, last, wanted, end } = question;
  const inPlace = await compareInPlace(question);
  if (inPlace.kind === 'same') return { question, inPlace, isDifferent: false };
  if (next === undefined) {
    // The archive shows that the subscription went on to deliver the partition from its first event.
    const [head] = await readEvents(question, { from: first, to: end }, 1);
    const isFromFirst = wanted !== undefined && wanted <= (head?.offset ?? end);
    const found = isFromFirst ? ({ kind: 'none' } as const) : await findReceived(question);
    return { question, inPlace, found, isDifferent: false };
  }
  const found = await findReceived(question);
  if (inPlace.kind === 'different' || found.kind === 'found')
    return { question, inPlace, found, isDifferent: true };
  const hasLowOffsets = (await readEvents(question, { from: first, to: next }, 1)).length > 0;
  if (found.kind !== 'none' || !hasLowOffsets) return { question, inPlace, found, isDifferent: false };
  if (last.length > 0) return { question, inPlace, found, isDifferent: true };
  // Only their times say that these events are not the received ones.
  const doubt = 'the cluster remembers none of its events';
  return { question, inPlace, found: { kind: 'unknown', doubt }, isDifferent: false };
}

/** Restate drops the events that it has, so an offset that is too low is harmless. */
async function answerForSameId({ question, inPlace, found }: Compared): Promise<Answer> {
  const { first, next, safe } = question;
  if (next === undefined && found?.kind === 'none' && (question.wanted ?? first) >= first)
    return { question, identity: 'same', start: first };
  const wanted = inPlace.kind === 'same' ? inPlace.lacking : question.wanted;
  const start = largest(first, safe ?? wanted ?? (await guessByTime(question)));
  const hasExpired = wanted !== undefined && wanted < first && !(await isTrailingMarker(question));
  const expiredFrom = hasExpired ? wanted : undefined;
  return found?.kind === 'unknown'
    ? { question, identity: 'unknown', start, doubt: found.doubt, expiredFrom }
    : { question, identity: 'same', start, expiredFrom };
}

/** Under a new id Restate drops nothing, so the offset must be exact. */
async function answerForNewId({ question, inPlace, isDifferent, found: known }: Compared): Promise<Answer> {
  const { first, safe, skippedBelow = 0n } = question;
  const found = known ?? (await findReceived(question));
  if (found.kind === 'unknown') {
    const start = inPlace.kind === 'same' ? largest(first, safe ?? inPlace.lacking) : found.start;
    return {
      question,
      identity: 'unknown',
      start: start ?? (await guessByTime(question)),
      doubt: found.doubt,
    };
  }
  const start = found.kind === 'found' ? found.start : first;
  if (start < skippedBelow) {
    const doubt = `Restate skips its offsets below ${skippedBelow} for this group, whichever id the subscription has`;
    return { question, identity: 'unknown', start, doubt };
  }
  if (!isDifferent) return { question, identity: 'same', start };
  return { question, identity: found.kind === 'found' ? 'moved' : 'other', start };
}

async function withUnbounded(answer: Answer): Promise<Answer> {
  const { question, identity, start } = answer;
  if (!question.isUnbounded || identity === 'unknown' || start === question.first) return answer;
  // The event just before `start` was received.
  if ((await readEvents(question, { from: question.first, to: start }, 2)).length < 2) return answer;
  const doubt = 'no record shows which events were in flight, and an earlier one may be missing';
  return { ...answer, identity: 'unknown', doubt, start: smallest(start, await guessByTime(question)) };
}

function guessByTime({ topic, partition, first, end, pausedAt }: Question): Promise<bigint> | bigint {
  return pausedAt === undefined || first === end
    ? first
    : topic.findByTime(partition, pausedAt - IN_FLIGHT_MS);
}

/**
 * The marker that ends a transaction takes an offset. If the partition is written in transactions, and only the offset
 * after the last received event has expired, then that was its marker, unless the partition now begins with one.
 */
async function isTrailingMarker(question: Question): Promise<boolean> {
  const { first, end, next, wanted, last } = question;
  if (wanted !== next || next !== first - 1n) return false;
  const head = await readEvents(question, { from: first, to: end }, 100);
  const hasGaps = (events: readonly { readonly offset: bigint }[]): boolean =>
    events.some(({ offset }, index) => offset > (events[index - 1]?.offset ?? offset) + 1n);
  return (head[0]?.offset ?? end) === first && hasGaps(last);
}

function summarize(answers: readonly Answer[], getsNewId: boolean): Verdict {
  const existing = answers.filter(({ question: { topic, partition } }) =>
    topic.partitions.some((one) => one.partition === partition),
  );
  const misplaced = existing.filter((answer) => !isInPosition(answer, getsNewId));
  const has = (identity: Identity): boolean => answers.some((one) => one.identity === identity);
  const expired = answers.filter(({ expiredFrom }) => expiredFrom !== undefined);
  const [topicState] = listOf<Verdict['topicState']>(
    has('unknown') && 'unknown',
    has('moved') && 'moved',
    has('other') && 'replaced',
    expired.length > 0 && 'expired',
  );
  const reason = listOf(
    ...describeIdentities(answers, getsNewId),
    expired.length > 0 && describeExpired(expired),
    misplaced.length > 0 &&
      `The group would skip ${getsNewId ? 'or repeat ' : ''}events of these partitions: ${list(misplaced)}.`,
  ).join(' ');
  return {
    position: misplaced.length + expired.length > 0 ? 'ahead' : has('unknown') ? 'unchecked' : 'rewound',
    offsets: existing.map(({ question: { partition }, start }) => ({ partition, offset: start })),
    partitions: answers.map(({ question: { partition }, identity }) => ({ partition, identity })),
    ...omitUndefined({ topicState, reason: reason || undefined }),
    ...(getsNewId && { getsNewId }),
    ...(existing.some(({ question }) => !hasOffset(question)) && { resetsToEarliest: true }),
  };
}

/** Whether the group has an offset that has not expired. */
function hasOffset({ committed, first }: Question): boolean {
  return committed !== undefined && committed >= first;
}

/** A group without an offset begins at the first event, because resuming sets `auto.offset.reset`. */
function isInPosition({ question, start }: Answer, isExact: boolean): boolean {
  const { committed = 0n, first } = question;
  if (!hasOffset(question)) return start === first;
  return isExact ? committed === start : committed <= start;
}

function describeIdentities(answers: readonly Answer[], getsNewId: boolean): string[] {
  const [moved = [], other = [], unknown = []] = (['moved', 'other', 'unknown'] as const).map((identity) =>
    answers.filter((one) => one.identity === identity),
  );
  const doubts = [...grouped(unknown, ({ doubt }) => doubt)];
  return listOf(
    moved.length > 0 &&
      `These partitions have the received events at other offsets, as a mirror does: ${list(moved)}.`,
    other.length > 0 &&
      `These partitions were replaced, and have none of the received events: ${list(other)}. ` +
        'Events that only the old topic had are lost.',
    ...doubts.map(([doubt, own]) => `The position in partition ${list(own)} is unknown, because ${doubt}.`),
    unknown.length > 0 &&
      (getsNewId
        ? 'The topic is not the original one. From the offsets above, events that the cluster has may be counted twice, ' +
          'and earlier events that it lacks are dropped.'
        : 'The offsets above assume that this is the original topic. If it is a mirror or a new one, Restate drops ' +
          'its events up to those offsets, and may count later ones twice. If the subscription began at later offsets, ' +
          'the events before those are delivered too, even if an earlier subscription has counted them.'),
  );
}

function describeExpired(answers: readonly Answer[]): string {
  const spans = answers.map(
    ({ expiredFrom, question: { partition, first } }) =>
      `${expiredFrom} to ${first - 1n} of partition ${partition}`,
  );
  return `These offsets have expired, and the cluster may lack events that they held: ${spans.join(', ')}.`;
}

function list(answers: readonly Answer[]): string {
  return answers.map(({ question }) => question.partition).join(', ');
}
