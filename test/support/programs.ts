import { accessSync, constants, existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { delimiter, join } from 'node:path';
import { describe } from 'vitest';
import { findZooKeeper } from '../../src/engines/metastore/zookeeper/server.ts';
import { findHostPrograms } from './hosts/lab.ts';
import { findRemotePrograms } from './remote/processes.ts';
import { findGateway } from './s3/packages.ts';
import { canMount } from './smallDisk.ts';

/**
 * Tests that need an external program or server request it here by name. With VLOG_DR_REQUIRE_ALL=1 (set in
 * CI), a missing program fails the suite, so that a passing run cannot hide skipped tests. Otherwise the
 * tests that need it are skipped and the reason is printed.
 */
interface External {
  find(): string | undefined;
  howToGet: string;
}

const zookeeper = await findZooKeeper().catch(() => undefined);

/** Programs that need more than a PATH lookup, or that have a specific installation hint. */
const known: Readonly<Record<string, External>> = {
  s3: { find: () => findGateway()?.root, howToGet: 'run .ci/install-s3 as root' },
  minio: { find: () => inCache('minio/bin/minio') ?? inPath('minio'), howToGet: 'run .ci/install-minio' },
  azurite: {
    find: () => inCache('azurite/node_modules/.bin/azurite'),
    howToGet: 'run .ci/install-azurite',
  },
  remote: { find: findRemotePrograms, howToGet: 'run .ci/install-remote, and the tests, as root' },
  hosts: {
    find: findHostPrograms,
    howToGet: 'run .ci/install-remote, and the tests under .ci/offline, as root',
  },
  // The tests must never use an engine that they have not started themselves.
  docker: {
    find: () => (process.env.TEST_DOCKER_HOST_ADDRESS ? inPath('docker') : undefined),
    howToGet: 'run the tests under .ci/with-docker, as root',
  },
  kubelet: {
    // test/support/kubelet/node.sh mounts one hierarchy of control groups for each controller.
    find: () =>
      existsSync('/sys/fs/cgroup/cpuset/tasks') ? inCache('kubelet/conda/bin/coredns') : undefined,
    howToGet: 'run .ci/install-kubelet, on a machine with version 1 of control groups',
  },
  promtool: { find: () => inCache('prometheus/usr/bin/promtool'), howToGet: 'run .ci/install-remote' },
  tmpfs: { find: () => (canMount() ? inPath('mount') : undefined), howToGet: 'run the tests as root' },
  etcd: { find: () => inPath('etcd'), howToGet: 'apt-get install etcd-server' },
  etcdctl: { find: () => inPath('etcdctl'), howToGet: 'apt-get install etcd-client' },
  zookeeper: { find: () => zookeeper?.java, howToGet: 'apt-get install zookeeper' },
};

const warned = new Set<string>();

/**
 * Returns the program's location, or undefined if it is missing. With VLOG_DR_REQUIRE_ALL=1, throws if it is
 * missing.
 */
export function requireProgram(name: string): string | undefined {
  const external = known[name] ?? { find: () => inPath(name), howToGet: `install ${name}` };
  const found = external.find();
  if (found !== undefined) return found;

  const reason = `${name} is not on this machine: ${external.howToGet}`;
  if (process.env.VLOG_DR_REQUIRE_ALL === '1') throw new Error(`${reason} (VLOG_DR_REQUIRE_ALL=1)`);
  if (!warned.has(name)) console.warn(`tests skipped: ${reason}`);
  warned.add(name);
  return undefined;
}

/** For `describe.skipIf(!needs('strace'))`. */
export function needs(name: string): boolean {
  return requireProgram(name) !== undefined;
}

/**
 * A `describe` that is skipped unless all the named programs are installed. If it is skipped, its title lists
 * the missing programs.
 */
export function describeWith(names: string | readonly string[], title: string, body: () => void): void {
  const missing = [names].flat().filter((name) => !needs(name));
  if (missing.length === 0) describe(title, body);
  else describe.skip(`${title} (needs ${missing.join(', ')})`, body);
}

function inCache(path: string): string | undefined {
  const cache = process.env.XDG_CACHE_HOME || join(homedir(), '.cache');
  return [join(cache, 'vlog-dr-ci', path)].find(isExecutable);
}

function inPath(name: string): string | undefined {
  const candidates = (process.env.PATH ?? '').split(delimiter).map((dir) => join(dir, name));
  return candidates.find(isExecutable);
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
