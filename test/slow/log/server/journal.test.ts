import { cpSync, statSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  afterAll,
  afterEach,
  beforeAll,
  beforeEach,
  describe,
  expect,
  onTestFinished,
  test,
  vi,
} from 'vitest';
import { crc32c } from '../../../../src/core/codec/common.ts';
import type { LogletId } from '../../../../src/core/ids.ts';
import type { LogServer } from '../../../../src/log/logServer.ts';
import { decodeEpoch } from '../../../../src/log/server/lmdb/backlog.ts';
import { openStore, openStoreReadOnly } from '../../../../src/log/server/lmdb/open.ts';
import { LmdbLogStore } from '../../../../src/log/server/lmdb/store.ts';
import { LogServerNode } from '../../../../src/log/server/node.ts';
import {
  all,
  closeRecord,
  describeLoglet,
  GENERATION,
  only,
  openLoglet,
  refusal,
  value,
} from '../../../support/contract/logServerWorld.ts';
import { HttpCluster } from '../../../support/logserver/httpCluster.ts';
import { compileLogServer, LogServerProcess } from '../../../support/logserver/process.ts';

const SECTOR = 512;
const DEAD = { self: 'test', isAlive: async () => false };
const CORRUPT = { code: 'E_CORRUPT', message: expect.stringContaining('append.journal') };

function anEntry(position: bigint, bytes = 700) {
  const payload = Buffer.alloc(bytes, `<${position}>`);
  return { position, payload, crc: crc32c(payload) };
}

/** Reads a copy to its tail, checks every entry, and returns the tail. */
async function checkedTail(server: Pick<LogServer, 'read'>, logletId: LogletId): Promise<bigint> {
  for (let from = 0n; ; ) {
    const answer = await server.read({ logletId, from, to: from + 1_000n, uncommitted: true });
    if (!answer.ok) expect(answer.refusal.code).not.toBe('corrupt');
    if (!answer.ok || answer.value.entries.length === 0) return from;
    for (const { payload } of answer.value.entries) {
      if (!anEntry(from, payload.length).payload.equals(payload)) throw new Error(`entry ${from} differs`);
      from += 1n;
    }
  }
}

