import type { CredentialFiles } from '../../../config/config.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { attempt, isPortError } from '../../../core/errors.ts';
import type { RecordedStore } from '../../../repository/checks/storeRecord.ts';
import type { StoreSettings } from './read.ts';

/**
 * Lists the addresses of a former store at which another cluster than `identity` may still hold the registers. The addresses
 * come from the repository, which others may be able to write, so no password is sent to them.
 */
export async function listStillRunning(
  { kind, addresses, prefix = '' }: RecordedStore,
  { metaStore, timeouts }: StoreSettings,
  identity: string | undefined,
): Promise<string[]> {
  const { caFile, certFile, keyFile }: CredentialFiles = metaStore.kind === kind ? metaStore : {};
  const options = {
    tls: omitUndefined({ caFile, certFile, keyFile }),
    prefix,
    timeoutMs: timeouts.requestMs,
  };
  const { askAnonymously } = await (kind === 'etcd' ? import('./etcd.ts') : import('./zookeeper.ts'));
  const replies = await Promise.all(
    addresses.map((address) => attempt(() => askAnonymously(address, options))),
  );
  return addresses.filter((_, index) => {
    const reply = replies[index];
    // A server that refuses the request is running, and nothing shows that it has given up the registers.
    if (isPortError(reply)) return reply.failure === 'denied';
    return reply?.hasRegisters && reply.identity !== identity;
  });
}
