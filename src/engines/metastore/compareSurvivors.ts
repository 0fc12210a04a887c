import { ascending } from '../../core/compare.ts';
import { listOf, plural } from '../../core/text.ts';
import type { MemberStatus, SurvivorCopy, UnreadData, WriteHistory } from './admin.ts';
import type { FoundSurvivor } from './survivors.ts';

const MOST_NAMED = 3;

/** Lists the keys of other applications in `copy` that `kept` lacks or has changed, if both are known. */
function listDifferingKeys({ checksums }: SurvivorCopy, kept: SurvivorCopy): string[] | undefined {
  if (checksums === undefined || kept.checksums === undefined) return undefined;
  return [...checksums].flatMap(([key, checksum]) => (kept.checksums?.get(key) === checksum ? [] : key));
}

/** Whether `copy` is demonstrably not an earlier state of `kept`, and has changes that would be lost. */
export function hasOwnWrites(copy: SurvivorCopy, kept: SurvivorCopy): boolean {
  if (copy.writes === undefined || kept.writes === undefined) return false;
  if (hasDeleted(copy, kept)) return true;
  if (listDifferingKeys(copy, kept)?.length === 0) return false;
  const isAhead = (copy.writes.revisions.at(-1) ?? 0) > Number(kept.revision ?? Infinity);
  return isAhead || hasNewerValue(copy, kept) || haveDiverged(copy.writes, kept.writes);
}

/** A recovery raises the cluster's revision and compacts its history, but each key keeps the revision of its last write. */
function hasNewerValue({ modifiedAt }: SurvivorCopy, kept: SurvivorCopy): boolean {
  return [...(modifiedAt ?? [])].some(
    ([key, revision]) => revision > (kept.modifiedAt?.get(key) ?? revision),
  );
}

/** Whether `copy` lacks a key that had its kept value before the last write that `copy` has received. */
function hasDeleted({ modifiedAt, writes }: SurvivorCopy, kept: SurvivorCopy): boolean {
  const received = writes?.revisions.at(-1) ?? 0;
  return [...(kept.modifiedAt ?? [])].some(
    ([key, revision]) => revision <= received && modifiedAt?.has(key) === false,
  );
}

/** Orders copies by their progress, the most advanced first. */
export function byProgress(a: SurvivorCopy, b: SurvivorCopy): number {
  const [ofA, ofB] = [countRejected(a, b), countRejected(b, a)];
  const reached = ({ revision = '0' }: SurvivorCopy, rejected: number): bigint =>
    BigInt(revision) - BigInt(rejected);
  return ascending(reached(b, ofB), reached(a, ofA)) || ofA - ofB;
}

/** A deposed leader may hold many writes that its successor lacks. A later term or another history in `other` shows that. */
function countRejected(copy: SurvivorCopy, other: SurvivorCopy): number {
  const { logTail, writes } = copy;
  if (logTail === undefined) return 0;
  const isSuperseded =
    other.logTail === undefined
      ? hasDeleted(other, copy) || (writes && other.writes && haveDiverged(writes, other.writes))
      : other.logTail.term > logTail.term;
  return isSuperseded ? logTail.unconfirmed : 0;
}

/**
 * A member without a majority may have logged acknowledged writes without learning that they were committed. These
 * may be the only keys of their application, so its snapshot cannot show that no other application uses it.
 */
export function listUnreadLogs(
  survivors: readonly FoundSurvivor<SurvivorCopy>[],
  members: readonly MemberStatus[],
): UnreadData[] {
  return survivors.flatMap(({ origin, name, contents }) => {
    const isAlone = origin === 'member' && members.some((one) => one.name === name && one.state === 'alone');
    if (!isAlone || contents?.engine !== 'etcd' || contents.logTail) return [];
    const problem =
      `${name} was read through its address, which hides the last writes in its log. ` +
      'If other applications use this etcd, stop it, and pass a copy of its data directory with --data-dir.';
    return { name, problem };
  });
}

/** Whether the histories have different writes at one revision. */
export function haveDiverged(a: WriteHistory, b: WriteHistory): boolean {
  let inB = 0;
  return a.revisions.some((revision, inA) => {
    while ((b.revisions[inB] ?? Infinity) < revision) inB += 1;
    return b.revisions[inB] === revision && b.checksums[inB] !== a.checksums[inA];
  });
}

/**
 * Names the keys in which the other survivors differ from the chosen one. A key that was deleted looks like one
 * that was never received, so only the operator can judge the difference.
 */
export function describeDifferences(
  survivors: readonly FoundSurvivor<SurvivorCopy>[],
  { name: chosen, contents: kept }: FoundSurvivor<SurvivorCopy>,
): string[] {
  return survivors.flatMap(({ name, contents }) => {
    const keys = (contents && kept && listDifferingKeys(contents, kept)?.sort(ascending)) ?? [];
    if (keys.length === 0) return [];
    const named = keys.slice(0, MOST_NAMED).map((key) => JSON.stringify(key));
    const cause =
      contents && kept && countRejected(contents, kept) > 0
        ? `Its log ends with writes that it never saw committed, and ${chosen} has followed a later leader.`
        : `That is normal if ${name} lagged.`;
    return (
      `${name} holds ${plural(keys.length, 'key')} of other applications that ${chosen} lacks or has changed ` +
      `(${listOf(...named, keys.length > MOST_NAMED && 'and others').join(', ')}). ${cause} ` +
      `If ${chosen} has missed writes or has run on its own, add \`--replace\` with its member's name.`
    );
  });
}
