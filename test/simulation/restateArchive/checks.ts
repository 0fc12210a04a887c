import { DrError } from '../../../src/core/errors.ts';
import { describeArchive } from '../../../src/engines/restate/archive/summary.ts';
import { RecordArchive } from '../../../src/repository/restate/records/recordArchive.ts';
import type { RestorableRange } from '../../../src/repository/restate/records/restorable.ts';
import { verifyArchive } from '../../../src/repository/restate/records/verify.ts';
import { MAX_SKEW_MS } from '../../../src/system/ports.ts';
import { checkRestore, type Restored, slack } from './oracle.ts';
import type { Follower } from './processes.ts';
import { KEEP_MS, Violation, type World } from './world.ts';

/** A moment near a record or a change of the deployments, in any line. */
export function drawMoment({ rng, truth }: World): number {
  const { logs, schemas } = rng.pick(truth.lines);
  const { at } = rng.chance(0.4) ? rng.pick(schemas) : rng.pick(rng.pick(logs).records);
  return at + rng.pick([0, -1, 1, -50, 50, -2_000, 2_000]);
}

/** The ranges that `backups list` shows. Only `backups verify` notices damaged content. */
async function listRanges(world: World): Promise<RestorableRange[]> {
  const ranges: RestorableRange[] = [];
  for (const fingerprint of new Set(world.truth.lines.map((line) => line.fingerprint))) {
    const archive = new RecordArchive(world.repository, fingerprint);
    const report =
      world.damage === 'content' ? await verifyArchive(archive, true) : await describeArchive(archive);
    ranges.push(...(report?.restorable ?? []));
  }
  return ranges;
}

/**
 * A follower takes bases and prunes during `event`. That must not shorten the retained range. If that range
 * starts in a gap, the newest moment before the gap must stay too.
 */
export async function checkRetention(world: World, event: () => Promise<void>): Promise<void> {
  if (world.damage !== undefined || world.writesFirstFormat) return await event();
  const before = await listRanges(world);
  await event();
  const after = await listRanges(world);
  const keepFrom = world.time.now - KEEP_MS + slack(world);
  for (const { from, until } of before.filter((range) => range.until >= keepFrom))
    if (!after.some((range) => range.from <= Math.max(from, keepFrom) && until <= range.until))
      throw new Violation('retention', `${world.format(from)} to ${world.format(until)} is no longer listed`);
  const [had, has] = [findNewestMoment(before, keepFrom), findNewestMoment(after, keepFrom)];
  if (has < had)
    throw new Violation(
      'retention',
      `${world.format(had)}, the last moment before a gap, is no longer listed`,
    );
}

function findNewestMoment(ranges: readonly RestorableRange[], at: number): number {
  return Math.max(...ranges.filter(({ from }) => from <= at).map(({ until }) => Math.min(until, at)));
}

/** Any moment is restored exactly or refused, and a moment in a listed range is not refused. */
export async function checkMoments(world: World): Promise<void> {
  const { rng } = world;
  const ranges = await listRanges(world);
  const listed = rng
    .some(ranges, 1)
    .map(({ from, until }) => rng.pick([from, until, rng.between(from, until)]));
  for (const at of [drawMoment(world), rng.chance(0.5) ? Infinity : drawMoment(world), ...listed]) {
    const isListed = ranges.some(({ from, until }) => from <= at && at <= until);
    const restored = await checkRestore(world, { at, nearestProven: !isListed && rng.chance(0.4) });
    const isRefused = restored instanceof DrError;
    world.count(`checked: ${isRefused ? 'refused' : (restored.selection.proof ?? 'unproven')}`);
    if (isRefused && isListed)
      throw new Violation('listed', `${world.format(at)} is listed as restorable, but: ${restored.message}`);
  }
}

/** If objects are unreadable, `latest` is refused unless it restores as much as it does with them. */
export function assertBest(
  world: World,
  given: Restored | DrError,
  best: Restored | DrError,
  when: string,
): void {
  if (given instanceof DrError || best instanceof DrError) return;
  const isSameCluster = given.selection.source.fingerprint === best.selection.source.fingerprint;
  const hasAll = given.logs.every((records, logId) => records.length >= (best.logs[logId]?.length ?? 0));
  if (isSameCluster && (hasAll || given.selection.at >= best.selection.at)) return;
  const [at, held] = [given, best].map(({ selection }) => world.format(selection.at));
  throw new Violation('best', `${when}, \`latest\` restored ${at} instead of ${held}`);
}

/** After a follower has caught up with an idle cluster, `latest` has all work, and the alarms are right. */
export async function checkCaughtUp(world: World, { follower, clock }: Follower): Promise<void> {
  const restored = await checkRestore(world, { at: Infinity });
  if (restored instanceof DrError) throw new Violation('latest', restored.message);
  if (restored.logs.some(({ length }, logId) => length !== world.truth.log(logId).records.length))
    throw new Violation(
      'latest',
      `it lacks acknowledged work, and is called ${world.format(restored.selection.at)}`,
    );
  const { alarms, isBackedUp } = follower.status();
  const kinds = alarms.map(({ kind }) => kind);
  if (!isBackedUp || kinds.includes('clockSkew') !== Math.abs(clock.aheadMs) > MAX_SKEW_MS)
    throw new Violation(
      'alarms',
      `a clock that is ${clock.aheadMs} ms ahead, and the alarms ${kinds.join()}`,
    );
  const { fingerprint } = world.truth.line;
  const wasRolledBack = world.truth.lines.filter((line) => line.fingerprint === fingerprint).length > 1;
  if (kinds.includes('rolledBack') && !wasRolledBack) throw new Violation('alarms', 'there was no rollback');
  world.count('caught up');
}
