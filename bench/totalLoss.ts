import { createCipheriv } from 'node:crypto';
import { OBJECT_BYTES } from '../src/core/archive.ts';
import { ADMIN_HOST } from '../test/support/distance/network.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { type Cost, measureCost } from './harness/cost.ts';
import { MIB } from './harness/dataPeers.ts';
import { createEvent, EVENT_BYTES } from './harness/events.ts';
import { FarMachine } from './harness/farMachine.ts';
import type { History } from './harness/generatedArchive.ts';
import { atMost, compare } from './harness/lines.ts';
import { type LostCluster, loseCluster } from './harness/lostCluster.ts';
import { single } from './harness/measure.ts';
import { listUninstalled } from './harness/programs.ts';
import { measureResticRestore } from './harness/restic.ts';

const GOAL = {
  seconds: 15,
  megabytes: 500,
  requests: { most: 1.3 },
  downloads: { most: 1.3 },
};
const FULL = { openedMib: 4_096, copiedMib: 128, tinyObjects: 130_000, periods: 288 };
const QUICK = { openedMib: 10, copiedMib: 2, tinyObjects: 1_300, periods: 10 };
type Sizes = typeof FULL;

const BLOCK_BYTES = 4_096;
const APPEND_FIRST = '--append-first';
const OPENED = 'Appends are accepted';

/** Measures the way from running, empty servers to the first append, and to a complete copy of the log. */
export const totalLoss: Benchmark = {
  name: 'total-loss',
  async run(setting) {
    const missing = listUninstalled('restic');
    if (missing.length > 0) return { lines: [], missing };
    const defaults = setting.quick ? QUICK : FULL;
    const sizes = { ...defaults, openedMib: setting.sizeMib ?? defaults.openedMib };
    return { lines: [...(await compareOpening(setting, sizes)), ...(await compareCopying(setting, sizes))] };
  },
};

async function compareOpening(setting: Setting, { openedMib, tinyObjects, periods }: Sizes): Promise<Line[]> {
  const open = async (name: string, history: History) => {
    setting.say(`first append, ${name}`);
    const lost = await loseCluster(setting, history);
    const { ms, requests, megabytes } = await measureOpening(setting, lost);
    await lost.remove();
    return { name, time: single(ms / 1_000, 's'), requests: single(requests, 'requests'), megabytes };
  };
  const blocks = describeBlocks(openedMib, periods);
  const small = await open(
    formatSize(openedMib / 10),
    describeBlocks(openedMib / 10, Math.round(periods / 10)),
  );
  const large = await open(formatSize(openedMib), blocks);
  const many = await open(`${tinyObjects.toLocaleString('en')} objects`, {
    objects: tinyObjects,
    entriesPerObject: 1,
    periods,
    createPayloads: (at) => [Buffer.from(`entry ${at}`)],
  });
  setting.say(`restic, ${large.name}`);
  const restic = await measureResticRestore(setting, concatenate(blocks), 'off');
  const resticTime = single(restic.ms / 1_000, 's');
  const tenth = [small.name, small.requests] as const;
  return [
    ...[small, large, many].map(({ name, time }) => atMost(`first append, ${name}`, time, GOAL.seconds)),
    atMost(`first append, ${many.name}: peak memory`, single(many.megabytes, 'MB'), GOAL.megabytes),
    compare(`first append, ${large.name}`, large.time, ['`restic restore`', resticTime]),
    compare(`first append, ${large.name}: requests`, large.requests, tenth, GOAL.requests),
    compare(`first append, ${many.name}: requests`, many.requests, tenth),
  ];
}

