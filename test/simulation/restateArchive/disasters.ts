import { DrError } from '../../../src/core/errors.ts';
import { writeOrigin } from '../../../src/repository/restate/bases/origins.ts';
import { RecordArchive } from '../../../src/repository/restate/records/recordArchive.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { keysWith } from '../../support/restateRecords.ts';
import { assertBest, drawMoment } from './checks.ts';
import { checkRestore } from './oracle.ts';
import { saveSurvivors } from './processes.ts';
import { last } from './truth.ts';
import type { Process, World } from './world.ts';
import { Violation } from './world.ts';

/** Deletes an object of the repository, or overwrites it. */
export async function damageObject(world: World): Promise<string> {
  const { rng, repository } = world;
  const kind = rng.pick(['/batches/', '/logs/', '/checkpoints/', '/bases/', '/chunks/', '/sets/']);
  const keys = await keysWith(repository, kind);
  if (keys.length === 0) return 'nothing';
  const key = rng.pick(keys);
  if (rng.chance(0.7)) {
    world.damage ??= 'missing';
    await repository.delete(key);
    return `deleted ${key}`;
  }
  const best = await checkRestore(world, { at: Infinity });
  world.damage = 'content';
  await repository.put(key, Buffer.from('damaged'));
  assertBest(world, await checkRestore(world, { at: Infinity }), best, `after damage to ${key}`);
  return `overwrote ${key}`;
}

/**
 * Two nodes are lost, and the survivor adds to the archive what it can. The oracle checks the cut that results,
 * which must not have lost a record.
 */
export async function loseZone(world: World, process: Process): Promise<string> {
  const { rng, truth, cluster } = world;
  const archive = new RecordArchive(world.repository, truth.line.fingerprint);
  const listEnds = async () =>
    (await archive.summarize()).histories.map(({ logs }) => logs.map(({ next }) => next));
  const latest = { at: Infinity, nearestProven: true };
  const [before, endsBefore] = [await checkRestore(world, latest), await listEnds()];
  const rate = rng.pick([0, 0.05, 0.3]);
  const holes = truth.line.logs.flatMap(({ records }) =>
    records.filter(() => rng.chance(rate)).map(({ id }) => id),
  );
  cluster.survivor = { id: rng.between(1, 3), holes: new Set(holes), isSealed: rng.chance(0.5) };
  const wasBusy = world.isBusy;
  world.isBusy = false;
  const result = await saveSurvivors(world, process);
  world.isBusy = wasBusy;
  cluster.survivor = undefined;
  const [after, ends] = [await checkRestore(world, latest), await listEnds()];
  if (ends.length !== endsBefore.length) throw new Violation('survivors', 'they began a history');
  if (before instanceof DrError) return result;
  if (after instanceof DrError)
    throw new Violation('survivors', `\`latest\` is now refused: ${after.message}`);
  const gains = after.logs.map(({ length }, logId) => length - (before.logs[logId]?.length ?? 0));
  if (gains.some((gain) => gain < 0) && after.selection.at <= before.selection.at)
    throw new Violation('survivors', `\`latest\` has lost records: ${gains.join()}`);
  if (gains.some((gain) => gain > 0))
    world.count(`survivors: added work ${holes.length > 0 ? 'up to' : 'without'} a hole`);
  return `${holes.length} holes, ${result}`;
}

/** Replaces the cluster by a restored one. Returns `undefined` if the restore is refused. */
export async function restoreCluster(world: World): Promise<string | undefined> {
  const { rng, truth, time, cluster } = world;
  const at = rng.chance(0.4) ? Infinity : drawMoment(world);
  const restored = await checkRestore(world, { at, nearestProven: true });
  if (restored instanceof DrError) return undefined;
  const { selection, line, logs, schemaVersion, rulesVersion } = restored;
  const replaces = truth.line.fingerprint;
  time.now += 30_000;
  const schemas = line.schemas.filter(({ version }) => version <= schemaVersion);
  truth.begin({
    fingerprint: replaces + 1n,
    since: time.now,
    version: 1,
    logs: logs.map((records, logId) => {
      const first = Number(selection.logs[logId]?.from);
      return { records: [...records], first, segments: [{ index: 0, base: first }] };
    }),
    // A restore raises the version of the deployments.
    schemas: [...schemas, { ...last(schemas), version: schemaVersion + 1_000, at: time.now }],
    rules: line.rules.filter(({ version }) => version <= rulesVersion),
  });
  for (const logId of logs.keys()) truth.announce(logId);
  cluster.destination = new MemoryRepository('snapshots');
  await writeOrigin(world.repository, {
    fingerprint: String(replaces + 1n),
    replaces: String(replaces),
    source: { fingerprint: selection.source.fingerprint, at: selection.at },
    // An earlier release took this time from the operator's clock.
    restoredAt: time.now + world.drawClockError(),
  });
  world.count('restored');
  return `to ${world.format(selection.at)}`;
}
