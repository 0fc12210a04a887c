import { cp, mkdir, mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { isPortError } from '../../../../src/core/errors.ts';
import { logId, serverId } from '../../../../src/core/ids.ts';
import type { Credentials } from '../../../../src/log/http/connection.ts';
import { HttpLogServer } from '../../../../src/log/http/httpLogServer.ts';
import { HttpMetaStore } from '../../../../src/log/metastore/http.ts';
import { aChain } from '../../../support/chains.ts';
import { runCli } from '../../../support/cli.ts';
import {
  CLUSTER,
  entries,
  GENERATION,
  only,
  openLoglet,
  payloads,
  value,
} from '../../../support/contract/logServerWorld.ts';
import { makeCertificates } from '../../../support/etcdTls.ts';
import { HttpCluster } from '../../../support/logserver/httpCluster.ts';
import { needs } from '../../../support/programs.ts';
import { Served } from '../../../support/served.ts';

let dir: string;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-access-'));
});
afterEach(async () => {
  await Served.killRest();
  await rm(dir, { recursive: true, force: true });
});

const denied = expect.toSatisfy((error: unknown) => isPortError(error, 'denied'));

function serve(...more: string[]): Promise<Served> {
  const store = ['--data-dir', join(dir, 's1'), '--server-id', 's1', '--cluster-id', CLUSTER];
  return Served.start('logserver', ...store, ...more);
}

const openssl = needs('openssl');

describe.skipIf(!openssl)('a LogServer with TLS and access control', () => {
  let ca: string;
  let own: { cert: string; key: string };
  let server: Served;
  const file = (name: string) => join(dir, name);
  const token = (name: string) => `${name}-0123456789abcdef`;
  const as = (credentials: Credentials) =>
    new HttpLogServer({ serverId: serverId('s1'), url: server.url, credentials: () => credentials });
  const allow = (...lines: string[]) => writeFile(file('tokens'), lines.join('\n'));
  const certificates = async () => {
    const made = await mkdtemp(join(dir, 'made-'));
    const tls = await makeCertificates(made);
    [ca, own] = [tls.ca, tls.client];
    for (const name of ['ca.pem', 'server.pem', 'server.key', 'client.pem', 'client.key'])
      await cp(join(made, name), file(name));
  };

  beforeEach(async () => {
    await certificates();
    const roles = ['monitor', 'read', 'append', 'operate'].map((role) => `${role} ${token(role)} ${role}er`);
    await allow(...roles, 'operate certificate:client');
    const tls = ['--tls-cert', file('server.pem'), '--tls-key', file('server.key')];
    const who = ['--client-ca', file('ca.pem'), '--tokens', file('tokens')];
    server = await serve('--format', ...tls, ...who);
  });

  test('allows each role only its own calls', async () => {
    const bearer = (role: string) => as({ ca, token: token(role) });
    const operator = as({ ca, ...own });
    await expect(as({ ca }).status()).rejects.toEqual(denied);
    await expect(as({ ca, token: 'a-wrong-token-of-some-length' }).status()).rejects.toEqual(denied);
    const { storeId } = await bearer('monitor').status();
    for (const role of ['monitor', 'read', 'append'])
      await expect(bearer(role).admit(GENERATION, storeId)).rejects.toEqual(denied);
    value(await operator.admit(GENERATION, storeId));
    const { logletId } = await openLoglet([operator]);
    expect((await bearer('append').append(logletId, payloads('x'))).outcome).toBe('acknowledged');
    const stored = { logletId, entries: entries(1n, 1n), knownCommitted: 0n };
    for (const role of ['monitor', 'read']) {
      await expect(bearer(role).append(logletId, payloads('x'))).rejects.toEqual(denied);
      value(only(await bearer(role).states([logletId])));
    }
    await expect(bearer('append').store(stored)).rejects.toEqual(denied);
    const all = { logletId, from: 0n, to: 1n, uncommitted: true };
    expect(value(await bearer('read').read(all)).entries).toHaveLength(1);
    for (const role of ['monitor', 'append']) await expect(bearer(role).read(all)).rejects.toEqual(denied);
    const tried = { call: 'admit', who: 'token:reader', outcome: 'denied' };
    expect(server.audit).toContainEqual(expect.objectContaining(tried));
    const did = { call: 'admit', who: 'certificate:client', outcome: 'done' };
    expect(server.audit).toContainEqual(expect.objectContaining(did));
    expect(server.said.join('\n')).not.toContain('0123456789abcdef');
  });

  test('reloads certificates and access rules without a restart, and survives SIGHUP', async () => {
    const [before, old] = [as({ ca, ...own }), ca];
    expect((await before.status()).serverId).toBe('s1');
    await certificates();
    server.signal('SIGHUP');
    await expect(as({ ca: old, ...own }).status()).rejects.toEqual(denied);
    expect((await as({ ca, ...own }).status()).serverId).toBe('s1');
    await allow(`operate ${token('operate')}`);
    await expect(as({ ca, ...own }).status()).rejects.toEqual(denied);
    // The change also applies to connections that are already open.
    await expect(before.status()).rejects.toEqual(denied);
    expect(await server.end('SIGTERM')).toBe(0);
  });

  test('accepts commands that present the configured client certificate', async () => {
    await mkdir(file('metastore'));
    await writeFile(
      file('vlog-dr.yaml'),
      `cluster: {name: doors, id: ${CLUSTER}}
metaStore: {kind: file, dir: metastore}
logServers: [{id: s1, url: '${server.url}', location: a/b/c}]
caFile: ca.pem
certFile: client.pem
keyFile: client.key
stateDir: state
`,
    );
    const config = ['--config', file('vlog-dr.yaml')];
    expect(await runCli(['admit', 's1', '--apply', '--yes', ...config])).toMatchObject({ code: 0 });
    expect(await runCli(['log', 'create', '1', ...config])).toMatchObject({ code: 0 });
  });
});