/** The command continues to copy until the append is acknowledged, and is then killed. */
async function measureOpening(
  setting: Setting,
  lost: LostCluster,
): Promise<{ ms: number; requests: number; megabytes: number }> {
  const servers = lost.cluster.logServers.map(({ url }) => url);
  const machine = await FarMachine.start(setting, lost.s3.repository.endpoint, servers);
  const stop = new AbortController();
  const began = performance.now();
  let appending: Promise<{ ms: number; requests: number }> | undefined;
  const append = async () => {
    await lost.appendFirst();
    return { ms: performance.now() - began, requests: lost.s3.takeCounts().requests };
  };
  const onStderr = (text: string): void => {
    if (text.includes(OPENED)) appending ??= append().finally(() => stop.abort());
  };
  const options = { onStderr, mayFail: true, signal: stop.signal };
  const { stderr, residentMb } = await machine.run(ADMIN_HOST, [...lost.restore, APPEND_FIRST], options);
  if (appending === undefined) throw new Error(`the restore ended without opening the log:\n${stderr}`);
  return { ...(await appending), megabytes: residentMb };
}

async function compareCopying(setting: Setting, { copiedMib }: Sizes): Promise<Line[]> {
  const events = describeEvents(copiedMib);
  const copy = async (name: string, flags: readonly string[]) => {
    setting.say(`complete copy, ${name}`);
    const lost = await loseCluster(setting, events);
    const { cluster, restore, s3, storedBytes } = lost;
    const cost = await measureCost(() => cluster.run(...restore, ...flags), await cluster.listPids());
    const { downloadedBytes } = s3.takeCounts();
    await lost.appendFirst();
    await lost.remove();
    return { ...cost, name, downloadedBytes, storedBytes };
  };
  const orders = [await copy('default order', []), await copy(`\`${APPEND_FIRST}\``, [APPEND_FIRST])];
  const restic = await measureResticRestore(setting, concatenate(events), 'auto');
  const cpu = ({ cpuMs }: Cost) => single(cpuMs / 1_000, 's');
  const time = ({ ms }: Cost) => single(ms / 1_000, 's');
  const size = (bytes: number) => single(bytes / MIB, 'MiB');
  return orders.flatMap((ours) => {
    const what = `copy of ${formatSize(copiedMib)}, ${ours.name}`;
    return [
      compare(
        `${what}: downloaded`,
        size(ours.downloadedBytes),
        ['stored', size(ours.storedBytes)],
        GOAL.downloads,
      ),
      { what: `${what}: CPU time`, ours: cpu(ours) },
      compare(`${what}: time`, time(ours), ['`restic restore`', time(restic)]),
    ];
  });
}

function divideIntoObjects(mebibytes: number, entryBytes: number) {
  const objects = Math.ceil((mebibytes * MIB) / OBJECT_BYTES);
  return { objects, entriesPerObject: Math.ceil((mebibytes * MIB) / objects / entryBytes) };
}

/** The blocks are a cipher's key stream, which does not compress, and can be produced again for restic. */
function describeBlocks(mebibytes: number, periods: number): History {
  const { objects, entriesPerObject } = divideIntoObjects(mebibytes, BLOCK_BYTES);
  const zeros = Buffer.alloc(entriesPerObject * BLOCK_BYTES);
  const createPayloads = (object: number): Buffer[] => {
    const bytes = createCipheriv('aes-128-ctr', String(object).padStart(16), Buffer.alloc(16)).update(zeros);
    return Array.from({ length: entriesPerObject }, (_, at) =>
      bytes.subarray(at * BLOCK_BYTES, (at + 1) * BLOCK_BYTES),
    );
  };
  return { objects, entriesPerObject, periods, createPayloads };
}

function describeEvents(mebibytes: number): History {
  const { objects, entriesPerObject } = divideIntoObjects(mebibytes, EVENT_BYTES);
  const events = Array.from({ length: objects * entriesPerObject }, (_, index) => createEvent(index));
  const createPayloads = (at: number) => events.slice(at * entriesPerObject, (at + 1) * entriesPerObject);
  return { objects, entriesPerObject, periods: objects, createPayloads };
}

function* concatenate({ objects, createPayloads }: History): Iterable<Buffer> {
  for (let object = 0; object < objects; object += 1) yield Buffer.concat(createPayloads(object));
}

function formatSize(mebibytes: number): string {
  return `${Math.round(mebibytes).toLocaleString('en')} MiB`;
}