describe('a store with a journal', () => {
  let cluster: HttpCluster;
  let node: LogServerNode;
  let logletId: LogletId;
  let tail: bigint;
  let warnings: string[];
  const path = (...names: string[]) => join(cluster.dir, ...names);
  const journal = (name: string) => path(name, 'append.journal');

  async function open(name: string): Promise<LogServerNode> {
    const options = await cluster.options('s1', {
      dataDir: path(name),
      owner: DEAD,
      warn: (text) => warnings.push(text),
    });
    return new LogServerNode({ ...options, store: await openStore(options) });
  }

  async function store(count: number, bytes?: number): Promise<void> {
    for (const end = tail + BigInt(count); tail < end; tail += 1n)
      value(await node.store({ logletId, entries: [anEntry(tail, bytes)], knownCommitted: tail }));
  }

  /** Copies the files as a crash would leave them at this moment. */
  function crash(name: string): void {
    cpSync(path('live'), path(name), { recursive: true, filter: (file) => !file.endsWith('-lock') });
  }

  /** An offline reader and a restarted server must both find exactly this tail. */
  async function expectTail(name: string, expected: bigint): Promise<void> {
    const reader = await openStoreReadOnly(path(name), DEAD);
    expect(await checkedTail(reader, logletId).finally(reader.close)).toBe(expected);
    const restarted = await open(name);
    expect(await checkedTail(restarted, logletId).finally(() => restarted.stop())).toBe(expected);
  }

  async function expectRefused(name: string): Promise<void> {
    await expect(open(name)).rejects.toMatchObject(CORRUPT);
    await expect(openStoreReadOnly(path(name), DEAD)).rejects.toMatchObject(CORRUPT);
  }

  /** The entries below `served` are served, but neither offline nor in two runs is the tail reported. */
  async function expectPartial(name: string, served: bigint): Promise<void> {
    const check = async (server: Pick<LogServer, 'read' | 'inventory'>) => {
      expect(await checkedTail(server, logletId)).toBe(served);
      const items = await all(server.inventory());
      expect(items).toContainEqual(expect.objectContaining({ item: 'damaged', logletId }));
      expect(items.filter(({ item }) => item === 'loglet')).toEqual([]);
    };
    const reader = await openStoreReadOnly(path(name), DEAD);
    await check(reader).finally(reader.close);
    warnings = [];
    for (let run = 0; run < 2; run += 1) {
      const restarted = await open(name);
      await check(restarted);
      expect(refusal(only(await restarted.states([logletId])))).toBe('corrupt');
      expect(refusal(only(await restarted.seal(GENERATION, [logletId])))).toBe('corrupt');
      const request = { logletId, entries: [anEntry(served)], knownCommitted: served };
      await expect(restarted.store(request)).rejects.toMatchObject({ failure: 'corrupt' });
      await restarted.stop();
    }
    expect(warnings).toEqual([expect.stringContaining('append.journal')]);
  }

  /** Rewrites a journal without epochs, which is how release d245e23f wrote it. */
  async function removeEpochs(name: string): Promise<void> {
    await edit(name, (bytes) => {
      for (let at = SECTOR; bytes.readUIntBE(at + 10, 6) > 0; at += SECTOR) {
        if (bytes.readUIntBE(at + 10, 6) !== at / SECTOR) continue;
        expect(decodeEpoch(bytes.subarray(at + 20))).toBeGreaterThan(0);
        bytes.fill(0, at + 32, at + 40);
        bytes.writeUInt32BE(crc32c(bytes.subarray(at + 4, at + SECTOR)), at);
      }
    });
  }

  async function edit(name: string, change: (bytes: Buffer) => unknown): Promise<void> {
    const bytes = await readFile(journal(name));
    change(bytes);
    await writeFile(journal(name), bytes);
  }

  /** Stores one entry, and returns the earlier journal and the offsets of the sectors that changed. */
  async function storeObserved() {
    const before = await readFile(journal('live'));
    await store(1);
    const after = await readFile(journal('live'));
    const offsets = Array.from({ length: 100 }, (_, index) => index * SECTOR);
    return {
      before,
      changed: offsets.filter((at) => before.compare(after, at, at + SECTOR, at, at + SECTOR)),
    };
  }

  beforeEach(async () => {
    // The store becomes idle only when a test says so.
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    cluster = await HttpCluster.create();
    node = await open('live');
    value(await node.admit(GENERATION, (await node.status()).storeId));
    ({ logletId } = await openLoglet([node]));
    tail = 0n;
    warnings = [];
  });
  afterEach(async () => {
    await node.stop();
    await cluster.close();
    vi.useRealTimers();
  });

  test('commits appends without writing to LMDB, serves them, and recovers them', async () => {
    await store(1);
    const before = await readFile(path('live', 'data.mdb'));
    await store(9);
    expect(before.equals(await readFile(path('live', 'data.mdb')))).toBe(true);
    expect(await checkedTail(node, logletId)).toBe(10n);
    crash('crashed');
    await expectTail('crashed', 10n);
    expect(await readdir(path('crashed'))).not.toContain('append.journal');
    await expectTail('crashed', 10n);
  });

  test('serves every entry while a checkpoint runs and after the journal has wrapped', async () => {
    for (let count = 0; count < 150; count += 1) {
      await store(1, 60_000);
      const from = tail > 3n ? tail - 3n : 0n;
      const { entries } = value(await node.read({ logletId, from, to: tail, uncommitted: true }));
      expect(entries.at(-1)?.crc).toBe(anEntry(tail - 1n, 60_000).crc);
      expect(value(only(await node.states([logletId]))).localTail).toBe(tail);
    }
    expect(await checkedTail(node, logletId)).toBe(150n);
  });

  test('lists, reads and seals a copy in the middle of a checkpoint of many entries', async () => {
    // Each of these commits is large enough to start a checkpoint.
    for (let commits = 0; commits < 45; commits += 1) {
      const entries = Array.from({ length: 500 }, (_, at) => anEntry(tail + BigInt(at), 10));
      tail = value(await node.store({ logletId, entries, knownCommitted: tail })).localTail;
      expect((await all(node.inventory())).at(-2)).toMatchObject({ state: { localTail: tail } });
    }
    expect(await checkedTail(node, logletId)).toBe(tail);
    expect(value(only(await node.seal(GENERATION, [logletId]))).tailAtSeal).toBe(tail);
    expect(await checkedTail(node, logletId)).toBe(tail);
    crash('crashed');
    await expectTail('crashed', tail);
  });

  test('varies the size of its checkpoints, so that replicas do not take them together', async () => {
    await store(1);
    const apply = vi.spyOn(LmdbLogStore.prototype, 'apply');
    onTestFinished(() => apply.mockRestore());
    const sizes = [];
    for (let previous = tail; tail < 4_000n; apply.mockClear()) {
      const entries = Array.from({ length: 4 }, (_, at) => anEntry(tail + BigInt(at), 10));
      tail = value(await node.store({ logletId, entries, knownCommitted: tail })).localTail;
      if (apply.mock.calls.length === 0) continue;
      await apply.mock.results[0].value;
      sizes.push(Number(tail - previous));
      previous = tail;
    }
    expect(new Set(sizes).size).toBeGreaterThan(3);
    expect(Math.max(...sizes)).toBeLessThan(400);
    crash('crashed');
    await expectTail('crashed', tail);
  });

  test('grows its file in small steps for small appends', async () => {
    await store(1);
    const steps = [];
    while (steps.length < 3) {
      const before = statSync(path('live', 'data.mdb')).size;
      await store(1, 60_000);
      const grown = statSync(path('live', 'data.mdb')).size - before;
      if (grown > 0) steps.push(grown);
    }
    expect(Math.max(...steps)).toBeLessThan(2 * 1024 * 1024);
  });

  test('keeps a seal and the entries before it, and continues after a large entry', async () => {
    await store(3);
    await store(1, 900_000);
    await store(3);
    crash('open');
    value(only(await node.seal(GENERATION, [logletId])));
    crash('sealed');
    await expectTail('open', 7n);
    const restarted = await open('sealed');
    for (const server of [node, restarted]) {
      expect(value(only(await server.states([logletId])))).toMatchObject({ sealed: true, tailAtSeal: 7n });
      expect(await checkedTail(server, logletId)).toBe(7n);
    }
    await restarted.stop();
  });

  test('drops only the last commit, whichever of its sectors a power failure left unwritten', async () => {
    await store(4);
    const { before, changed } = await storeObserved();
    expect(changed).toHaveLength(3);
    for (let lost = 1; lost < 8; lost += 1) {
      crash(`torn${lost}`);
      const offsets = changed.filter((_, index) => lost & (1 << index));
      await edit(`torn${lost}`, (bytes) => offsets.map((at) => before.copy(bytes, at, at, at + SECTOR)));
      await expectTail(`torn${lost}`, 4n);
    }
  });

  test('does not mistake damage in the last commit for an interrupted write', async () => {
    await store(4);
    for (const at of (await storeObserved()).changed) {
      crash(`damaged${at}`);
      await edit(`damaged${at}`, (bytes) => bytes.writeUInt8(bytes.readUInt8(at + 5) ^ 3, at + 5));
      await expectPartial(`damaged${at}`, 4n);
      expect(await readdir(path(`damaged${at}`))).toContain('append.journal.damaged');
    }
  });

  test('corrects one wrong bit in a record or in the sector after the last one', async () => {
    await store(4);
    const { changed } = await storeObserved();
    for (const at of [changed[0] + 1, changed[1] + 15, changed[2] + 30, changed[2] + SECTOR + 300]) {
      crash(`flipped${at}`);
      await edit(`flipped${at}`, (bytes) => bytes.writeUInt8(bytes.readUInt8(at) ^ 4, at));
      await expectTail(`flipped${at}`, 5n);
    }
  });

  test('ignores damage to the sectors that it does not need', async () => {
    await store(5);
    crash('copy');
    await edit('copy', (bytes) => bytes.fill(0, 0, SECTOR));
    await truncate(journal('copy'), 100 * SECTOR);
    await expectTail('copy', 5n);
  });

  test('withholds the tail if the journal has lost a commit before its last one', async () => {
    await store(4);
    const { before, changed } = await storeObserved();
    await store(1);
    crash('hole');
    await edit('hole', (bytes) => changed.map((at) => before.copy(bytes, at, at, at + SECTOR)));
    await expectPartial('hole', 4n);
  });

  test('withholds the tail if the journal is missing, outdated or truncated', async () => {
    await store(3);
    crash('earlier');
    await store(3);
    value(await node.pledge(GENERATION));
    await store(3);
    for (const name of ['missing', 'outdated', 'truncated']) crash(name);
    await rm(journal('missing'));
    await cp(journal('earlier'), journal('outdated'));
    await truncate(journal('truncated'), 21 * SECTOR);
    await expectPartial('missing', 6n);
    await expectPartial('outdated', 6n);
    await expectPartial('truncated', 7n);
  });

  test('keeps sealed copies without the journal, and repairs a partial copy once it is closed', async () => {
    await store(3);
    const sealed = await openLoglet([node]);
    value(await node.store({ logletId: sealed.logletId, entries: [anEntry(0n)], knownCommitted: 1n }));
    const before = value(only(await node.seal(GENERATION, [sealed.logletId])));
    // The journal also holds the activation of this loglet.
    const empty = await openLoglet([node]);
    await store(2);
    crash('copy');
    await rm(journal('copy'));
    const restarted = await open('copy');
    onTestFinished(() => restarted.stop());
    expect(value(only(await restarted.states([sealed.logletId])))).toEqual(before);
    expect(refusal(only(await restarted.states([empty.logletId])))).toBe('corrupt');
    const successor = await describeLoglet([restarted]);
    const closed = value(await restarted.close(GENERATION, empty.logletId, closeRecord(0n, successor)));
    expect(closed.activatedAt).toBe(1);

    const missing = [anEntry(3n), anEntry(4n)];
    await expect(restarted.repair(GENERATION, logletId, missing)).rejects.toThrow('journal');
    value(await restarted.close(GENERATION, logletId, closeRecord(5n, successor)));
    const repaired = value(await restarted.repair(GENERATION, logletId, missing));
    expect(repaired).toMatchObject({ localTail: 5n, tailAtSeal: 3n });
    expect(repaired).not.toHaveProperty('partial');
    expect(await checkedTail(restarted, logletId)).toBe(5n);
  });

  test('trims and drops a partial copy', async () => {
    const { logId } = value(only(await node.states([logletId]))).descriptor;
    await store(3);
    value(await node.pledge(GENERATION));
    await store(1);
    crash('copy');
    await rm(journal('copy'));
    const restarted = await open('copy');
    onTestFinished(() => restarted.stop());
    value(await restarted.trim(GENERATION, logId, 2n));
    expect(refusal(await restarted.read({ logletId, from: 1n, to: 2n }))).toBe('trimmed');
    expect(refusal(only(await restarted.states([logletId])))).toBe('corrupt');
    value(await restarted.drop(GENERATION, logletId));
    expect(refusal(only(await restarted.states([logletId])))).toBe('notProvisioned');
  });

  test('refuses a journal that was written after a commit that the data file lacks', async () => {
    crash('idle');
    await store(3);
    crash('busy');
    // Only the epoch shows that the data files lack this commit.
    value(await node.pledge(GENERATION));
    await store(3);
    for (const name of ['idle', 'busy']) {
      await cp(journal('live'), journal(name));
      await expectRefused(name);
      await expectRefused(name);
    }
  });

  test('replays a journal without epochs only if it continues the data file', async () => {
    await store(3);
    crash('before');
    await store(1, 900_000);
    await store(3);
    crash('between');
    ({ logletId } = await openLoglet([node]));
    tail = 0n;
    await store(3);
    crash('after');
    await removeEpochs('after');
    for (const name of ['before', 'between']) {
      await cp(journal('after'), journal(name));
      await expectRefused(name);
    }
    await expectTail('after', 3n);
  });

  test('formats a directory that holds only the journal of a lost store', async () => {
    await store(3);
    crash('copy');
    await rm(path('copy', 'data.mdb'));
    await (await open('copy')).stop();
    expect(await readdir(path('copy'))).not.toContain('append.journal');
  });

  test('does not need its journal while it is idle, and uses it again afterwards', async () => {
    await store(5);
    vi.advanceTimersByTime(2_000);
    // This commit waits for the checkpoint.
    await openLoglet([node]);
    crash('idle');
    await rm(journal('idle'));
    await expectTail('idle', 5n);
    await store(5);
    crash('busy');
    await expectTail('busy', 10n);
  });

  test('leaves only the LMDB files after a clean stop', async () => {
    await store(5);
    await node.stop();
    expect((await readdir(path('live'))).sort()).toEqual(['data.mdb', 'data.mdb-lock']);
    node = await open('live');
    expect(await checkedTail(node, logletId)).toBe(5n);
  });

  test('commits to LMDB if the journal cannot be created', async () => {
    await mkdir(journal('live'));
    await store(5);
    crash('crashed');
    await expectTail('crashed', 5n);
  });
});

describe('a server process', () => {
  let program: { dir: string; file: string };
  let dir: string;
  beforeAll(async () => {
    program = await compileLogServer();
    dir = await mkdtemp(join(tmpdir(), 'vlog-dr-journal-'));
  });
  afterAll(async () => {
    await LogServerProcess.killRest();
    for (const one of [dir, program.dir]) await rm(one, { recursive: true, force: true });
  });

  test('loses no acknowledged entry to kill -9, across checkpoints and laps of the journal', async () => {
    let server = await LogServerProcess.start(program.file, dir);
    const { logletId } = await openLoglet([server.client]);
    let tail = 0n;
    // A lap holds about 133 of these commits, and a checkpoint starts after about every eighth.
    for (const commits of [68, 75, 145, 280]) {
      const store = async () => {
        const entries = [anEntry(tail, 60_000)];
        tail = value(await server.client.store({ logletId, entries, knownCommitted: tail })).localTail;
      };
      for (let count = 0; count < commits; count += 1) await store();
      await Promise.allSettled([store(), server.kill()]);
      server = await LogServerProcess.start(program.file, dir);
      expect(await checkedTail(server.client, logletId)).toBeGreaterThanOrEqual(tail);
    }
  });
});
