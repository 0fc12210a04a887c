import { expect, test } from 'vitest';
import { CHAINS, NODES } from '../../../../../src/core/restate/values.ts';
import { encodeChains, encodeNodes } from '../../../../../src/engines/restate/format/encode.ts';
import {
  readNewestSet,
  withIntendedReplication,
} from '../../../../../src/engines/restate/observe/intendedReplication.ts';
import { writeOrigin } from '../../../../../src/repository/restate/bases/origins.ts';
import { SetBackups } from '../../../../../src/repository/restate/registerSets.ts';
import { MemoryRepository } from '../../../../support/memory/repository.ts';
import { realClock } from '../../../../support/realClock.ts';
import { node, segment } from '../../../../support/restate/evidence.ts';

/** Each cluster is a pair of its size and its copies, and was loaded from the one before it. */
async function findIntended(...clusters: (readonly [number, number])[]) {
  const backups = new SetBackups({ repository: new MemoryRepository(), clock: realClock, writtenBy: 'test' });
  for (const [at, [size, copies]] of clusters.entries()) {
    const fingerprint = BigInt(at + 1);
    const nodes = Array.from({ length: size }, (_, id) => node(id + 1));
    const logs = new Map([[0, [segment(0, 0, 1n)]]]);
    const set = new Map([
      [
        NODES,
        {
          version: 1,
          bytes: encodeNodes({ version: 1, clusterName: 'lab', fingerprint, features: [], nodes }, 1n),
        },
      ],
      [
        CHAINS,
        { version: 1, bytes: encodeChains({ version: 1, logs, defaultReplication: { node: copies } }) },
      ],
    ]);
    await backups.write({ name: 'lab', fingerprint }, set, 'store');
    const source = { fingerprint: String(at), at: 1 };
    if (at > 0)
      await writeOrigin(backups.repository, {
        fingerprint: String(fingerprint),
        replaces: String(at),
        source,
        restoredAt: 1,
      });
  }
  const newest = await readNewestSet(backups, BigInt(clusters.length));
  return (await withIntendedReplication(backups, newest)).chains?.defaultReplication?.node;
}

test('a reduction that too few nodes forced does not pass on to the next cluster', async () => {
  expect(await findIntended([3, 2], [1, 1])).toBe(2);
  expect(await findIntended([5, 3], [2, 2], [1, 1])).toBe(3);
});

test('the replication that an operator chose stays', async () => {
  expect(await findIntended([3, 1])).toBe(1);
  expect(await findIntended([3, 2], [3, 1])).toBe(1);
  expect(await findIntended([1, 1], [3, 2])).toBe(2);
});
