import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { freePorts } from '../../../../system/network.ts';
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

/**
 * Runs an etcd that listens on private loopback ports, whatever addresses its data contains, while `use`
 * runs.
 */
export async function withIsolated<T>(
  context: PrivateContext,
  start: IsolatedStart,
  use: (etcd: PrivateEtcd) => Promise<T>,
): Promise<T> {
  const [clientPort, peerPort] = await freePorts(2);
  const { size } = await stat(databaseFile(start.dataDir)).catch(() => ({ size: 0 }));
  const timeoutMs = allowTimeFor(size);
  const etcd = new PrivateEtcd(context, `http://127.0.0.1:${clientPort}`, timeoutMs);
  const server = {
    product: 'etcd',
    dataDir: start.dataDir,
    program: join(context.installation.dir, 'etcd'),
    args: buildFlags(context, start, etcd.clientUrl, `http://127.0.0.1:${peerPort}`),
    env: cleanEnvironment(),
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
    await etcd.close();
  }
}

function buildFlags(
  { installation, maxRequestBytes }: PrivateContext,
  { dataDir, name, peerUrl, token, forced }: IsolatedStart,
  client: string,
  peer: string,
): string[] {
  return [
    ...['--name', name, '--data-dir', dataDir],
    ...['--listen-client-urls', client, '--advertise-client-urls', client, '--listen-peer-urls', peer],
    ...['--initial-advertise-peer-urls', peerUrl, '--initial-cluster', `${name}=${peerUrl}`],
    ...['--initial-cluster-token', token, '--initial-cluster-state', 'new'],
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
