import { expect, test } from 'vitest';
import { formatInvocationId } from '../../../src/core/restate/application/invocationId.ts';
import { findExtent } from '../../../src/core/restate/restore/history.ts';
import type { StandbyCut } from '../../../src/core/restate/standby/standby.ts';
import { SCHEMA } from '../../../src/core/restate/values.ts';
import { encodeFlexbuffers } from '../../../src/engines/restate/format/flexbuffers.ts';
import { CutFinder } from '../../../src/engines/restate/standby/cutFinder.ts';
import { HistoryTail } from '../../../src/repository/restate/records/historyTail.ts';
import { RecordArchive } from '../../../src/repository/restate/records/recordArchive.ts';
import { encodeRun } from '../../../src/repository/restate/records/runs.ts';
import { type Command, encodeCommand } from '../../simulation/restateArchive/formats.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { emptyHistory, keysWith } from '../../support/restateRecords.ts';
import { SeededRandom } from '../../support/seededRandom.ts';

const LOGS = [0, 1, 2];

/** Three logs, their archive, and a standby's reader of that archive. */
async function setUp(release: '1.7' | '1.8' = '1.7') {
  const archive = new RecordArchive(new MemoryRepository(), 7n);
  const writer = await archive.begin(emptyHistory(), 'a');
  const tail = await HistoryTail.open(archive, 1);
  const logs = LOGS.map((): { command: Command | Uint8Array; at: number }[] => []);
  const base = {
    at: 0,
    registers: {},
    logs: LOGS.map((logId) => ({ logId, from: 1n, settled: 1n, end: 1n })),
  };
  const world = {
    archive,
    writer,
    tail,
    logs,
    now: 0,
    finder: CutFinder.fromBase(tail, base),
    cut: undefined as StandbyCut | undefined,
    add(logId: number, ...commands: (Command | Uint8Array)[]) {
      for (const command of commands) logs[logId].push({ command, at: ++world.now });
    },
    async store(ids = LOGS) {
      const runs = ids.flatMap((logId) => {
        const next = findExtent(world.writer.history, logId)?.next ?? 1n;
        const records = logs[logId].slice(Number(next) - 1).map(({ command, at }, index) => ({
          lsn: next + BigInt(index),
          createdAt: BigInt(at) * 1_000_000n,
          keys: new Uint8Array(),
          body: command instanceof Uint8Array ? command : encodeCommand(command, release),
        }));
        return records.length === 0 ? [] : [encodeRun(logId, records)];
      });
      const extents = ids.map((logId) => ({ logId, from: 1n, next: BigInt(logs[logId].length + 1) }));
      await world.writer.append(runs, { logs: extents, ...(ids === LOGS && { completeUntil: world.now }) });
    },
    /** Returns the number of records that the cut has of each log. */
    async advance(polls = 10, pausedAt?: Map<number, bigint>): Promise<number[]> {
      for (let poll = 0; poll < polls; poll += 1) await tail.poll();
      for (let hasMore = true; hasMore; )
        ({ cut: world.cut = world.cut, hasMore } = await world.finder.advance(pausedAt));
      return world.cut?.logs.map(({ end }) => Number(end) - 1) ?? [];
    },
  };
  return world;
}

test.each(Array.from({ length: 20 }, (_, seed) => seed))(
  'every cut is consistent and correctly dated, across restarts and compactions (seed %i)',
  async (seed) => {
    const random = new SeededRandom(seed);
    const world = await setUp(seed % 2 === 0 ? '1.7' : '1.8');
    // Messages to different partitions overtake each other. A sender's numbers may continue from before the
    // base.
    const senders = LOGS.map(() => ({
      first: 50 * random.below(2),
      sent: 0,
      inFlight: [] as { to: number; number: number }[],
    }));
    const deliver = (from: number, to: number) => {
      const index = senders[from].inFlight.findIndex((one) => one.to === to);
      if (index >= 0)
        world.add(to, { kind: 'receive', from, number: senders[from].inFlight.splice(index, 1)[0].number });
    };
    const drop = (from: number) => {
      const { first, sent, inFlight } = senders[from];
      const number = (inFlight[0]?.number ?? first + sent) - 1;
      if (number >= first) world.add(from, { kind: 'drop', number });
    };
    const drain = () => {
      for (const from of LOGS) while (senders[from].inFlight.length > 0) deliver(from, random.below(3));
      LOGS.forEach(drop);
    };
    for (let step = 0; step < 500; step += 1) {
      const [from, to, choice] = [random.below(3), random.below(3), random.below(100)];
      world.now += random.below(100);
      if (choice < 20) {
        const message = { to, number: senders[from].first + senders[from].sent++ };
        senders[from].inFlight.push(message);
        world.add(from, { kind: 'send', ...message });
      } else if (choice < 55) deliver(from, to);
      else if (choice < 68) drop(from);
      else if (choice < 71) drain();
      else if (choice < 83) await world.store(to === 0 ? LOGS : [from]);
      else if (choice < 85) await world.writer.compact().then(() => world.writer.cleanUp());
      else if (choice < 86) world.writer = await world.archive.resume(1, `b${1_000 + step}`);
      else {
        if (world.cut && to === 0) world.finder = CutFinder.fromCut(world.tail, world.cut, new Map());
        // A switchover pauses production at any moment, and may then be abandoned.
        const isPaused = choice < 88;
        const ends = new Map(LOGS.map((logId) => [logId, BigInt(world.logs[logId].length + 1)]));
        if (isPaused) await world.store();
        const lengths = await (isPaused ? world.advance(10, ends) : world.advance(1 + random.below(4)));
        if (isPaused) expect(lengths).toEqual(world.logs.map(({ length }) => length));
        const inside = world.logs.map((log, logId) => log.slice(0, lengths[logId]));
        const commands = inside.map((log) => log.map(({ command }) => command as Command));
        for (const sender of LOGS) {
          const numbers = (kind: string) =>
            commands[sender].flatMap((one) => (one.kind === kind ? one.number : []));
          const received = commands
            .flat()
            .flatMap((one) => (one.kind === 'receive' && one.from === sender ? one.number : []));
          const dropped = numbers('send').filter((number) => number <= Math.max(...numbers('drop')));
          expect(received.filter((number) => !numbers('send').includes(number))).toEqual([]);
          expect(dropped.filter((number) => !received.includes(number))).toEqual([]);
          expect(world.logs[sender][lengths[sender]]?.at ?? Infinity).toBeGreaterThan(world.cut.at);
          expect(inside[sender].at(-1)?.at ?? 0).toBeLessThanOrEqual(world.cut.newestAt);
        }
      }
    }
    drain();
    await world.store();
    expect(await world.advance()).toEqual(world.logs.map(({ length }) => length));
  },
);

