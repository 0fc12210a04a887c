import { smallest } from '../../../core/compare.ts';
import type { ReplicaStatus } from '../../../core/restate/evidence.ts';
import type { Selection } from '../../../core/restate/objects/selection.ts';
import { pollUntil } from '../../../system/retry.ts';
import type { RestateConnection } from '../connection.ts';
import { requireBackups } from '../connection.ts';
import { openSource, type Source } from '../moments/source.ts';
import type { ThrowAwayRestate } from '../nodes/throwAway.ts';
import { Loader } from './loader.ts';
import { allowReplayMs } from './replay.ts';

export interface NodeOpener {
  openThrowAwayRestate(clusterName: string): Promise<ThrowAwayRestate>;
}

/** A temporary node that holds a past moment of the cluster. It is deleted when the command ends. */
export interface PastNode extends Pick<ThrowAwayRestate, 'adminUrl' | 'cluster'> {
  readonly source: Source;
  /** The last record that each partition has applied, by log id. */
  readonly applied: ReadonlyMap<string, bigint>;
  /** Names each partition that has not reached the moment. */
  readonly problems: readonly string[];
}

/**
 * Returns a function that restores a cut into a temporary node. If that function throws `SnapshotDamage`, the
 * node is still empty, and the function can be called again with another cut.
 *
 * Two independent measures keep the node away from the application: it is not given the register with the
 * deployments and Kafka subscriptions, and no partition gets a leader. Only a leader runs invocations, fires
 * timers and takes snapshots.
 */
export function preparePastNode(
  opener: NodeOpener,
  connection: RestateConnection,
): (cut: Pick<Selection, 'source' | 'logs'>) => Promise<PastNode> {
  const { name, clock, reporter, random, processControl } = connection;
  let node: ThrowAwayRestate | undefined;
  return async (cut) => {
    const { logs } = cut;
    const opened = await openSource(requireBackups(connection).backups, cut.source);
    node ??= await opener.openThrowAwayRestate(name);
    const { address, adminUrl, cluster, destination } = node;
    const loader = new Loader(
      { name, cluster, processControl, clock, reporter, partitionSnapshots: destination },
      {
        ...opened,
        purpose: 'temporary node',
        logs,
        plannedAt: Math.floor(clock.now() / 1_000),
        runId: random.ulid(),
      },
    );
    const capabilities = await cluster.capabilities(address);
    const fingerprint = await loader.prepare([{ name: 'the temporary node', address, capabilities }]);
    await loader.fill(fingerprint, await loader.awaitMembers([address]));

    const replicas = await pollUntil(
      clock,
      { forMs: allowReplayMs(logs), everyMs: 250 },
      async () => (await cluster.replicas()) ?? [],
      (found) => findProblems(logs, found).length === 0 || found.some(({ broken }) => broken !== undefined),
    );
    const applied = new Map(
      logs.map(({ logId, end }) => {
        const replica = replicas.find(({ partitionId }) => partitionId === Number(logId));
        return [logId, smallest(replica?.appliedLsn ?? 0n, end - 1n)];
      }),
    );
    return { adminUrl, cluster, source: opened.source, applied, problems: findProblems(logs, replicas) };
  };
}

/** The record at `end` is the one that removes production's leader, and queries fail until it is applied. */
function findProblems(logs: Selection['logs'], replicas: readonly ReplicaStatus[]): string[] {
  return logs.flatMap(({ logId, end }) => {
    const { appliedLsn, broken = 'it made no further progress' } =
      replicas.find(({ partitionId }) => partitionId === Number(logId)) ?? {};
    return appliedLsn !== undefined && appliedLsn >= end
      ? []
      : [`Partition ${logId} applied its log up to ${appliedLsn ?? 0n} instead of ${end}: ${broken}.`];
  });
}
