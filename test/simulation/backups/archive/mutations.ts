import type { Mutation } from '../../mutation.ts';
import { mutation } from '../mutations.ts';

const aged: typeof mutation = (...args) => ({ ...mutation(...args), profiles: ['aged'] });

/** Bugs that each break one rule of the continuous archive. */
export const ARCHIVE_MUTATIONS: readonly Mutation[] = [
  mutation(
    'archive: one poll fixes the ends of several busy logs',
    'moved.length > 1 || moved.some(({ committed, limit }) => committed !== limit)',
    'false',
  ),
  mutation(
    'archive: a log that was not paused is assumed to have stood still',
    '!cut.fixed.has(logId) && limit !== end',
    'false',
  ),
  mutation(
    'archive: assess judges all moments by the newest one',
    'await mayLackOlderEntries(intact, newest.moment, { periods, skipped })',
    'false',
  ),
  mutation(
    'archive: assess judges an open period by its first moment',
    'moment = replayMoments(changes);',
    'moment = replayMoments(changes.slice(0, 1));',
  ),
  mutation('archive: an abandoned log prevents all moments', 'this.#abandoned.check(watch);', ';'),
  mutation(
    'archive: a pause never expires',
    'this.#options.clock.sleep(forMs, pause.over.signal).then(timeUp, () => undefined);',
    '',
  ),
  mutation(
    'archive: a moment is dated after its poll',
    'return { at, pauseMs: 0, fixed,',
    'return { at: this.#cluster.clock.now(), pauseMs: 0, fixed,',
  ),
  mutation(
    'archive: a moment begins at a later trim point',
    'pauseMs: cut.pauseMs, logs: cut.logs };',
    'pauseMs: cut.pauseMs, logs: new Map([...cut.logs].map(([id, { end }]) => [id, { end, layout: this.#watch.logs.get(id).layout }])) };',
  ),
  mutation(
    'archive: a moment is published before its entries are read',
    '!logs.get(id)?.holds(state)',
    'false',
  ),
  mutation(
    'archive: the lag ignores entries that have not been read',
    'completeUntil: isComplete ? began : moment?.at',
    'completeUntil: began',
  ),
  mutation(
    'archive: a trim of unarchived entries is not reported',
    'this.#totals.gaps += trimmed.length;',
    '',
  ),
  mutation(
    'archive: a period gets its index before its entries are stored',
    'await storeRuns(archive, period.runs, bookmarks);',
    'storeRuns(archive, period.runs, bookmarks).catch(() => {});',
  ),
  mutation(
    'archive: the batches of a killed follower are discarded',
    '{ ...period, runs, changes,',
    '{ ...period, runs: [], changes,',
  ),
  mutation(
    'archive: the moments after a damaged batch are used',
    'read.ok && damage.length === 0',
    'read.ok',
  ),
  mutation('archive: a wrong clock dates the moments', 'candidates.find(agrees) ?? stored', 'own'),
  mutation('archive: a prune ignores the moments', 'ofMoments?.(logId) ?? NEVER', 'NEVER'),
  mutation(
    'archive: moments expire with their batches',
    'const isExpired = (lastAt < expiry && period !== lastBefore) || lastAt === 0;',
    'const isExpired = period !== newest;',
  ),
  mutation(
    'archive: a server leaves a changed loglet out of its tails',
    'this.#changedAt.set(write.record.logletId, this.#commits + 1)',
    'this.#changedAt.set(write.record.logletId, 0)',
  ),
  mutation(
    'archive: a restore point hides later moments',
    '(await compareCuts(location, moment, point)) > 0',
    'false',
  ),
  mutation(
    'archive: a trim that a moment has missed makes a point the later cut',
    '!(await hasSameLastSegment(location, moment, other))',
    'true',
  ),
  mutation('archive: a moment without its entries is listed as restorable', 'broken.size > 0', 'false'),
  mutation(
    'archive: an intact moment hides the broken one of another follower',
    'const contested = listContested(checked);',
    'const contested = new Set();',
  ),
  mutation('archive: a troubled log prevents all moments', 'now - since >= this.#afterMs', 'false'),
  mutation(
    'archive: the incomplete moments of a troubled log are stored as complete',
    'isDue && moment.incomplete === undefined',
    'isDue',
  ),
  mutation(
    'archive: the last complete moment before a troubled log expires',
    'countFrom(complete?.lastAt)',
    'countFrom(newest?.lastAt)',
  ),
  mutation(
    'archive: a troubled log that trims eagerly is not read during its pause',
    'await readPausedLog(this.#watch, log, collected);',
    '',
  ),
  aged(
    'aged: merged objects are deleted without a read of their replacement',
    'await archive.filterHeldBy(superseded, superseded.by, superseded.objects)',
    'superseded.objects',
  ),
  {
    name: 'aged: the parts of a merged object in a manifest are deleted without a read of it',
    profiles: ['aged'],
    edits: [
      {
        code: 'await filterReplaced(archive, whole, covered, [...trimmed, ...surplus].map(toKey))',
        instead: 'unlisted.filter(isDuplicate)',
      },
      { code: 'grouped(unlisted,', instead: 'grouped(unlisted.filter((object) => !isDuplicate(object)),' },
    ],
  },
  aged('aged: the catalogue hides that a prune has deleted objects', '!starts.has(from)', 'false'),
  aged('aged: the catalogue hides that periods have expired', '!hasEarlier || !hasLater', 'false'),
  aged(
    'aged: a merge repeats the entries of overlapping objects',
    'entries.slice({ from: next, to })',
    'entries',
  ),
];
