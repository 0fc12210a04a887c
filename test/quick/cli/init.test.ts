import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { parse } from 'yaml';
import { runMain, validated } from '../../support/inProcess.ts';

const NEW = 'init --new --name orders --metastore registers';
const SERVERS = '--server s1=http://127.0.0.1:1 --server s2=http://127.0.0.1:2';

let dir = '';
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-init-'));
});
afterEach(() => rm(dir, { recursive: true, force: true }));

const run = (line: string) => runMain(line.split(' '), { cwd: dir });
const readConfig = async () => parse(await readFile(join(dir, 'vlog-dr.yaml'), 'utf8'));

test('init --new writes the servers, locations and credentials without contacting a server', async () => {
  const { stdout } = await run(
    `${NEW} ${SERVERS} --location s2=eu/b/r1 --token-file token --ca-file /etc/ca.pem --json`,
  );
  const { cluster } = validated('init', stdout);
  expect(await readConfig()).toEqual({
    cluster,
    metaStore: { kind: 'file', dir: 'registers' },
    logServers: [
      { id: 's1', url: 'http://127.0.0.1:1', location: 'local/z1/r1' },
      { id: 's2', url: 'http://127.0.0.1:2', location: 'eu/b/r1' },
    ],
    tokenFile: 'token',
    caFile: '/etc/ca.pem',
  });
});

test('init --new keeps the id of an existing configuration', async () => {
  await run(`${NEW} ${SERVERS}`);
  const first = await readConfig();
  expect((await run(`${NEW} ${SERVERS}`)).stderr).toContain('E_EXISTS');
  expect(await readConfig()).toEqual(first);
});

test.each([
  [NEW, '--new needs --server'],
  [`${NEW} --server s1`, '--server takes ID=URL'],
  [`${NEW} --server s1=nowhere`, 'expected a URL'],
  [`${NEW} ${SERVERS} --server s1=http://127.0.0.1:3`, 'names s1 twice'],
  [`${NEW} ${SERVERS} --location s3=eu/a/r1`, 'names s3, but no --server does'],
  [`${NEW} ${SERVERS} --address http://127.0.0.1:1`, 'cannot be combined with --new'],
  [`${NEW} ${SERVERS} --driver restate`, 'only to native clusters'],
  ['init --location s1=eu/a/r1', 'requires --new'],
  ['init --cert-file client.pem', 'only to --driver restate'],
])('%s is refused and writes nothing', async (line, message) => {
  const { code, stderr } = await run(line);
  expect(stderr.replace(/\s+/g, ' ')).toContain(message);
  expect(code).toBe(2);
  expect(await readdir(dir)).toEqual([]);
});
