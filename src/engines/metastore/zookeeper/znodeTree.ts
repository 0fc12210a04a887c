import { crc32c } from '@node-rs/crc32';
import { attempt, isPortError } from '../../../core/errors.ts';
import type { ZooKeeperMetaStoreOptions } from '../../../log/metastore/zookeeper/zooKeeperMetaStore.ts';
import { parseZooKeeperUrl } from '../../../log/zookeeper/address.ts';
import type { ZooKeeperSession } from '../../../log/zookeeper/session.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { withSession } from './survivors.ts';

const READS_AT_ONCE = 64;

/** The last write and the checksum of each znode, by its absolute path. */
export type ZnodeTree = ReadonlyMap<string, { readonly mzxid: bigint; readonly checksum: number }>;

/** Reads every znode that the user may read, except for ZooKeeper's own. */
export function readTree(options: ZooKeeperMetaStoreOptions): Promise<ZnodeTree> {
  return withSession(options, walk, '');
}

async function walk(session: ZooKeeperSession): Promise<ZnodeTree> {
  const tree = new Map<string, { mzxid: bigint; checksum: number }>();
  for (let level = ['/']; level.length > 0; ) {
    const children = await TaskPool.each(level, READS_AT_ONCE, async (path) => {
      const found = await attempt(() => Promise.all([session.get(path), session.children(path)]), 'denied');
      if (isPortError(found)) return [];
      const [znode, names = []] = found;
      if (znode !== undefined) tree.set(path, { mzxid: znode.stat.mzxid, checksum: crc32c(znode.data) });
      return names.map((name) => (path === '/' ? `/${name}` : `${path}/${name}`));
    });
    level = children.flat().filter((path) => path !== '/zookeeper');
  }
  return tree;
}

/**
 * Lists the znodes of `original` that `restored` lacks or has changed. It skips those that were written after
 * `zxid`, and those below `root`, which the recovery itself writes.
 */
export function listDiffering(
  original: ZnodeTree,
  restored: ZnodeTree,
  zxid: bigint,
  root: string,
): string[] {
  return [...original].flatMap(([path, { mzxid, checksum }]) => {
    if (mzxid > zxid || path.startsWith(`${root}/`)) return [];
    const found = restored.get(path);
    return found?.mzxid === mzxid && found.checksum === checksum ? [] : [path];
  });
}

/** Reads the checksum of each znode of other applications. */
export async function readChecksums(options: ZooKeeperMetaStoreOptions): Promise<Map<string, number>> {
  const { root } = parseZooKeeperUrl(options.url);
  const others = [...(await readTree(options))].filter(([path]) => !`${path}/`.startsWith(`${root}/`));
  return new Map(others.map(([path, { checksum }]) => [path, checksum]));
}
