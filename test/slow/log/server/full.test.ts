import { spawnSync } from 'node:child_process';
import { cp, mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import { crc32c } from '../../../../src/core/codec/common.ts';
import { type LogletId, serverId } from '../../../../src/core/ids.ts';
import type { Descriptor } from '../../../../src/core/native/descriptor.ts';
import { HttpLogServer } from '../../../../src/log/http/httpLogServer.ts';
import { dataFile, openDatabases } from '../../../../src/log/server/lmdb/open.ts';
import { AFTER_ALL, KEYS } from '../../../../src/log/server/lmdb/records.ts';
import { Rng } from '../../../simulation/sim/rng.ts';
import { CliSandbox, runCli } from '../../../support/cli.ts';
import {
  CLUSTER,
  describeLoglet,
  GENERATION,
  laterGeneration,
  only,
  openLoglet,
  refusal,
  value,
} from '../../../support/contract/logServerWorld.ts';
import { compileLogServer, LogServerProcess } from '../../../support/logserver/process.ts';
import { Served } from '../../../support/served.ts';
import { mountSmallDisk } from '../../../support/smallDisk.ts';

const ENTRY_BYTES = 512 * 1024;

let program: { dir: string; file: string };
let dir: string;
beforeAll(async () => {
  program = await compileLogServer();
});
afterAll(() => rm(program.dir, { recursive: true, force: true }));
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-full-'));
});
afterEach(async () => {
  await LogServerProcess.killRest();
  await Served.killRest();
  spawnSync('umount', [join(dir, 'disk')], { stdio: 'ignore' });
  await rm(dir, { recursive: true, force: true });
});

function large(position: bigint) {
  const payload = new Uint8Array(ENTRY_BYTES).fill(Number(position % 251n));
  return { position, payload, crc: crc32c(payload) };
}

/** Stores entries until the server refuses, and returns the number that were acknowledged. */
async function fill({ client }: LogServerProcess, { logletId }: Descriptor): Promise<bigint> {
  for (let position = 0n; position < 1_000n; position += 1n) {
    const answer = await client.store({ logletId, entries: [large(position)], knownCommitted: position });
    if (answer.ok) continue;
    expect(answer.refusal.code).toBe('full');
    return position;
  }
  throw new Error('the disk never filled');
}

async function surviveFull(file: string, data: string, wrap: readonly string[]): Promise<void> {
  let server = await LogServerProcess.start(file, data, wrap);
  const others = [];
  for (let count = 0; count < 20; count += 1) others.push((await openLoglet([server.client])).logletId);
  const descriptor = await openLoglet([server.client]);
  const { logletId } = descriptor;
  const tail = await fill(server, descriptor);
  expect(tail).toBeGreaterThan(2n);
  const again = { logletId, entries: [large(tail)], knownCommitted: tail };
  expect(refusal(await server.client.store(again))).toBe('full');
  // A small entry of another log may still fit, but the server must keep reporting that it is full. Otherwise
  // new loglets would be placed here and fail at their next large entry.
  const payload = Uint8Array.of(1);
  const small = [{ position: 0n, payload, crc: crc32c(payload) }];
  const [other] = others as [LogletId];
  value(await server.client.store({ logletId: other, entries: small, knownCommitted: 0n }));
  expect((await server.client.status()).room).toBe('none');
  // The refused write left no partial data, and every acknowledged entry is readable.
  const check = async () => {
    const state = value(only(await server.client.states([logletId])));
    expect(state).toMatchObject({ localTail: tail });
    for (let position = 0n; position < tail; position += 1n) {
      const request = { logletId, from: position, to: position + 1n, uncommitted: true };
      const [read] = value(await server.client.read(request)).entries;
      expect(read?.crc).toBe(large(position).crc);
    }
  };
  await check();
  for (const other of others) value(only(await server.client.seal(GENERATION, [other])));
  value(await server.client.adopt(laterGeneration(2)));
  value(await server.client.provision(laterGeneration(2), await describeLoglet([server.client])));
  value(only(await server.client.seal(laterGeneration(2), [logletId])));
  await server.kill();
  server = await LogServerProcess.start(file, data, wrap);
  await check();
  await server.stop();
}

