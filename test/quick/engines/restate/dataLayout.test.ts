import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { NodeControl } from '../../../../src/engines/restate/cluster.ts';
import { LocalNodeControl } from '../../../../src/engines/restate/nodes/local.ts';
import { readMarker } from '../../../../src/engines/restate/nodes/marker.ts';
import { OperatorNodeControl } from '../../../../src/engines/restate/nodes/processControl.ts';
import { silentReporter } from '../../../../src/system/ports.ts';
import { realClock } from '../../../support/realClock.ts';

let dir: string;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-layout-'));
});
afterEach(() => rm(dir, { recursive: true }));

async function write(files: Record<string, string>) {
  for (const [name, text] of Object.entries(files)) {
    await mkdir(dirname(join(dir, name)), { recursive: true });
    await writeFile(join(dir, name), text);
  }
}

const mark = (id: number) => `storage-marker6{"id":${id},"created_at":"2026-12-17T13:13:15.7Z"}`;
const family = (partition: number) => `[CFOptions "data-${partition}"]\n`;

test('finds the partitions of a node that has one database for each', async () => {
  await write({
    'n1/log-store/1.log': mark(1),
    'n1/db-0/OPTIONS-7': family(0),
    'n1/db-12/OPTIONS-7': family(12),
    'n1/db-3.RUN.old/OPTIONS-7': family(3),
  });
  expect((await readMarker(dir)).partitions).toEqual([0, 12]);
});

test('reads the newest options file by its number', async () => {
  await write({
    'n1/log-store/1.log': mark(1),
    'n1/db/OPTIONS-999999': family(0),
    'n1/db/OPTIONS-1000000': family(1),
  });
  expect((await readMarker(dir)).partitions).toEqual([1]);
});

test('finds the node id in a write-ahead log that is kept elsewhere', async () => {
  await write({ 'n1/log-store/OPTIONS-7': `[DBOptions]\n  wal_dir=${dir}/wal\n`, 'wal/4.log': mark(5) });
  expect((await readMarker(join(dir, 'n1'))).nodeId).toBe(5);
});

test('selects a node by name in a shared base-dir, and refuses to guess without one', async () => {
  await write({ 'n1/log-store/1.log': mark(1), 'n2/log-store/1.log': mark(2) });
  expect((await readMarker(dir, 'n2')).nodeId).toBe(2);
  await expect(readMarker(dir)).rejects.toThrow('several Restate nodes (n1, n2)');
  await expect(readMarker(dir, 'n3')).rejects.toMatchObject({ code: 'E_USAGE' });
});

const reporter = {
  ...silentReporter,
  note(text: string) {
    const [, ...lines] = text.split('\n');
    for (const line of lines) expect(line.replaceAll(dir, '').length).toBeLessThan(250);
    spawnSync('sh', ['-c', lines.join('\n')]);
  },
};

const RUNNERS = [
  ['vlog-dr', () => new LocalNodeControl([], { runDir: dir, clock: realClock })],
  [
    'the printed command',
    () =>
      new OperatorNodeControl([], {
        processControl: { kind: 'systemd', unit: 'restate' },
        reporter,
        watch: { ensureStopped: async () => undefined, answers: async () => false },
        clock: realClock,
      }),
  ],
] as const;

test.each(RUNNERS)(
  '%s sets aside only the partition stores, and a repeated call changes nothing',
  async (_, open) => {
    const names = ['log-store', 'db', 'db-0', 'db-11', 'db-0.EARLIER.old', 'db-snapshots'];
    await write(
      Object.fromEntries([
        ...names.map((name) => [`n2/${name}/file`, '']),
        ['n1/log-store/file', ''],
        ['n1/db/file', ''],
      ]),
    );
    const place = { name: 'n2', address: 'http://n2', dataDir: dir };
    await open().setPartitionsAside(place, 'RUN');
    await open().setPartitionsAside(place, 'RUN');
    expect((await readdir(join(dir, 'n2'))).sort()).toEqual([
      'db-0.EARLIER.old',
      'db-0.RUN.old',
      'db-11.RUN.old',
      'db-snapshots',
      'db.RUN.old',
      'log-store',
    ]);
    expect(await readdir(join(dir, 'n1'))).toContain('db');
  },
);

