import type { ZooKeeperMetaStoreConfig } from '../../../config/schema/metaStore.ts';
import { omitUndefined } from '../../../core/compare.ts';
import {
  ZooKeeperMetaStore,
  type ZooKeeperMetaStoreOptions,
} from '../../../log/metastore/zookeeper/zooKeeperMetaStore.ts';
import { credentialsIn, readCredential } from '../../credentials.ts';

type Context = Pick<ZooKeeperMetaStoreOptions, 'clusterId' | 'timeoutMs'>;

export function openZooKeeperMetaStore(
  config: ZooKeeperMetaStoreConfig,
  context: Context,
): ZooKeeperMetaStore {
  return new ZooKeeperMetaStore(readZooKeeperOptions(config, context));
}

/** Reads the configured credentials. Without a configured user, the driver looks for one in the environment. */
export function readZooKeeperOptions(
  config: ZooKeeperMetaStoreConfig,
  context: Context,
): ZooKeeperMetaStoreOptions {
  const { url, username, passwordFile, maxBufferBytes } = config;
  const { ca, cert, key } = credentialsIn(config);
  const auth =
    username === undefined || passwordFile === undefined
      ? undefined
      : { username, password: readCredential(passwordFile, 'password file') };
  return { ...context, url, auth, tls: omitUndefined({ ca, cert, key }), maxBufferBytes };
}