test('refuses entries as `full` but still reads and seals at the file size limit', async () => {
  const limited = ['sh', '-c', 'ulimit -f 24576; exec "$@"', 'sh'];
  await surviveFull(program.file, join(dir, 'data'), limited);
});

test('refuses entries as `full` but still reads and seals when the disk is full', async ({ skip }) => {
  const disk = join(dir, 'disk');
  await mkdir(disk);
  if (!mountSmallDisk(disk, '24m')) skip();
  await surviveFull(program.file, join(disk, 'data'), []);
});

test.for([12, 32])(
  'keeps every small entry that it acknowledged on a full disk of %i MiB',
  async (mib, { skip }) => {
    const disk = join(dir, 'disk');
    await mkdir(disk);
    if (!mountSmallDisk(disk, `${mib}m`)) skip();
    let server = await LogServerProcess.start(program.file, join(disk, 'data'));
    const { logletId } = await openLoglet([server.client]);
    const payload = new Uint8Array(500);
    let tail = 0n;
    for (; ; tail += 100n) {
      const entries = Array.from({ length: 100 }, (_, at) => ({
        position: tail + BigInt(at),
        payload,
        crc: crc32c(payload),
      }));
      const answer = await server.client.store({ logletId, entries, knownCommitted: tail });
      if (answer.ok) continue;
      expect(answer.refusal.code).toBe('full');
      break;
    }
    expect(tail).toBeGreaterThan(5_000n);
    await server.kill();
    server = await LogServerProcess.start(program.file, join(disk, 'data'));
    expect(value(only(await server.client.seal(GENERATION, [logletId]))).localTail).toBe(tail);
    const last = { logletId, from: tail - 100n, to: tail, uncommitted: true };
    expect(value(await server.client.read(last)).entries).toHaveLength(100);
  },
);

test.for([
  { name: 'small', sizes: [200] },
  { name: 'large', sizes: [60_000] },
  { name: 'mixed', sizes: [200, 3_000, 20_000, 300_000] },
])('accepts $name entries again after each trim of a full disk', async ({ name, sizes }, { skip }) => {
  const disk = join(dir, 'disk');
  await mkdir(disk);
  if (!mountSmallDisk(disk, '28m')) skip();
  let server = await LogServerProcess.start(program.file, join(disk, 'data'));
  const logs = [];
  for (let count = 0; count < 2; count += 1) logs.push({ ...(await openLoglet([server.client])), tail: 0n });
  const rng = new Rng(1, name);
  const fillUp = async (): Promise<number> => {
    for (let bytes = 0; ; ) {
      const log = rng.pick(logs);
      const payload = new Uint8Array(rng.pick(sizes));
      const length = Math.ceil(40_000 / payload.length);
      const crc = crc32c(payload);
      const entries = Array.from({ length }, (_, at) => ({ position: log.tail + BigInt(at), payload, crc }));
      const answer = await server.client.store({ logletId: log.logletId, entries, knownCommitted: log.tail });
      if (refusal(answer) === 'full') return bytes;
      log.tail = value(answer).localTail;
      bytes += length * payload.length;
    }
  };
  const capacity = await fillUp();
  for (let round = 0; round < 4; round += 1) {
    expect((await server.client.status()).room).toBe('none');
    // Trimming only one of the logs leaves the free pages scattered.
    const trimmed = round === 1 ? logs.slice(1) : logs;
    for (const { logId, tail } of trimmed) value(await server.client.trim(GENERATION, logId, tail));
    let bytes = 0;
    // The entries are deleted in the background, so the room returns in steps.
    await expect
      .poll(async () => {
        bytes += await fillUp();
        return bytes;
      })
      .toBeGreaterThan(capacity * (round === 1 ? 0.2 : 0.7));
    await expect.poll(() => countGarbage(join(disk, 'data'))).toBe(0);
    await fillUp();
  }
  await server.kill();
  server = await LogServerProcess.start(program.file, join(disk, 'data'));
  for (const { logId, logletId, tail } of logs) {
    expect(value(only(await server.client.seal(GENERATION, [logletId]))).localTail).toBe(tail);
    value(await server.client.trim(GENERATION, logId, tail));
  }
  await expect.poll(async () => (await server.client.status()).room).toBeUndefined();
});

