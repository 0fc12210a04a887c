import type { RegisterSet } from '../../../core/registerSet.ts';
import { SCHEMA } from '../../../core/restate/values.ts';
import { Bases } from '../../../repository/restate/bases/bases.ts';
import { listRegisters } from '../../../repository/restate/bases/format.ts';
import type { SetBackups } from '../../../repository/restate/registerSets.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { listDeployments } from '../format/services.ts';
import { listEndpoints } from './copySchema.ts';

export interface UsedAddresses {
  readonly addresses: ReadonlySet<string>;
  /** The keys of the backups that could not be read. */
  readonly unreadable: readonly string[];
}

const PARALLEL_READS = 8;

/**
 * Lists the deployments and Kafka brokers in every backup of these clusters. Production may have registered an
 * address after the moment that a copy restores, or may still run code at one that it has removed.
 */
export async function listUsedAddresses(
  backups: SetBackups,
  clusters: AsyncIterable<{ readonly fingerprint: bigint }>,
): Promise<UsedAddresses> {
  const addresses = new Set<string>();
  const unreadable: string[] = [];
  const add = (registers: RegisterSet): void => {
    const schema = registers.get(SCHEMA);
    const { deployments = [], kafkaClusters = [] } = listEndpoints({ registers }) ?? {};
    for (const { from } of [...deployments, ...kafkaClusters])
      for (const one of from?.split(',') ?? []) addresses.add(one);
    // Unlike `listEndpoints`, this lists each address without its query.
    for (const { address } of (schema && listDeployments(schema)) ?? []) addresses.add(address);
  };
  for await (const { fingerprint } of clusters) {
    const bases = new Bases(backups.repository, fingerprint);
    await TaskPool.each(await backups.list(fingerprint), PARALLEL_READS, async (ref) => {
      const item = await backups.read(ref);
      if ('document' in item) add(item.document.set);
      else unreadable.push(ref.key);
    });
    await TaskPool.each(await bases.list(), PARALLEL_READS, async (ref) => {
      const item = await bases.read(ref);
      if ('base' in item) add(listRegisters(item.base));
      else unreadable.push(ref.key);
    });
  }
  return { addresses, unreadable };
}
