import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { PortError } from '../../../core/errors.ts';
import type { ZooKeeperServer } from '../../../log/zookeeper/address.ts';
import { readServerStatus } from '../../../log/zookeeper/serverStatus.ts';
import { freePorts } from '../../../system/network.ts';
import type { Clock } from '../../../system/ports.ts';
import { pollUntil } from '../../../system/retry.ts';
import { MARK, record } from '../etcd/isolated.ts';
import { findZooKeeper, prepareZooKeeperServer } from './server.ts';

export interface PrivateServer {
  readonly address: ZooKeeperServer;
  /** The last transaction in the data with which the server started. */
  readonly zxid: bigint;
}

export interface PrivateServerOptions {
  readonly clock: Clock;
  readonly maxBufferBytes?: number | undefined;
  /** Kills the server when it is aborted. */
  readonly signal: AbortSignal;
}

/** Loading a large snapshot takes minutes. A server that cannot load its data exits instead. */
const STARTING = { forMs: 600_000, everyMs: 100 };

/**
 * Runs a standalone server on `dataDir` while `use` runs. It listens on a private loopback port, so that no client or
 * old member can reach it. The process is recorded in a file, so that the next vlog-dr can stop it if this one is killed.
 */
export async function withPrivateServer<T>(
  { clock, maxBufferBytes, signal }: PrivateServerOptions,
  dataDir: string,
  use: (server: PrivateServer) => Promise<T>,
): Promise<T> {
  const installed = await findZooKeeper();
  const [port = 0] = await freePorts(1);
  const address = { host: '127.0.0.1', port };
  const ports = [{ port, peerPort: 0, electionPort: 0 }];
  const args = await prepareZooKeeperServer(installed, ports, 0, dataDir, {
    maxBufferBytes,
    isHeapSmall: false,
  });
  const child = spawn(installed.java, args, {
    stdio: ['ignore', 'ignore', 'pipe'],
    signal,
    killSignal: 'SIGKILL',
  });
  let output = '';
  let hasExited = false;
  child.stderr.on('data', (chunk) => {
    output = `${output}${chunk}`.slice(-20_000);
  });
  const exited = once(child, 'close')
    .catch(() => undefined)
    .then(() => (hasExited = true));
  try {
    await record(`${dataDir}${MARK}`, child);
    const read = () => readServerStatus(address, { timeoutMs: 1_000 });
    const status = await pollUntil(clock, STARTING, read, ({ state }) => state === 'serving' || hasExited);
    if (status.state === 'serving') return await use({ address, zxid: status.zxid });
    const reason = output.match(/^[\w.$]*(Exception|Error)\b.*$/m)?.[0] ?? output.trim().split('\n').at(-1);
    throw new PortError('unavailable', {
      subject: 'ZooKeeper on a copy',
      message: `failed to start. ${reason ?? ''}`.trim(),
      isTransient: false,
    });
  } finally {
    // The server has synced every write that it acknowledged.
    child.kill('SIGKILL');
    await exited;
    await rm(`${dataDir}${MARK}`, { force: true });
    await rm(`${dataDir}.cfg`, { force: true });
  }
}
