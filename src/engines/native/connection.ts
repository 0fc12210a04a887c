import type { Config } from '../../config/config.ts';
import type { LogId } from '../../core/ids.ts';
import { VirtualLog } from '../../log/client/virtualLog.ts';
import type { ChainCache } from '../../log/metaStore.ts';
import type { Prompter } from '../../system/ports.ts';
import { noRepository } from '../common/openRepository.ts';
import type { BackedUpCluster } from './cluster.ts';
import { type Cluster, clientPorts } from './cluster.ts';

/** A configured cluster, with a driver for each component. No request has been sent yet. */
export interface Connection {
  readonly engine: 'native';
  readonly config: Config;
  readonly cluster: Cluster;
  readonly prompter: Prompter;
  /**
   * The chains that this machine's clients last read. They let appends continue while the MetaStore is down.
   */
  readonly chainCache: ChainCache;
}

/** Creates a client for one log, with the configured settings. */
export function openLog(
  { cluster, config, chainCache }: Connection,
  logId: LogId,
  options: { readonly cached?: boolean; readonly mayReconfigure?: boolean } = {},
): VirtualLog {
  const { appendMs, suspectMs } = config.timeouts;
  return new VirtualLog({
    ...clientPorts(cluster),
    logId,
    clusterId: cluster.clusterId,
    patience: { appendTimeoutMs: appendMs, suspectMs },
    append: { mayReconfigure: options.mayReconfigure ?? true },
    ...(options.cached === false ? {} : { chainCache }),
  });
}

/** Throws `E_CONFIG` if no repository is configured. */
export function requireRepository({ cluster, config }: Connection): BackedUpCluster {
  const { snapshots, archive } = cluster;
  if (snapshots === undefined || archive === undefined) throw noRepository(config.file);
  return { ...cluster, snapshots, archive };
}