test.each(RUNNERS)(
  '%s sets aside all data of a node, and a repeated call changes nothing',
  async (_, open) => {
    await write({
      'n2/.cluster-marker': '',
      'n2/log-store/file': '',
      'n2/db.EARLIER.old/file': '',
      'n1/db/file': '',
    });
    const place = { name: 'n2', address: 'http://n2', dataDir: dir };
    await open().setDataAside(place, 'RUN');
    await open().setDataAside(place, 'RUN');
    expect((await readdir(join(dir, 'n2'))).sort()).toEqual(['data.RUN.old', 'db.EARLIER.old']);
    expect((await readdir(join(dir, 'n2/data.RUN.old'))).sort()).toEqual(['.cluster-marker', 'log-store']);
    expect(await readdir(join(dir, 'n1'))).toEqual(['db']);
  },
);

test.each(RUNNERS)('%s sets aside a separate write-ahead log together with the data', async (_, open) => {
  await write({
    'n2/log-store/OPTIONS-000009': '  wal_dir=/unused\n',
    'n2/log-store/OPTIONS-000010': `  wal_dir=${dir}/fast disk\n`,
    'fast disk/000004.log': 'records',
    'fast disk/other.log': '',
  });
  await open().setDataAside({ name: 'n2', address: 'http://n2', dataDir: dir }, 'RUN', `${dir}/fast disk`);
  const left = await readdir(join(dir, 'fast disk'));
  expect(left.filter((name) => !name.endsWith('.RUN.old'))).toEqual(['other.log']);
  expect(await readAllFiles()).toContain('records');
});

test.each(RUNNERS)('%s leaves the log of the node from which a directory was copied', async (_, open) => {
  await write({
    'n2/log-store/OPTIONS-000010': `  wal_dir=${dir}/n1/log-store\n`,
    'n1/log-store/CURRENT': '',
    'n1/log-store/000004.log': 'records',
  });
  await open().setDataAside({ name: 'n2', address: 'http://n2', dataDir: dir }, 'RUN');
  expect((await readdir(join(dir, 'n1/log-store'))).sort()).toEqual(['000004.log', 'CURRENT']);
});

const MOVES = [
  ['setMetadataAside', 'replicated-metadata-server/file'],
  ['setPartitionsAside', 'db/file'],
  ['setDataAside', '.cluster-marker'],
  ['setDataAside', 'log-store/file'],
] as const;

/** Sets a file aside, writes it again as a restarted node would, and repeats the move in the same run. */
async function moveTwice(control: NodeControl, method: (typeof MOVES)[number][0], file: string) {
  await mkdir(join(dir, 'n2/log-store'), { recursive: true });
  for (const text of ['first', 'second']) {
    await write({ [`n2/${file}`]: text });
    await control[method]({ name: 'n2', address: 'http://n2', dataDir: dir }, 'RUN');
  }
}

async function readAllFiles(): Promise<string[]> {
  const entries = await readdir(dir, { recursive: true, withFileTypes: true });
  const paths = entries.filter((entry) => entry.isFile()).map((file) => join(file.parentPath, file.name));
  return (await Promise.all(paths.map((path) => readFile(path, 'utf8')))).sort();
}

const [[, openLocal], [, openPrinted]] = RUNNERS;

test.each(MOVES)('%s moves %s to a free name if the target exists', async (method, file) => {
  await moveTwice(openLocal(), method, file);
  expect(await readAllFiles()).toEqual(['first', 'second']);
  expect(existsSync(join(dir, 'n2', file))).toBe(false);
});

test.each(MOVES)('the printed command of %s leaves a new %s if it is pasted again', async (method, file) => {
  await moveTwice(openPrinted(), method, file);
  expect(await readAllFiles()).toEqual(['first', 'second']);
  expect(await readFile(join(dir, 'n2', file), 'utf8')).toBe('second');
});