test('a cut waits for the deployment of a pinned invocation, and takes it from beyond the cut', async () => {
  const world = await setUp();
  world.add(0, { kind: 'pin', invocation: 'i', deployment: 'new' });
  await world.store();
  expect(await world.advance()).toEqual([0, 0, 0]);
  world.add(
    0,
    { kind: 'receive', from: 1, number: 0 },
    { kind: 'schema', schema: { version: 2, deployments: ['new'] } },
  );
  world.add(0, { kind: 'schema', schema: { version: 3, deployments: [] } });
  await world.store();
  expect(await world.advance()).toEqual([1, 0, 0]);
  expect(world.finder.services.get(SCHEMA)?.version).toBe(2);
});

test('a pin to a removed deployment does not stop the standby', async () => {
  const world = await setUp();
  world.add(0, { kind: 'pin', invocation: 'i', deployment: 'removed' });
  world.now += 10_000;
  await world.store();
  expect(await world.advance()).toEqual([1, 0, 0]);
});

test('the loss lists exactly the archived calls beyond the cut', async () => {
  const world = await setUp();
  const call = (unique: bigint) => {
    const target = { VirtualObject: { name: 'cart', key: 'alice', handler: 'add' } };
    const Invoke = {
      invocation_id: formatInvocationId(1n, unique),
      invocation_target: target,
      idempotency_key: `k${unique}`,
    };
    return encodeFlexbuffers({ command: { Invoke } });
  };
  world.add(0, call(1n), { kind: 'receive', from: 1, number: 0 }, call(2n), {
    kind: 'end',
    invocation: formatInvocationId(1n, 1n),
  });
  await world.store();
  await world.advance();
  expect(world.finder.describeLoss()).toEqual({
    at: 1,
    newestAt: 101,
    archivedUntil: 4,
    records: 3,
    calls: [{ id: formatInvocationId(1n, 2n), target: 'cart/alice/add', idempotencyKey: 'k2' }],
    setBack: 1,
  });
});

test('a cut stops before a missing object and an undecodable record, and names both', async () => {
  const world = await setUp();
  world.add(0, { kind: 'end', invocation: 'i' });
  world.add(1, Uint8Array.of(99));
  await world.store();
  await world.writer.compact();
  const { repository } = world.archive;
  for (const key of await keysWith(repository, '/logs/0/')) await repository.delete(key);
  expect(await world.advance()).toEqual([0, 0, 0]);
  expect(world.cut?.at).toBe(0);
  expect(world.finder.obstacles).toEqual([
    expect.stringContaining('of log 0'),
    'Record 1 of log 1 cannot be decoded.',
  ]);
  expect(world.finder.mayBeLate).toBe(false);
});

test('a missing object may only be late', async () => {
  const world = await setUp();
  world.add(0, { kind: 'end', invocation: 'i' });
  await world.store();
  await world.writer.compact();
  const { repository } = world.archive;
  for (const key of await keysWith(repository, '/logs/0/')) await repository.delete(key);
  await world.advance();
  expect([world.finder.obstacles.length, world.finder.mayBeLate]).toEqual([1, true]);
});

test('follows an archive that gets a new batch during every request to the repository', async () => {
  const world = await setUp();
  const { repository } = world.archive;
  const storeOne = async () => {
    world.add(0, { kind: 'drop', number: 0 });
    await world.store();
  };
  await storeOne();
  await world.advance();
  await storeOne();
  // Concurrent requests share one round trip.
  const get = repository.get.bind(repository);
  let [roundTrip, roundTrips]: [Promise<void> | undefined, number] = [undefined, 0];
  repository.get = async (key) => {
    roundTrip ??= storeOne().then(() => {
      [roundTrip, roundTrips] = [undefined, roundTrips + 1];
    });
    await roundTrip;
    if (roundTrips > 100) throw new Error('the poll never ends');
    return await get(key);
  };
  await world.tail.poll();
  expect(findExtent(world.tail.history, 0)?.next).toBe(BigInt(world.logs[0].length + 1));
});