async function countGarbage(dataDir: string): Promise<number> {
  const { root, records } = openDatabases(dataFile(dataDir), true);
  const count = records.getKeysCount({ start: KEYS.garbage(''), end: KEYS.garbage('') + AFTER_ALL });
  await root.close();
  return count;
}

test('warns about low disk space before the disk is full', async ({ skip }) => {
  const disk = join(dir, 'disk');
  await mkdir(disk);
  if (!mountSmallDisk(disk, '24m')) skip();
  const store = ['--data-dir', join(disk, 'data'), '--server-id', 's1', '--cluster-id', CLUSTER, '--format'];
  const { url } = await Served.start('logserver', ...store);
  const health = async () => (await fetch(`${url}/v1/health`)).json();
  expect(await health()).toEqual({ health: 'ok' });
  await writeFile(join(disk, 'others'), Buffer.alloc(23 * 1024 * 1024));
  expect(await health()).toEqual({ health: 'ok', room: 'little' });
  expect(await (await fetch(`${url}/metrics`)).text()).toContain('vlog_dr_logserver_has_room 0.5');
  const config = join(dir, 'vlog-dr.yaml');
  const servers = `logServers: [{id: s1, url: '${url}', location: local/z1/r1}]`;
  const cluster =
    `cluster: {name: full, id: ${CLUSTER}}\nmetaStore: {kind: file, dir: ` +
    `'${join(disk, 'm')}'}\nstateDir: state`;
  await writeFile(config, `${cluster}\n${servers}\n`);
  const client = new HttpLogServer({ serverId: serverId('s1'), url });
  value(await client.admit(GENERATION, (await client.status()).storeId));
  await client.disconnect();
  const { stdout } = await runCli(['doctor', '--json', '--config', config]);
  for (const check of ['LogServer s1', expect.stringContaining('MetaStore file')]) {
    const said = { check, state: 'warning', detail: expect.stringContaining('little room') };
    expect(JSON.parse(stdout).checks).toContainEqual(expect.objectContaining(said));
  }
});

test('a log continues without data loss when the disk of one server fills up', async ({ skip }) => {
  const sandbox = await CliSandbox.up('--servers', '4');
  try {
    await sandbox.must(0, 'sandbox', 'kill', 's2');
    const disk = join(dir, 'disk');
    const data = sandbox.file('data', 's2');
    await mkdir(disk);
    if (!mountSmallDisk(disk, '24m')) skip();
    await cp(data, disk, { recursive: true });
    await rm(data, { recursive: true });
    await symlink(disk, data);
    await sandbox.must(0, 'sandbox', 'start', 's2');
    await sandbox.must(0, 'sandbox', 'load', '--log', '1', '--entries', '600', '--size', '100000');
    const { findings, logs } = await sandbox.json<{
      findings: { code: string; servers?: string[] }[];
      logs: { writable: boolean; segments: unknown[] }[];
    }>(3, 'assess');
    expect(findings).toContainEqual(expect.objectContaining({ code: 'DISK_FILLING', servers: ['s2'] }));
    expect(logs).toMatchObject([{ writable: true, segments: [{}, {}] }]);
    await sandbox.must(0, 'verify', '--acked', sandbox.file('acked.jsonl'));
  } finally {
    await sandbox.down();
  }
});
