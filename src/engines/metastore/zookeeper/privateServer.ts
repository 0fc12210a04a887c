import { randomBytes } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { messageOf } from '../../../core/errors.ts';
import type { ZooKeeperServer } from '../../../log/zookeeper/address.ts';
import { type DigestAuth, formatDigestId } from '../../../log/zookeeper/credentials.ts';
import { readServerStatus } from '../../../log/zookeeper/serverStatus.ts';
import type { ZooKeeperTls } from '../../../log/zookeeper/socket.ts';
import { flush, replaceFile } from '../../../system/durableFile.ts';
import { freePorts } from '../../../system/network.ts';
import type { Clock } from '../../../system/ports.ts';
import { createLoopbackCertificate } from '../../../system/selfSignedCertificate.ts';
import { withPrivateProcess } from '../privateProcess.ts';
import { findZooKeeper, prepareZooKeeperServer } from './server.ts';

export interface PrivateServer {
  readonly address: ZooKeeperServer;
  /** The only certificate that the server admits. */
  readonly tls: ZooKeeperTls;
  readonly digestAlgorithm: DigestAlgorithm;
  /** The last transaction in the data with which the server started. */
  readonly zxid: bigint;
  /** A user who may read every znode of this server, whatever its ACL. */
  readonly superuser: DigestAuth;
}

/** ZooKeeper's default comes first. */
export const DIGEST_ALGORITHMS = ['SHA1', 'SHA-256', 'SHA3-256'] as const;
export type DigestAlgorithm = (typeof DIGEST_ALGORITHMS)[number];

export interface PrivateServerOptions {
  readonly digestAlgorithm?: DigestAlgorithm;
  readonly clock: Clock;
  readonly maxBufferBytes?: number | undefined;
  /** Kills the server when it is aborted. */
  readonly signal: AbortSignal;
}

/** Loading a large snapshot takes minutes. A server that cannot load its data exits instead. */
const STARTING = { forMs: 600_000, everyMs: 100 };
/** The first TLS handshake of a JVM is slow. */
const PROBE_MS = 5_000;

/** Other applications may rely on a higher `jute.maxbuffer` than vlog-dr's configuration states. */
const MAX_BUFFER_BYTES = 256 * 1024 * 1024;

/**
 * No client can reach the private server to keep its znodes alive, so the server must not delete any. It
 * expires sessions once per tick, and container and TTL znodes once per check. Both intervals are 23 days here.
 */
const WITHOUT_EXPIRY = {
  settings: ['tickTime=2000000000', 'minSessionTimeout=1000'],
  javaOption: '-Dznode.container.checkIntervalMs=2000000000',
} as const;

/**
 * Runs a standalone server on `dataDir` while `use` runs. ZooKeeper cannot listen on a unix socket, and it accepts
 * any password as a login. It therefore keeps other accounts out with a certificate that is created for this start.
 *
 * Without extended types, a server takes each TTL znode for the ephemeral znode of a dead session, and deletes
 * it. With them, it cannot load the sessions of a server with the id 255, but a site with that id has no TTL znodes.
 */
export async function withPrivateServer<T>(
  options: PrivateServerOptions,
  dataDir: string,
  use: (server: PrivateServer) => Promise<T>,
): Promise<T> {
  try {
    return await runServer({ ...options, hasExtendedTypes: true }, dataDir, use);
  } catch (error) {
    if (!messageOf(error).includes('Invalid ephemeralOwner')) throw error;
    return await runServer({ ...options, hasExtendedTypes: false }, dataDir, use);
  }
}

async function runServer<T>(
  {
    clock,
    maxBufferBytes = 0,
    signal,
    hasExtendedTypes,
    digestAlgorithm = 'SHA1',
  }: PrivateServerOptions & { hasExtendedTypes: boolean },
  dataDir: string,
  use: (server: PrivateServer) => Promise<T>,
): Promise<T> {
  const superuser = { username: 'super', password: randomBytes(24).toString('hex') };
  const installed = await findZooKeeper();
  const [port = 0] = await freePorts(1);
  const address = { host: '127.0.0.1', port };
  const ports = [{ port, peerPort: 0, electionPort: 0 }];
  const { cert, key } = await createLoopbackCertificate();
  const tls = { ca: cert, cert, key };
  const keyFile = `${dataDir}.pem`;
  const args = await prepareZooKeeperServer(installed, ports, 0, dataDir, {
    maxBufferBytes: Math.max(maxBufferBytes, MAX_BUFFER_BYTES),
    extraSettings: [
      ...WITHOUT_EXPIRY.settings,
      `extendedTypesEnabled=${hasExtendedTypes}`,
      `DigestAuthenticationProvider.digestAlg=${digestAlgorithm}`,
      `DigestAuthenticationProvider.superDigest=${formatDigestId(superuser, digestAlgorithm)}`,
    ],
    isHeapSmall: false,
    keyFile,
  });
  await replaceFile(keyFile, key + cert, 'creator');
  const server = {
    product: 'ZooKeeper',
    dataDir,
    program: installed.java,
    args: [WITHOUT_EXPIRY.javaOption, ...args],
    env: withoutAgents(process.env),
    // The server has synced every write that it acknowledged.
    stopSignal: 'SIGKILL',
    signal,
    starting: STARTING,
    probe: async () => {
      const status = await readServerStatus(address, { timeoutMs: PROBE_MS, tls });
      if (status.state !== 'serving') return undefined;
      return { address, tls, digestAlgorithm, zxid: status.zxid, superuser };
    },
    explain: (output: string) => output.match(/^[\w.$]*(Exception|Error)\b.*$/m)?.[0],
  } as const;
  const useFlushed = async (started: PrivateServer): Promise<T> => {
    // ZooKeeper does not flush the snapshot that it writes at its start, but needs it to replay its log.
    await flush(dataDir);
    return await use(started);
  };
  return await withPrivateProcess(clock, server, useFlushed).finally(() =>
    Promise.all([`${dataDir}.cfg`, keyFile].map((file) => rm(file, { force: true }))),
  );
}

const JAVA_VARIABLES = ['JAVA_TOOL_OPTIONS', 'JDK_JAVA_OPTIONS', '_JAVA_OPTIONS'];
const AGENT_OPTION = /(?<!\S)["']?-(Dcom\.sun\.management|agentlib|agentpath|javaagent|Xrun)\S*/g;

/** JMX, a debugger or a metrics agent would open a port of its own. Other options, such as the heap size, stay. */
function withoutAgents(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const cleaned = JAVA_VARIABLES.map((name) => [name, env[name]?.replace(AGENT_OPTION, '')]);
  return { ...env, ...Object.fromEntries(cleaned) };
}
