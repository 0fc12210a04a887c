import { rm } from 'node:fs/promises';
import type { ZooKeeperServer } from '../../../log/zookeeper/address.ts';
import { readServerStatus } from '../../../log/zookeeper/serverStatus.ts';
import { freePorts } from '../../../system/network.ts';
import type { Clock } from '../../../system/ports.ts';
import { withPrivateProcess } from '../privateProcess.ts';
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

/** Runs a standalone server on `dataDir` while `use` runs. */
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
  const server = {
    product: 'ZooKeeper',
    dataDir,
    program: installed.java,
    args,
    // The server has synced every write that it acknowledged.
    stopSignal: 'SIGKILL',
    signal,
    starting: STARTING,
    probe: async () => {
      const status = await readServerStatus(address, { timeoutMs: 1_000 });
      return status.state === 'serving' ? { address, zxid: status.zxid } : undefined;
    },
    explain: (output: string) => output.match(/^[\w.$]*(Exception|Error)\b.*$/m)?.[0],
  } as const;
  return await withPrivateProcess(clock, server, use).finally(() => rm(`${dataDir}.cfg`, { force: true }));
}
