import { DrError } from '../../../src/core/errors.ts';
import { writeOrigin } from '../../../src/repository/restate/bases/origins.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { keysWith } from '../../support/restateRecords.ts';
import { assertBest, drawMoment } from './checks.ts';
import { checkRestore } from './oracle.ts';
import { last } from './truth.ts';
import type { World } from './world.ts';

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
