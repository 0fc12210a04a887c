import { readdir, realpath } from 'node:fs/promises';
import { delimiter, dirname, join } from 'node:path';
import { DrError } from '../../../core/errors.ts';
import { checkProgram } from '../../../system/checkProgram.ts';
import { exists, makeDirectory, replaceFile } from '../../../system/durableFile.ts';
import { isProgram, programInPath } from '../../../system/processes.ts';

export interface ZooKeeperInstallation {
  readonly java: string;
  readonly classPath: string;
}

/** The loopback ports of one member of an ensemble. */
export interface ZooKeeperPorts {
  readonly port: number;
  readonly peerPort: number;
  readonly electionPort: number;
}

export interface ServerOptions {
  /** Additional lines for the configuration file. */
  readonly extraSettings?: readonly string[];
  /** `jute.maxbuffer`. */
  readonly maxBufferBytes?: number | undefined;
  /** The default is true. A server that loads a copy of production data needs the JVM's own limit instead. */
  readonly isHeapSmall?: boolean;
  /** A PEM file with a key and its certificate. The server then admits only clients that have the same key. */
  readonly keyFile?: string;
}

const MAIN_CLASS = 'org.apache.zookeeper.server.quorum.QuorumPeerMain';
const VERSION_CLASS = 'org.apache.zookeeper.Version';

/**
 * Debian's jar names its dependencies in its manifest, except for a logger and the parts of Netty that TLS
 * needs.
 */
const DEBIAN_JARS = [
  '/usr/share/java/zookeeper.jar',
  '/usr/share/java/slf4j-simple.jar',
  '/usr/share/java/netty-codec.jar',
  '/usr/share/java/netty-resolver.jar',
] as const;

/** These options favour a fast start and a small footprint over peak throughput. */
const JVM_OPTIONS = [
  '-Xms16m',
  '-XX:+UseSerialGC',
  '-XX:TieredStopAtLevel=1',
  '-XX:-UsePerfData',
  '-Djava.net.preferIPv4Stack=true',
  '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn',
  '-Dzookeeper.jmx.log4j.disable=true',
];

/** Finds Java and ZooKeeper's jars. Throws `E_PROGRAM_MISSING` if either is not installed. */
export async function findZooKeeper(env: NodeJS.ProcessEnv = process.env): Promise<ZooKeeperInstallation> {
  const inHome = env.JAVA_HOME ? join(env.JAVA_HOME, 'bin', 'java') : undefined;
  const java = inHome !== undefined && (await isProgram(inHome)) ? inHome : await programInPath('java');
  const classPath = await findClassPath(env);
  if (java !== undefined && classPath !== undefined) return { java, classPath };
  const noJars = env.ZOOKEEPER_HOME
    ? `ZOOKEEPER_HOME (${env.ZOOKEEPER_HOME}) contains no ZooKeeper jar`
    : 'ZooKeeper is not installed';
  throw new DrError('E_PROGRAM_MISSING', {
    message: `${java === undefined ? 'ZooKeeper needs Java, and there is no `java` in PATH or JAVA_HOME' : noJars}. Nothing was started.`,
    hint:
      'Install ZooKeeper, which also installs Java (Debian, Ubuntu: ' +
      '`apt-get install zookeeper`; macOS: `brew install zookeeper`), ' +
      'or install Java and set ZOOKEEPER_HOME to an unpacked Apache ZooKeeper release.',
  });
}

/** Like `findZooKeeper`, but also checks that this Java starts and can load ZooKeeper's classes. */
export async function checkZooKeeper(env: NodeJS.ProcessEnv = process.env): Promise<ZooKeeperInstallation> {
  const installed = await findZooKeeper(env);
  await checkProgram(installed.java, [...JVM_OPTIONS, '-cp', installed.classPath, VERSION_CLASS]);
  return installed;
}

async function findClassPath(env: NodeJS.ProcessEnv): Promise<string | undefined> {
  if (env.ZOOKEEPER_HOME) return await findJars(env.ZOOKEEPER_HOME);
  if (await exists(DEBIAN_JARS[0])) return DEBIAN_JARS.join(delimiter);
  for (const name of ['zkServer.sh', 'zkServer']) {
    const script = await programInPath(name);
    const found = script === undefined ? undefined : await findJars(dirname(dirname(await realpath(script))));
    if (found !== undefined) return found;
  }
  return undefined;
}

/** Apache's releases keep the jars in `lib`, and Homebrew keeps them in `libexec`. */
async function findJars(home: string): Promise<string | undefined> {
  for (const name of ['lib', 'libexec', 'libexec/lib', 'share/zookeeper', '.']) {
    const files = await readdir(join(home, name)).catch(() => []);
    if (files.some((file) => /^zookeeper(-[\d.]+)?\.jar$/.test(file))) return join(home, name, '*');
  }
  return undefined;
}

/**
 * Writes the configuration of the member `index` of an ensemble to `<dataDir>.cfg`, and returns the arguments
 * for `java`. Existing data is kept. The server listens only on loopback.
 */
export async function prepareZooKeeperServer(
  installed: ZooKeeperInstallation,
  members: readonly ZooKeeperPorts[],
  index: number,
  dataDir: string,
  options: ServerOptions = {},
): Promise<string[]> {
  const peers = members.map((one, at) => `server.${at + 1}=127.0.0.1:${one.peerPort}:${one.electionPort}`);
  const settings = [
    `dataDir=${escapePath(dataDir)}`,
    ...listClientSettings(members[index]?.port, options),
    'tickTime=500',
    'initLimit=60',
    'syncLimit=20',
    'maxSessionTimeout=60000',
    'maxClientCnxns=0',
    'admin.enableServer=false',
    // In kilobytes. By default, each transaction log starts at 64 MB.
    'preAllocSize=1024',
    'autopurge.purgeInterval=1',
    ...(members.length > 1 ? peers : []),
    ...(options.extraSettings ?? []),
  ];
  const file = `${dataDir}.cfg`;
  await makeDirectory(dataDir);
  await replaceFile(join(dataDir, 'myid'), `${index + 1}\n`);
  await replaceFile(file, `${settings.join('\n')}\n`);
  return javaArguments(installed, file, options);
}

function escapePath(path: string): string {
  return path.replaceAll('\\', '\\\\');
}

function listClientSettings(port: number | undefined, { keyFile }: ServerOptions): string[] {
  if (keyFile === undefined) return ['clientPortAddress=127.0.0.1', `clientPort=${port}`];
  return [
    'secureClientPortAddress=127.0.0.1',
    `secureClientPort=${port}`,
    'serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory',
    'ssl.clientAuth=need',
    ...['keyStore', 'trustStore'].flatMap((store) => [
      `ssl.${store}.location=${escapePath(keyFile)}`,
      `ssl.${store}.type=PEM`,
    ]),
  ];
}

/** Returns the arguments with which `java` runs a server. */
export function javaArguments(
  { classPath }: ZooKeeperInstallation,
  configFile: string,
  { maxBufferBytes, isHeapSmall = true }: ServerOptions,
): string[] {
  const limit = maxBufferBytes === undefined ? [] : [`-Djute.maxbuffer=${maxBufferBytes}`];
  const heap = isHeapSmall ? ['-Xmx256m'] : [];
  return [...JVM_OPTIONS, ...heap, ...limit, '-cp', classPath, MAIN_CLASS, configFile];
}
