import type { Config, RestateConfig } from '../config/config.ts';
import type { LogId } from '../core/ids.ts';
import { VirtualLog } from '../log/client/virtualLog.ts';
import type { ChainCache } from '../log/metaStore.ts';
import type { Prompter, Random, Reporter } from '../system/ports.ts';
import { type Cluster, clientPorts } from './native/cluster.ts';
import type { RestateContext } from './restate/context.ts';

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

/** A configured Restate cluster. No request has been sent yet. */
export interface RestateConnection extends RestateContext {
  readonly engine: 'restate';
  readonly config: RestateConfig;
  readonly prompter: Prompter;
  readonly random: Random;
  readonly reporter: Reporter;
}

/** A cluster of any engine, discriminated by `engine`. */
export type AnyConnection = Connection | RestateConnection;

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
