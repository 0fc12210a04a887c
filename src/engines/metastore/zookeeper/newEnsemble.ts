import { stat } from 'node:fs/promises';
import { PortError } from '../../../core/errors.ts';
import type { MetaStore } from '../../../log/metaStore.ts';
import {
  ZooKeeperMetaStore,
  type ZooKeeperMetaStoreOptions,
} from '../../../log/metastore/zookeeper/zooKeeperMetaStore.ts';
import { parseZooKeeperUrl } from '../../../log/zookeeper/address.ts';
import type { Clock } from '../../../system/ports.ts';
import { assertCarriedOver, assertSound, type RehearsedRestore } from '../privateRestore.ts';
import { chooseEpoch, createSeed, listStateFiles, type StateFile } from './dataDirectory.ts';
import type { PrivateServer } from './privateServer.ts';
import { readContents, revertUnconfirmed, withSession } from './survivors.ts';
import { listDiffering, readTree, type ZnodeTree } from './znodeTree.ts';

/** This znode holds the token of the recovery that created the ensemble. It serves as a cluster id. */
export const TOKEN_PATH = '/ensemble';

/** Runs a private server on `dataDir`. `options` connect the configured user to it. */
export type WithServer = <T>(
  dataDir: string,
  use: (options: ZooKeeperMetaStoreOptions, server: PrivateServer) => Promise<T>,
) => Promise<T>;

interface EnsembleRequest {
  /** A copy of the survivor's data, or a directory that does not exist yet. */
  readonly dataDir: string;
  readonly seed: string;
  readonly token: string;
  readonly clock: Clock;
}

/** Lets `use` write to a private server, checks that all other znodes are intact, and saves them as a seed. */
export async function createEnsemble<T>(
  withServer: WithServer,
  { dataDir, seed, token, clock }: EnsembleRequest,
  use: (registers: MetaStore) => Promise<T>,
): Promise<T> {
  const { original, value, zxid } = await withServer(dataDir, async (options, { superuser }) => ({
    original: await readTree({ ...options, auth: superuser }),
    ...(await writeRegisters(options, token, use)),
  }));
  // A server writes a complete snapshot each time that it starts.
  await withServer(dataDir, (options, server) => compare(options, server, original, zxid));
  const snapshot = await findSnapshot(dataDir, zxid);
  await createSeed(seed, snapshot, chooseEpoch(clock.now(), snapshot.zxid));
  return value;
}

/** Starts a server on a seed, which uses it up, and compares it with the state of a serving member at `zxid`. */
export async function verifySeed(
  withServer: WithServer,
  seed: string,
  member: ZooKeeperMetaStoreOptions,
  zxid: bigint,
): Promise<RehearsedRestore> {
  const { size } = await stat((await findSnapshot(seed, zxid)).path);
  const live = await readTree(member);
  return await withServer(seed, async (options, server) => {
    assertSound('the new ensemble', await readContents(options, server.zxid));
    return { keys: await compare(options, server, live, zxid), sizeBytes: size, warnings: [] };
  });
}

function writeRegisters<T>(
  options: ZooKeeperMetaStoreOptions,
  token: string,
  use: (registers: MetaStore) => Promise<T>,
): Promise<{ value: T; zxid: bigint }> {
  return withSession(options, async (session) => {
    await session.ensurePath(TOKEN_PATH);
    // A resumed run must not revert its own writes, which a standalone server commits when it logs them.
    if ((await session.get(TOKEN_PATH))?.data.toString() !== token) await revertUnconfirmed(options);
    await session.set(TOKEN_PATH, Buffer.from(token));
    const store = new ZooKeeperMetaStore(options);
    const value = await use(store).finally(() => store.close());
    await session.set(TOKEN_PATH, Buffer.from(token));
    return { value, zxid: (await session.stat(TOKEN_PATH))?.mzxid ?? 0n };
  });
}

/** Returns the number of znodes on the private server. */
async function compare(
  options: ZooKeeperMetaStoreOptions,
  { superuser }: PrivateServer,
  original: ZnodeTree,
  zxid: bigint,
): Promise<number> {
  const restored = await readTree({ ...options, auth: superuser });
  assertCarriedOver(
    'ZooKeeper',
    listDiffering(original, restored, zxid, parseZooKeeperUrl(options.url).root),
  );
  return restored.size;
}

async function findSnapshot(dataDir: string, leastZxid: bigint): Promise<StateFile> {
  const snapshot = (await listStateFiles(dataDir)).findLast(({ kind }) => kind === 'snapshot');
  if (snapshot !== undefined && snapshot.zxid >= leastZxid) return snapshot;
  throw new PortError('unavailable', {
    subject: 'ZooKeeper on a copy',
    message: `it wrote no snapshot of the rebuilt registers in ${dataDir}. The members were not changed`,
    isTransient: false,
  });
}
