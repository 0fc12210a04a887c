import { stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { createSocketDirectory } from '../../../../system/socketDirectory.ts';
import { withPrivateProcess } from '../../privateProcess.ts';
import type { EtcdAdminOptions } from '../options.ts';
import { PrivateEtcd } from './client.ts';
import { databaseFile } from './database.ts';
import {
  allowTimeFor,
  cleanEnvironment,
  compareVersions,
  type Installation,
  programFailed,
} from './programs.ts';

/** The settings with which etcd's programs run on this machine. */
export interface PrivateContext extends EtcdAdminOptions {
  readonly installation: Installation;
  /** Stops the programs when it is aborted. */
  readonly signal: AbortSignal;
}

/** The first member of a new cluster. */
export interface NewMember {
  readonly dataDir: string;
  readonly name: string;
  readonly peerUrl: string;
  readonly token: string;
}

interface IsolatedStart extends NewMember {
  /**
   * Set for a copy of a member's directory. etcd then forgets its dead peers and drops uncommitted entries.
   */
  readonly forced?: boolean;
}

/** A member's directory lists the site's learners, and etcd refuses to open it if they exceed its own limit. */
const MAX_LEARNERS = 255;

/** etcd 3.4 accepts only `unix://host:port`, and creates a socket of that name in its working directory. */
const CLIENT_SOCKET = 'client:0';
const PEER_SOCKET = 'peer:0';

/**
 * Until it has replayed its log, a copy connects to the old peers in the name of its member, and could acknowledge
 * entries that the member lacks. etcd has no flag against that, but it honours Go's proxy variables, and nothing can
 * listen on port 0. Go bypasses a proxy for loopback, except in CGI mode, where it refuses every plain HTTP request.
 * Some versions of gRPC would send the gateway's connection to its own socket through the proxy too.
 */
const NO_PEERS = {
  HTTP_PROXY: '127.0.0.1:0',
  HTTPS_PROXY: '127.0.0.1:0',
  NO_PROXY: '[unix://client]:0,client:0',
  REQUEST_METHOD: 'GET',
  http_proxy: undefined,
  https_proxy: undefined,
  no_proxy: undefined,
};

/**
 * Runs an etcd while `use` runs. The copy lacks the protection of the site's certificates, so this etcd listens
 * only on sockets in a private directory, whatever addresses its data contains.
 */
export async function withIsolated<T>(
  context: PrivateContext,
  start: IsolatedStart,
  use: (etcd: PrivateEtcd) => Promise<T>,
): Promise<T> {
  const { size } = await stat(databaseFile(start.dataDir)).catch(() => ({ size: 0 }));
  const timeoutMs = allowTimeFor(size);
  const sockets = await createSocketDirectory();
  const etcd = new PrivateEtcd(context, `unix:${join(sockets.path, CLIENT_SOCKET)}`, timeoutMs);
  const server = {
    product: 'etcd',
    dataDir: start.dataDir,
    program: join(context.installation.dir, 'etcd'),
    args: buildFlags(context, start),
    cwd: sockets.path,
    env: { ...cleanEnvironment(), ...NO_PEERS },
    stopSignal: 'SIGTERM',
    signal: context.signal,
    starting: { forMs: timeoutMs, everyMs: 50 },
    probe: async () => ((await etcd.connect()) ? etcd : undefined),
    explain: describePanic,
    spawnFailed: (error: unknown) => programFailed('etcd', error),
  } as const;
  try {
    return await withPrivateProcess(context.clock, server, () => etcd.keepingLeases(() => use(etcd)));
  } finally {
    await etcd.close().finally(sockets.close);
  }
}

function buildFlags(
  { installation, maxRequestBytes }: PrivateContext,
  { dataDir, name, peerUrl, token, forced }: IsolatedStart,
): string[] {
  const [client, peer] = [`unix://${CLIENT_SOCKET}`, `unix://${PEER_SOCKET}`];
  return [
    ...['--name', name, '--data-dir', resolve(dataDir)],
    ...['--listen-client-urls', client, '--advertise-client-urls', client, '--listen-peer-urls', peer],
    ...['--initial-advertise-peer-urls', peerUrl, '--initial-cluster', `${name}=${peerUrl}`],
    ...['--initial-cluster-token', token, '--initial-cluster-state', 'new'],
    // A single member needs no time for votes, but waits for up to one election timeout at each start.
    ...['--heartbeat-interval', '20', '--election-timeout', '200'],
    // The site's quota may be unknown, so none applies here. The plan compares the size with each member's quota.
    '--quota-backend-bytes=-1',
    ...(maxRequestBytes === undefined ? [] : ['--max-request-bytes', String(maxRequestBytes)]),
    ...(forced === true ? ['--force-new-cluster'] : []),
    // Only a member's directory holds keys of the v2 API, which etcd 3.6 has removed.
    ...(forced === true && compareVersions(installation.version, '3.6') < 0 ? ['--enable-v2'] : []),
    ...(compareVersions(installation.version, '3.6') >= 0 ? ['--max-learners', String(MAX_LEARNERS)] : []),
    ...['--logger', 'zap', '--log-outputs', 'stderr', '--log-level', 'error'],
  ];
}

/** The last line of a panic is only a stack frame. */
function describePanic(output: string): string | undefined {
  const reason = /^panic: (.*)$/m.exec(output)?.[1];
  if (reason === undefined) return undefined;
  return `It panicked (${reason}). To use the member's database file alone, give \`--snapshot DIR/member/snap/db\``;
}
