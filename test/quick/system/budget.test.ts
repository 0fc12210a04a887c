import { readdirSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { eachLog } from '../../../src/engines/native/manyLogs.ts';
import { openFileRepository } from '../../../src/repository/backends/file.ts';
import { Budget, MEMORY_BYTES, OPEN_FILES, shareSockets, TASK_BYTES } from '../../../src/system/budget.ts';

const MIB = 2 ** 20;

/** Returns the most bytes that were held at once, and the most tasks that ran at once. */
async function readEach(entryBytes, count = 1) {
  const budget = new Budget();
  const seen = { bytes: 0, tasks: 0, mostBytes: 0, mostTasks: 0 };
  async function* read() {
    seen.bytes += count * entryBytes;
    seen.mostBytes = Math.max(seen.mostBytes, seen.bytes);
    yield Array(count).fill({ payload: { length: entryBytes } });
  }
  await eachLog(Array(100).fill(0), () =>
    budget.takeForReading(BigInt(count), read(), async () => {
      seen.mostTasks = Math.max(seen.mostTasks, ++seen.tasks);
      await setImmediate();
      seen.tasks -= 1;
      seen.bytes -= count * entryBytes;
    }),
  );
  return seen;
}

test('small logs are all handled at once, and logs with one huge entry are not', async () => {
  expect((await readEach(100)).mostTasks).toBe(100);
  expect((await readEach(8 * MIB)).mostBytes).toBeLessThanOrEqual(MEMORY_BYTES.tasks + 64 * MIB);
});

test('short entries weigh more than their payloads', async () => {
  expect((await readEach(10, 16_000)).mostTasks).toBeLessThan(30);
});

test('long copies do not delay a short task, however many of them wait', async () => {
  const budget = new Budget();
  let [started, endCopies] = [0, () => {}];
  const ended = new Promise<void>((resolve) => {
    endCopies = resolve;
  });
  const copy = (): Promise<void> => {
    started += 1;
    return ended;
  };
  const copies = eachLog(Array(10).fill(0), () => budget.takeForCopy(Infinity, copy));
  await setImmediate();
  expect(await budget.take(Infinity, async () => started)).toBe(MEMORY_BYTES.tasks / TASK_BYTES - 1);
  endCopies();
  await copies;
  expect(started).toBe(10);
});

test('a first read that fails returns its turn', async () => {
  const budget = new Budget();
  const failing = { next: () => Promise.reject(new Error('unreachable')) };
  for (let count = 0; count < 20; count += 1)
    await expect(budget.takeForReading(1n, failing, async () => {})).rejects.toThrow('unreachable');
});

test('the LogServers of a large cluster share their sockets', () => {
  for (const servers of [1, 3, 12, 13, 64])
    expect(servers * shareSockets(servers)).toBeLessThanOrEqual(OPEN_FILES.logServers);
});

test('a directory keeps few files open, however many objects are written and read at once', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-budget-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const repository = await openFileRepository(pathToFileURL(dir).href);
  const countOpen = (): number => readdirSync('/dev/fd').length;
  const before = countOpen();
  const counts: number[] = [];
  const keys = Array.from({ length: 4 * OPEN_FILES.directories }, (_, index) => `objects/${index}`);
  const forAll = (work) => Promise.all(keys.map((key) => work(key).then(() => counts.push(countOpen()))));
  await forAll((key) => repository.putIfAbsent(key, Buffer.from(key)));
  await forAll((key) => repository.get(key));
  expect(Math.max(...counts) - before).toBeLessThanOrEqual(2 * OPEN_FILES.directories);
});
