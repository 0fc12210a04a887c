import { randomBytes, randomUUID } from 'node:crypto';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '../../../src/system/network.ts';
import { cephConf } from './conf.ts';
import { Daemon, runConfined } from './confined.ts';
import { logTails, sweep } from './leftovers.ts';
import { findGateway, type GatewayPackages, type Suite } from './packages.ts';

/** How to reach a gateway. This is plain data, so that it can be passed from the test run to its workers. */
export interface Connection {
  endpoint: string;
  region: string;
  accessKeyId: string;
  secretAccessKey: string;
  /** `bookworm` is RGW 16, whose conditional writes are unreliable. `forky` is RGW 20. */
  suite: Suite;
}

export interface Gateway {
  connection: Connection;
  /** Runs `radosgw-admin` for the gateway's only user. */
  administer(...args: string[]): Promise<unknown>;
  /** Kills the server and deletes all its data. */
  stop(): Promise<void>;
}

/**
 * Starts a private, empty Ceph gateway in about a second. Most tests share a gateway through `startS3`; use
 * this function if a test stops its server or needs the old gateway. If the gateway does not start, the error
 * includes the end of its logs. `settings` has further lines for the gateway's configuration.
 */
export async function launchGateway(suite?: Suite, settings = ''): Promise<Gateway> {
  const packages = findGateway(suite && [suite]);
  if (packages === undefined) throw new Error(`no S3 server is unpacked: run .ci/install-s3 ${suite ?? ''}`);
  if (packages.suite === 'bookworm' && suite === undefined) {
    console.warn(
      'S3 tests run on RGW 16, whose conditional writes and checksums are faulty: see .ci/install-s3',
    );
  }
  await sweep(join(packages.root, 's'));
  // Another process may take a free port before the gateway binds it, so retry once with new ports.
  return launch(packages, settings).catch(() => launch(packages, settings));
}

async function launch(packages: GatewayPackages, settings: string): Promise<Gateway> {
  const name = `${process.pid}-${randomBytes(4).toString('hex')}`;
  const dir = join(packages.root, 's', name);
  const daemons: Daemon[] = [];
  const stop = async () => {
    process.off('disconnect', stop);
    await Promise.all(daemons.map((daemon) => daemon.kill()));
    await rm(dir, { recursive: true, force: true });
  };
  // If the test run is killed, a worker keeps running until its test ends. Its server must stop at once.
  process.once('disconnect', stop);
  try {
    const connection = await bringUp(packages, { name, dir, daemons, settings });
    return { connection, administer: (...args) => administer(packages, name, args), stop };
  } catch (cause) {
    const logs = await logTails(dir);
    await stop();
    throw new Error(
      `the S3 server did not start: ${cause instanceof Error ? cause.message : cause}\n${logs}`,
      { cause },
    );
  }
}

interface Run {
  name: string;
  /** The path on the host. Inside the root it is /s/<name>. */
  dir: string;
  daemons: Daemon[];
  settings: string;
}

async function bringUp(
  packages: GatewayPackages,
  { name, dir, daemons, settings }: Run,
): Promise<Connection> {
  const inner = `/s/${name}`;
  const [clusterId, osdId] = [randomUUID(), randomUUID()];
  const [monPort = 0, gatewayPort = 0] = await freePorts(2);
  for (const part of ['mon', 'osd', 'rgw']) await mkdir(join(dir, part), { recursive: true });
  await writeFile(join(dir, 'c.conf'), cephConf({ clusterId, dir: inner, monPort, gatewayPort }) + settings);

  const conf = ['-c', `${inner}/c.conf`];
  const exec = (program: string, ...args: string[]) => runConfined(packages, [program, ...conf, ...args]);
  const start = (program: string, ...args: string[]) =>
    daemons.push(new Daemon(packages, dir, [program, ...conf, '-f', ...args]));

  const map = `${inner}/monmap`;
  await exec('monmaptool', '--create', '--fsid', clusterId, '--addv', 'a', `[v2:127.0.0.1:${monPort}]`, map);
  await exec('ceph-mon', '--mkfs', '-i', 'a', '--monmap', map);
  start('ceph-mon', '-i', 'a');
  await exec('ceph', '--connect-timeout', '20', 'osd', 'new', osdId);
  await exec('ceph-osd', '-i', '0', '--mkfs', '--osd-uuid', osdId);
  start('ceph-osd', '-i', '0');

  const [accessKeyId, secretAccessKey] = [randomBytes(10).toString('hex'), randomBytes(20).toString('hex')];
  const user = ['--display-name=test', '--max-buckets=0'];
  const keys = [`--access-key=${accessKeyId}`, `--secret=${secretAccessKey}`];
  await administer(packages, name, ['user', 'create', ...user, ...keys]);
  start('radosgw', '-n', 'client.rgw');

  const endpoint = `http://127.0.0.1:${gatewayPort}`;
  await answers(endpoint, daemons);
  return { endpoint, region: 'us-east-1', accessKeyId, secretAccessKey, suite: packages.suite };
}

function administer(packages: GatewayPackages, name: string, args: readonly string[]): Promise<unknown> {
  const place = ['-c', `/s/${name}/c.conf`, '-n', 'client.rgw', '--uid=test'];
  return runConfined(packages, ['radosgw-admin', ...place, ...args]);
}

async function answers(endpoint: string, daemons: readonly Daemon[]): Promise<void> {
  const deadline = Date.now() + 60_000;
  while (Date.now() < deadline) {
    if (daemons.some((daemon) => daemon.hasExited)) throw new Error('one of its daemons exited');
    const answered = await fetch(endpoint).then(
      (response) => response.ok,
      () => false,
    );
    if (answered) return;
    await sleep(50);
  }
  throw new Error('it did not answer within 60 s');
}