test('servers listen on unix sockets, even if a killed server left its socket file behind', async () => {
  const socket = join(dir, 's1.sock');
  const killed = await serve('--format', '--socket', socket);
  expect(killed.url).toBe(`unix:${socket}`);
  await killed.end('SIGKILL');
  const { url } = await serve('--socket', socket);
  expect((await stat(socket)).mode & 0o777).toBe(0o600);
  const server = new HttpLogServer({ serverId: serverId('s1'), url });
  expect((await server.status()).serverId).toBe('s1');
  await server.disconnect();
  const metaStore = await Served.start('metastore', '--dir', join(dir, 'm'), '--socket', join(dir, 'm.sock'));
  const client = new HttpMetaStore({ url: metaStore.url });
  expect(await client.compareAndSet(logId('1'), undefined, aChain())).toEqual({ outcome: 'installed' });
  await client.close();
  const did = { server: 'MetaStore', who: 'local', from: 'unix socket', call: 'compare-and-set' };
  expect(metaStore.audit).toMatchObject([
    { ...did, outcome: 'begun' },
    { ...did, outcome: 'done' },
  ]);
});

test('writes the caller to the audit log before it makes a change', async () => {
  const cluster = await HttpCluster.create();
  const lines: Record<string, unknown>[] = [];
  let dies = false;
  const audit = (line: string) => {
    lines.push(JSON.parse(line));
    if (dies) throw new Error('killed');
  };
  const server = await cluster.startAdmitted('s1', { audit });
  const { logletId } = await openLoglet([server]);
  lines.length = 0;
  dies = true;
  await expect(server.seal(GENERATION, [logletId])).rejects.toThrow();
  expect(value(only(await server.states([logletId]))).sealed).toBe(false);
  dies = false;
  value(only(await server.seal(GENERATION, [logletId])));
  const what = { call: 'seal', who: 'local', server: 'LogServer s1', what: { logletIds: [logletId] } };
  expect(lines).toMatchObject([
    { ...what, outcome: 'begun' },
    { ...what, outcome: 'begun' },
    { outcome: 'done' },
  ]);
  expect(lines[2]?.id).toBe(lines[1]?.id);
  await cluster.close();
});
