import { findZooKeeper, prepareZooKeeperServer } from '../../engines/metastore/zookeeper/server.ts';
import { formatZooKeeperUrl } from '../../log/zookeeper/address.ts';
import { readServerStatus } from '../../log/zookeeper/serverStatus.ts';
import { ZooKeeperSession } from '../../log/zookeeper/session.ts';
import { succeeds } from '../../system/durableFile.ts';
import { freePorts } from '../../system/network.ts';
import { memberDataDir, type Startable } from './layout.ts';
import { isMajorityRunning, startProcess } from './processes.ts';
import type { ZooKeeperMember } from './results.ts';

/** The smallest ensemble that survives the loss of one member. */
const ENSEMBLE_SIZE = 3;

/** Allocates the ports of an ensemble whose members are named `PREFIX1`, `PREFIX2` and so on. */
export async function designEnsemble(prefix: string): Promise<ZooKeeperMember[]> {
  const ports = await freePorts(3 * ENSEMBLE_SIZE);
  return Array.from({ length: ENSEMBLE_SIZE }, (_, index) => {
    const [port = 0, peerPort = 0, electionPort = 0] = ports.slice(3 * index);
    return { id: `${prefix}${index + 1}`, port, peerPort, electionPort };
  });
}

export function ensembleUrl(members: readonly { readonly port: number }[]): string {
  const servers = members.map(({ port }) => ({ host: '127.0.0.1', port }));
  return formatZooKeeperUrl({ servers, root: '', usesTls: false });
}

/** A member of the MetaStore as a configuration file lists it. The paths are relative to the sandbox. */
export function describeZooKeeperMember({ id, port }: ZooKeeperMember, index: number) {
  const dataDir = `metastore/${id}`;
  return { name: id, address: `127.0.0.1:${port}`, dataDir, configFile: `${dataDir}.cfg`, myid: index + 1 };
}

/**
 * Starts a member of an ensemble, with its existing data if it has any. Waits until it serves clients or, if
 * no majority is running, until it responds.
 */
export async function startZooKeeperMember(
  { sandbox, clock }: Pick<Startable, 'sandbox' | 'clock'>,
  members: readonly ZooKeeperMember[],
  id: string,
): Promise<void> {
  const index = members.findIndex((member) => member.id === id);
  const port = members[index]?.port;
  if (port === undefined) throw new Error(`${id} is not a ZooKeeper member of this sandbox`);
  const installed = await findZooKeeper();
  await startProcess({ sandbox, clock }, id, {
    args: await prepareZooKeeperServer(installed, members, index, memberDataDir(sandbox, id)),
    program: { path: installed.java, env: process.env },
    ready: async () => {
      const { state } = await readServerStatus({ host: '127.0.0.1', port }, { timeoutMs: 1_000 });
      if (state === 'serving' && (await canCommit(port))) return true;
      if (state === 'noQuorum' && !(await isMajorityRunning(sandbox, members))) return true;
      // Frequent polls would take CPU time from the JVMs that are starting.
      await clock.sleep(100);
      return false;
    },
  });
}

async function canCommit(port: number): Promise<boolean> {
  const session = new ZooKeeperSession({ url: ensembleUrl([{ port }]), timeoutMs: 5_000 });
  return await succeeds(session.sync()).finally(() => session.close());
}
