import { spawn } from 'node:child_process';
import { CreateMode, createClient } from 'node-zookeeper-client';
import { expect } from 'vitest';
import { readServerStatus } from '../../../src/log/zookeeper/serverStatus.ts';
import { output } from '../remote/processes.ts';
import { type Host, until } from './host.ts';
import type { Members } from './members.ts';

/** An application that shares the MetaStore with vlog-dr. It has keys, a lease or session, and a watcher. */
export interface OtherApplication {
  /** Writes a key, and waits until the watcher has seen it. Call it after a snapshot to make that one stale. */
  advance(): Promise<void>;
  /** Checks the application's state on these hosts after a recovery. Only a loss that the plan named passes. */
  check(hosts: readonly Host[], planText: string): Promise<void>;
  stop(): void;
}

const KEYS = { '/billing/plain': 'kept', '/billing/größe': 'x'.repeat(50_000) };
const LEASED = '/billing/leased';
const WATCHED = '/billing/watched';
/** More writes than a recovery makes, so that a stale survivor does not catch up by accident. */
const WRITES_AHEAD = 15;
const NAMES_TOTAL_LOSS = /No\s+survivor\s+can\s+be\s+restored|"start": ?"empty"/;

/** The parts of the application that depend on the product. */
interface Subscriber {
  hasSeen(value: string): boolean;
  /** Whether the MetaStore has notified the watcher that it must read its keys again. */
  wasCancelled(): boolean;
  checkLease(host: Host): Promise<void>;
  /** The host's revision or zxid. */
  position(host: Host): Promise<bigint>;
  stop(): void;
}

export async function startOtherApplication(members: Members, via: Host): Promise<OtherApplication> {
  for (const [key, value] of Object.entries({ ...KEYS, [WATCHED]: 'first' }))
    await members.put(via, key, value);
  const isEtcd = members.access(via).url.startsWith('http');
  const subscriber = await (isEtcd ? subscribeToEtcd(members, via) : subscribeToZooKeeper(members, via));
  let writes = 0;
  let lastPosition = 0n;
  const write = async (count: number) => {
    for (const end = writes + count; writes < end; ) await members.put(via, WATCHED, `write ${++writes}.`);
    await until('the watcher to see a write', () => subscriber.hasSeen(`write ${writes}.`));
    lastPosition = await subscriber.position(via);
  };
  await write(1);
  return {
    advance: () => write(WRITES_AHEAD),
    async check(hosts, planText) {
      for (const host of hosts) {
        expect(await subscriber.position(host), `the position of ${host.name}`).toBeGreaterThan(lastPosition);
        if (NAMES_TOTAL_LOSS.test(planText)) continue;
        for (const [key, value] of Object.entries(KEYS))
          expect((await members.get(host, key)) === value, `${key} on ${host.name}`).toBe(true);
        await subscriber.checkLease(host);
      }
      const value = `write ${++writes}.`;
      await members.put(hosts[0], WATCHED, value);
      await until(
        'the watcher to notice the recovery',
        () => subscriber.hasSeen(value) || subscriber.wasCancelled(),
      );
    },
    stop: () => subscriber.stop(),
  };
}

async function subscribeToEtcd(members: Members, via: Host): Promise<Subscriber> {
  const env = { PATH: process.env.PATH, ETCDCTL_API: '3' };
  const flags = (...hosts: Host[]) => {
    const { tls, login } = members.access(via);
    const url = hosts.map((host) => members.access(host).url).join();
    return [
      ...['--endpoints', url, '--dial-timeout=30s', '--command-timeout=30s'],
      ...(tls ? ['--cacert', tls.cert, '--cert', tls.cert, '--key', tls.key] : []),
      ...(login ? ['--user', `${login.name}:${login.password}`] : []),
    ];
  };
  const etcdctl = (host: Host, ...args: string[]) => output('etcdctl', [...flags(host), ...args], env);
  const position = async (host: Host) =>
    BigInt(JSON.parse(await etcdctl(host, 'get', WATCHED, '-w', 'json')).header.revision);
  const [, lease] = (await etcdctl(via, 'lease', 'grant', '3600')).split(' ');
  await etcdctl(via, 'put', LEASED, 'held', '--lease', lease);
  const watcher = spawn(
    'etcdctl',
    [...flags(...members.hosts), 'watch', WATCHED, `--rev=${await position(via)}`],
    {
      env,
      stdio: ['ignore', 'pipe', 'ignore'],
    },
  );
  let seen = '';
  watcher.stdout.on('data', (chunk) => {
    seen += chunk;
  });
  return {
    position,
    hasSeen: (value) => seen.includes(value),
    wasCancelled: () => watcher.exitCode !== null,
    checkLease: async (host) =>
      expect(await etcdctl(host, 'lease', 'timetolive', lease, '--keys')).toContain(LEASED),
    stop: () => void watcher.kill('SIGKILL'),
  };
}

/** The library reconnects by itself and restores its watches, as an application's client does. */
async function subscribeToZooKeeper(members: Members, via: Host): Promise<Subscriber> {
  const servers = members.hosts.map(({ address }) => `${address}:2181`);
  const client = createClient(servers.join(), { sessionTimeout: 60_000 });
  const { login } = members.access(via);
  if (login) client.addAuthInfo('digest', Buffer.from(`${login.name}:${login.password}`));
  let seen = '';
  let hasExpired = false;
  let isWatching = false;
  const watch = () => {
    isWatching = true;
    client.getData(WATCHED, watch, (error, data) => {
      if (error) isWatching = false;
      else seen = String(data);
    });
  };
  client.on('connected', () => isWatching || watch());
  client.on('expired', () => {
    hasExpired = true;
  });
  client.connect();
  // A request that is queued earlier would be sent before the login.
  await new Promise<void>((resolve) => client.once('connected', resolve));
  await new Promise((resolve, reject) =>
    client.create(LEASED, Buffer.from('held'), CreateMode.EPHEMERAL, (error, path) =>
      error ? reject(error) : resolve(path),
    ),
  );
  return {
    async position({ address }) {
      const status = await readServerStatus({ host: address, port: 2181 }, { timeoutMs: 20_000 });
      return status.state === 'serving' ? status.zxid : 0n;
    },
    hasSeen: (value) => seen === value,
    wasCancelled: () => hasExpired,
    checkLease: async (host) => expect(await members.get(host, LEASED)).toBe('held'),
    stop: () => client.close(),
  };
}
