import { attempt, PortError } from '../../../core/errors.ts';
import { formatReplication, type Replication } from '../../../core/restate/values.ts';
import type { RestateClient } from '../client/client.ts';

const METHOD = 'node_ctl_svc.NodeCtlSvc/ProvisionCluster';
const TIMEOUT_MS = 60_000;

/**
 * Provisions a cluster without partitions, as `restatectl provision --num-partitions 0` does. Does nothing if
 * it is provisioned.
 */
export async function provisionWithoutPartitions(
  client: RestateClient,
  address: string,
  replication: Replication,
): Promise<void> {
  const copies = { replication_property: formatReplication(replication) };
  const request = {
    num_partitions: 0,
    partition_replication: copies,
    log_provider: 'replicated',
    log_replication: copies,
  };
  // Partitions cannot be removed, so a dry run first checks that this version does not substitute its
  // default.
  const { cluster_configuration: planned } = await client.ask<{
    cluster_configuration: { num_partitions?: number } | null;
  }>(address, { method: METHOD, request: { ...request, dry_run: true } });
  if ((planned?.num_partitions ?? 0) !== 0)
    throw new PortError('notFound', {
      subject: `restate ProvisionCluster at ${address}`,
      message: 'this version cannot provision a cluster without partitions',
    });
  const call = { method: METHOD, request, changes: true, timeoutMs: TIMEOUT_MS };
  await attempt(() => client.ask(address, call), 'conflict');
}
