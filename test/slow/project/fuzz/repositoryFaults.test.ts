import { expect, test } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import type { PortFailure } from '../../../../src/core/errors.ts';
import { DrError, PortError } from '../../../../src/core/errors.ts';
import type { Cluster } from '../../../../src/engines/native/cluster.ts';
import { Snapshots } from '../../../../src/repository/native/snapshots/snapshots.ts';
import type { Repository } from '../../../../src/repository/repository.ts';
import { CLUSTER_ID, payloads, TestCluster } from '../../../support/cluster.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { Dice } from '../../../support/property/history.ts';
import { applied, operationsOn, planned } from '../../../support/recovery.ts';

/**
 * The MetaStore is lost and the repository misbehaves arbitrarily: it throws expected and unexpected errors,
 * or returns arbitrary bytes and names. Its evidence may be missed, but the recovery must continue without
 * it.
 */
const CASES = Number(process.env.VLOG_DR_CASES ?? 40);
const SEED = Number(process.env.VLOG_DR_SEED ?? 1);

const FAILURES: readonly PortFailure[] = [
  ...(['notFound', 'conflict', 'unavailable', 'denied', 'corrupt', 'outcomeUnknown'] as const),
];

/**
 * Returns a `PortError`, as the driver contract requires. If `wild` is set, it may return any other error
 * instead.
 */
function anError(dice: Dice, wild: boolean): unknown {
  const failure = dice.pick(FAILURES) ?? 'unavailable';
  const kept = new PortError(failure, { subject: 'get', message: 'NoSuchBucket (404): it does not exist' });
  if (!wild || dice.chance(0.5)) return kept;
  return dice.pick<unknown>([
    new DrError('E_REPOSITORY_UNSAFE', { message: 'It lies.' }),
    new TypeError('undefined is not a function'),
    new RangeError('Maximum call stack size exceeded'),
    'a text that somebody threw',
  ]);
}

function someBytes(dice: Dice, there: Uint8Array | undefined): Uint8Array | undefined {
  const text = (value: string) => new TextEncoder().encode(value);
  const garbled = there?.slice();
  if (garbled !== undefined && garbled.length > 0) garbled[dice.below(garbled.length)] = dice.below(256);
  return dice.pick([
    undefined,
    text(''),
    text('<?xml version="1.0"?><Error><Code>NoSuchBucket</Code></Error>'),
    text('{}'),
    text('null'),
    text(`${'['.repeat(20_000)}${']'.repeat(20_000)}`),
    there?.slice(0, dice.below(there.length)),
    garbled,
  ]);
}

/**
 * Wraps a repository so that each call goes wrong with probability `share`. `struck` counts the injected
 * faults.
 */
function faulty(inner: Repository, dice: Dice, share: number) {
  const told = { struck: 0, wild: true };
  const strikes = () => {
    const does = dice.chance(share);
    if (does) told.struck += 1;
    return does;
  };
  const or = async <T>(call: () => Promise<T>): Promise<T> => {
    if (strikes()) throw anError(dice, told.wild);
    return call();
  };
  const repository: Repository = {
    url: 's3://backups/prod',
    putIfAbsent: (key, bytes) => or(() => inner.putIfAbsent(key, bytes)),
    put: (key, bytes) => or(() => inner.put(key, bytes)),
    get: (key) => or(async () => (strikes() ? someBytes(dice, await inner.get(key)) : inner.get(key))),
    async *list(prefix, range) {
      for await (const key of inner.list(prefix, range)) {
        if (strikes()) throw anError(dice, told.wild);
        yield strikes() ? `${key}${dice.pick(['', '/', '~', '.json'])}` : key;
      }
      if (strikes()) throw anError(dice, told.wild);
    },
    delete: (key) => or(() => inner.delete(key)),
    probe: () => or(() => inner.probe()),
    close: async () => {},
  };
  return { repository, told };
}

async function lostCluster(seed: number) {
  const world = await TestCluster.start({ snapshots: 'best-effort', seed });
  await world.client().append(payloads('a', 'b'));
  await world.client().reconfigure();
  await world.client().append(payloads('c'));
  const dice = new Dice(seed);
  const { repository, told } = faulty(world.repository, dice, dice.pick([0.02, 0.1, 0.3, 1]) ?? 1);
  const { clock, random } = world;
  const into = new MemoryMetaStore();
  const snapshots = new Snapshots({ repository, clusterId: CLUSTER_ID, clock, random, writtenBy: 'a test' });
  const cluster: Cluster = operationsOn(world, { metaStore: into, snapshots });
  return { cluster, into, told };
}

test('assess, plan and apply continue despite any fault of the repository', async () => {
  for (let seed = SEED; seed < SEED + CASES; seed += 1) {
    const { cluster, into, told } = await lostCluster(seed);
    const note = `seed ${seed}`;
    const assessment = await assess(cluster).catch((error: unknown) => error);
    expect(assessment, note).toMatchObject({ logs: [{ logId: '1', tail: 3n }] });
    const before = told.struck;
    const plan = await planned(cluster, { into });
    expect(plan.logs, note).toMatchObject([{ verdict: 'proven', decision: 'install' }]);
    if (told.struck === before) expect(plan.rejectedEvidence, note).toEqual([]);
    told.wild = false;
    const done = await applied(cluster, plan, { into }).catch((error: unknown) => error);
    // The repository may now return evidence that the plan did not see. The plan is then out of date and must
    // be made again.
    if (done instanceof DrError && done.code === 'E_PLAN_OUT_OF_DATE') continue;
    expect(done, note).toMatchObject([{ writable: true }]);
  }
});
