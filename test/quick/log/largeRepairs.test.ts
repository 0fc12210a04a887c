import { expect, it } from 'vitest';
import { serverId } from '../../../src/core/ids.ts';
import { encodeRepair } from '../../../src/log/http/repairFrames.ts';
import { encodeEntry } from '../../../src/log/server/lmdb/records.ts';
import { decodeRepair, encodeFrame } from '../../../src/log/wire/frames.ts';
import { systemClock } from '../../../src/system/machine.ts';
import {
  CLUSTER,
  entries,
  entry,
  GENERATION,
  openLoglet,
  random,
  value,
} from '../../support/contract/logServerWorld.ts';
import { MemoryLogServer } from '../../support/memory/logServer.ts';

it('alternates between large repairs and the entries of other loglets', async () => {
  const server = new MemoryLogServer({
    serverId: serverId('s1'),
    clusterId: CLUSTER,
    location: 'region/zone',
    generation: GENERATION,
    clock: systemClock,
    random,
    connect: () => undefined,
  });
  const filled = await openLoglet([server]);
  const { logletId } = await openLoglet([server]);
  await server.seal(GENERATION, [filled.logletId]);
  const commits: number[] = [];
  const stores: Promise<unknown>[] = [];
  server.disk.beforeCommit = async (writes) => {
    commits.push(writes.filter(({ write }) => write === 'entry').length);
    if (commits.length > 4) return;
    stores.push(
      server.store({ logletId, entries: [entry(BigInt(stores.length))], knownCommitted: 0n }).then(value),
    );
    await new Promise(setImmediate);
  };
  await Promise.all(
    [0n, 3_000n, 6_000n].map((from) =>
      server.repair(GENERATION, filled.logletId, entries(from, from + 3_000n)).then(value),
    ),
  );
  await Promise.all(stores);
  expect(commits).toEqual([3_000, 1, 3_000, 2, 3_000, 1]);
});

it('stores the entries of a repair in the usual form, without copying them', () => {
  const sent = [entry(0n, ''), entry(1n, 'x'.repeat(10_000)), entry(2n)];
  const frame = Buffer.concat([Buffer.alloc(3), encodeFrame({ mark: 0n, entries: sent })]).subarray(3);
  const stored = decodeRepair(frame).entries.map(encodeEntry);
  expect(stored.map((bytes) => Buffer.from(bytes))).toEqual(sent.map(encodeEntry));
  for (const { buffer } of stored) expect(buffer).toBe(frame.buffer);
});

it('rejects a repair whose entry was damaged before it was framed', () => {
  expect(() => decodeRepair(encodeRepair([{ ...entry(0n), crc: 1 }]).plain)).toThrow(
    'entry 0 fails its checksum',
  );
});

it('shares a frame only among repairs that start together', async () => {
  const chunk = entries(0n, 2n);
  expect(encodeRepair(chunk)).toBe(encodeRepair(chunk));
  await Promise.resolve();
  chunk.pop();
  expect(decodeRepair(encodeRepair(chunk).plain).entries).toHaveLength(1);
});
