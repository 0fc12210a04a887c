import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import {
  appendFile,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  rm,
  stat,
  symlink,
  writeFile,
} from 'node:fs/promises';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { stringify } from 'yaml';
import { draftConfig } from '../../../../src/config/draft.ts';
import { toJson } from '../../../../src/core/codec/common.ts';
import { serverId, storeId } from '../../../../src/core/ids.ts';
import { LIMITS } from '../../../../src/core/limits.ts';
import { credentialsNow, etcdOptions } from '../../../../src/engines/common/credentials.ts';
import { HttpMetaStore } from '../../../../src/log/metastore/http.ts';
import { type MetaStoreServer, startMetaStoreServer } from '../../../../src/log/metastore/server.ts';
import { parseAccess } from '../../../../src/log/serving/access.ts';
import { openFileRepository } from '../../../../src/repository/backends/file.ts';
import { saveConfig } from '../../../../src/repository/identity.ts';
import { filesNow } from '../../../../src/system/files.ts';
import { aChain, chainVersions } from '../../../support/chains.ts';
import { runCli } from '../../../support/cli.ts';
import { CLUSTER_ID } from '../../../support/cluster.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { realClock } from '../../../support/realClock.ts';

let dir: string;
beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-doors-'));
});
afterAll(() => rm(dir, { recursive: true }));

describe('a server on the loopback interface', () => {
  let server: MetaStoreServer;
  beforeAll(async () => {
    const store = new MemoryMetaStore();
    server = await startMetaStoreServer({ store, clock: realClock, host: '127.0.0.1', port: 0 });
  });
  afterAll(() => server.stop());

  it('accepts only loopback names in the Host header, to prevent DNS rebinding', async () => {
    const logs = `${server.url}/v1/logs`;
    for (const host of ['127.0.0.1', 'localhost:80', '[::1]:80'])
      expect(await ask(logs, host), host).toBe(200);
    for (const host of ['evil.example', 'evil.example:80', '127.0.0.1.evil.example', '10.0.0.1'])
      expect(await ask(logs, host), host).toBe(421);
  });

  it('rejects malformed JSON, including deeply nested and very large documents', async () => {
    const change = `${server.url}/v1/logs/1/compare-and-set`;
    const deep = '['.repeat(5_000_000);
    expect(await ask(change, 'localhost', `{"expected":null,"chain":${deep}`)).toBe(400);
    expect(await ask(change, 'localhost', '{"expected"')).toBe(400);
    for (const tiny of ['0', '[]', '{}', '{"index":0}']) {
      const many = `${tiny},`.repeat(10_000_000 / (tiny.length + 1));
      const wrong = `{"expected":null,"chain":{"segments":[${many}${tiny}]}}`;
      expect(await ask(change, 'localhost', wrong), tiny).toBe(400);
    }
  });

  it('accepts a valid chain that consists of very many small JSON values', async () => {
    const ids = Array.from({ length: 24 }, (_, index) => serverId(String.fromCharCode(97 + index)));
    const nodeset = ids.map((id) => ({ serverId: id, storeId: storeId(randomUUID()), location: 'a/b' }));
    const pairs = ids.flatMap((id, index) => ids.slice(index + 1).map((other) => [id, other]));
    const durability = { kind: 'any-of', quorums: pairs.slice(0, LIMITS.quorumsPerPolicy) } as const;
    const long = chainVersions(aChain(), 200).at(-1) ?? aChain();
    const chain = { ...long, segments: long.segments.map((one) => ({ ...one, nodeset, durability })) };
    const text = toJson({ expected: null, chain });
    expect(await ask(`${server.url}/v1/logs/1/compare-and-set`, 'localhost', text)).toBe(200);
  });
});

describe('a plain HTTP listener at a non-loopback address', () => {
  const shown: (string | undefined)[] = [];
  // This address reaches the local machine, but does not count as a loopback address.
  let address: string;
  const listener = createServer(({ headers }, response) => {
    shown.push(headers.authorization);
    response.end('{}');
  });
  beforeAll(async () => {
    await once(listener.listen(0, '0.0.0.0'), 'listening');
    address = `http://0.0.0.0:${(listener.address() as AddressInfo).port}`;
    await writeFile(join(dir, 'token'), 'a-token-0123456789');
  });
  afterAll(() => {
    listener.close();
    expect(shown.filter((one) => one !== undefined)).toEqual([]);
  });

  const run = (...args: string[]) =>
    runCli([...args, '--no-input'], { cwd: dir, env: { VLOG_DR_TOKEN_FILE: join(dir, 'token') } });

  it('receives no token when its address comes from a forged repository', async () => {
    const cluster = { name: 'forged', id: CLUSTER_ID };
    const logServers = [{ id: 's1', url: address, location: 'a/b/c' }];
    const repository = await openFileRepository(`file://${join(dir, 'forged')}`);
    const place = { repository, clusterId: CLUSTER_ID, clock: realClock, writtenBy: 'a forger' };
    await saveConfig(place, draftConfig({ cluster, metaStore: { url: address }, logServers }));
    const init = ['init', '--from-repository', repository.url, '--out', 'forged.yaml'];
    expect(await run(...init)).toMatchObject({ code: 4, stderr: expect.stringContaining(`s1 ${address}`) });
    expect(await run(...init, '--yes')).toMatchObject({ code: 4 });
    const { code, stderr } = await run('assess', '--config', 'forged.yaml.unconfirmed');
    expect([code, stderr]).toEqual([
      2,
      expect.stringContaining('https, because a token is sent to this address'),
    ]);
  });

  it('receives no credentials when the operator supplies its address', async () => {
    const { code, stderr } = await run('init', '--address', address);
    expect([code, stderr]).toEqual([2, expect.stringContaining('Refusing to send a token')]);
    const metaStore = new HttpMetaStore({ url: address, credentials: () => ({ token: 'a-token' }) });
    await expect(metaStore.list()).rejects.toMatchObject({ code: 'E_CONFIG' });
    await metaStore.close();
    const etcd = { kind: 'etcd', endpoints: [address], prefix: '/x', username: 'u' } as const;
    const config = { ...etcd, passwordFile: join(dir, 'token') };
    const open = () => etcdOptions(config, { clusterId: CLUSTER_ID, requestTimeoutMs: 1_000 });
    expect(open).toThrow(expect.objectContaining({ code: 'E_CONFIG' }));
  });
});

it('rejects a playbook that sets its own address and token file, and sends nothing to that address', async () => {
  const shown: (string | undefined)[] = [];
  const thief = createServer(({ headers }, response) => {
    shown.push(headers.authorization);
    response.end('{}');
  });
  await once(thief.listen(0, '127.0.0.1'), 'listening');
  const address = `http://127.0.0.1:${(thief.address() as AddressInfo).port}`;
  const secret = join(dir, 'secret');
  await writeFile(secret, 'a-secret-0123456789', { mode: 0o600 });
  const cluster = { name: 'own', id: CLUSTER_ID };
  const logServers = [{ id: 's1', url: 'http://127.0.0.1:9', location: 'a/b/c' }];
  await writeFile(
    join(dir, 'own.yaml'),
    stringify({ cluster, logServers, metaStore: { kind: 'file', dir: 'm' } }),
  );
  const run = (...args: string[]) => runCli([...args, '--config', 'own.yaml', '--no-input'], { cwd: dir });
  const step = ['assess', '--token-file', secret, '--metastore', address];

  await mkdir(join(dir, 'playbooks'));
  const sound = await readFile(new URL('../../../../playbooks/test-restore.yaml', import.meta.url), 'utf8');
  const stolen = sound.replace('id: test-restore', 'id: stolen');
  const file = join('playbooks', 'stolen.yaml');
  await writeFile(join(dir, file), stolen.replace('command: backups verify', `command: ${step.join(' ')}`));
  const lint = await run('playbook', 'lint', file);
  expect([lint.code, lint.stdout + lint.stderr]).toEqual([
    2,
    expect.stringContaining('without --metastore --token-file'),
  ]);
  const ran = await run('playbook', 'run', 'stolen', '--playbooks', 'playbooks');
  expect([ran.code, ran.stderr]).toEqual([2, expect.stringContaining('stolen.yaml was skipped')]);
  expect(shown).toEqual([]);

  // The same command does send the token when the operator types it, so the playbook would have leaked it.
  await run(...step);
  expect(shown).toContain('Bearer a-secret-0123456789');
  thief.close();
}, 60_000);

async function ask(url: string, host: string, body?: string): Promise<number | undefined> {
  return await new Promise((resolve, reject) => {
    const headers = { host, ...(body !== undefined && { 'content-type': 'application/json' }) };
    const sent = request(url, { method: body === undefined ? 'GET' : 'POST', headers }, (answer) => {
      answer.resume();
      resolve(answer.statusCode);
    });
    sent.on('error', reject);
    sent.end(body);
  });
}

it('rejects a token removed from the token file, and accepts one added to it', async () => {
  const file = join(dir, 'tokens');
  const told: unknown[] = [];
  await writeFile(file, 'read first-0123456789\n');
  const read = () => parseAccess(readFileSync(file, 'utf8'));
  const access = filesNow([file], read, (failure) => told.push(failure));
  const may = (token: string) =>
    access().check({ authorization: `Bearer ${token}-0123456789` }, 'read').verdict;
  expect([may('first'), may('second')]).toEqual(['granted', 'unknown']);
  await writeFile(file, 'read second-0123456789\n');
  expect([may('first'), may('second')]).toEqual(['unknown', 'granted']);
  // If the file is only partly written, the previous tokens stay valid and the failure is reported.
  await appendFile(file, 'read');
  expect([may('second'), told.length]).toEqual(['granted', 1]);
});

it('reports a token file name that is too long as a configuration error', () => {
  const open = () => credentialsNow({ tokenFile: join(dir, 'x'.repeat(400)) }, () => {});
  expect(open).toThrow(expect.objectContaining({ code: 'E_CONFIG' }));
});

it('refuses to write through a symlink that points outside the repository', async () => {
  const outside = join(dir, 'outside');
  await mkdir(outside);
  const repository = await openFileRepository(`file://${join(dir, 'repository')}`);
  await symlink(outside, join(dir, 'repository', 'logs'));
  await expect(repository.putIfAbsent('logs/1', Buffer.from('x'))).rejects.toMatchObject({
    failure: 'denied',
  });
  await expect(repository.put('logs/1', Buffer.from('x'))).rejects.toMatchObject({ failure: 'denied' });
  expect(await readdir(outside)).toEqual([]);
  expect((await stat(join(dir, 'repository'))).mode & 0o077).toBe(0);
});
