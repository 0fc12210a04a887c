import type { Servers } from '../../../../cli/app.ts';
import { smallest } from '../../../../core/compare.ts';
import type { ReplicaStatus } from '../../../../core/restate/evidence.ts';
import { SCHEMA } from '../../../../core/restate/values.ts';
import { requireBackups } from '../../../../engines/backups.ts';
import type { RestateConnection } from '../../../../engines/connection.ts';
import {
  awaitMembers,
  provisionEmpty,
  writeChains,
  writePartitions,
} from '../../../../engines/restate/load/registers.ts';
import { publishSnapshots, stageSnapshots } from '../../../../engines/restate/load/snapshots.ts';
import type { Source } from '../../../../engines/restate/moments/source.ts';
import type { ThrowAwayRestate } from '../../../../engines/restate/nodes/throwAway.ts';
import { pollUntil } from '../../../../system/retry.ts';
import { patienceFor } from '../repository/apply.ts';
import { layOut, openSource, storeRecords } from '../repository/load.ts';
import type { Selection } from '../repository/plan.ts';

export type NodeOpener = Pick<Servers, 'openThrowAwayRestate'>;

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
  const { clock, reporter, random, processControl } = connection;
  const { name } = connection.config.cluster;
  let node: ThrowAwayRestate | undefined;
  return async (cut) => {
    const { source, old: saved } = await openSource(requireBackups(connection).backups, cut.source);
    node ??= await opener.openThrowAwayRestate(name);
    const { address, adminUrl, cluster, destination } = node;
    const staging = { source, destination, runId: random.ulid() };
    await stageSnapshots(staging, connection);

    const old = { ...saved, registers: new Map([...saved.registers].filter(([key]) => key !== SCHEMA)) };
    const plannedAt = Math.floor(clock.now() / 1_000);
    const logs = cut.logs.map(({ fillers: _, ...log }) => log);
    const loading = {
      name,
      cluster,
      processControl,
      clock,
      reporter,
      source,
      old,
      plan: { logs, plannedAt },
    };
    const fingerprint = await provisionEmpty(loading, { address, old, plannedAt });
    await publishSnapshots(staging, { name, fingerprint });
    const members = await awaitMembers(loading, [address]);
    await storeRecords(loading, members, { isLeaderless: true });
    await writeChains(loading, layOut(loading, members), 'test restore');
    await writePartitions(loading, layOut(loading, members));

    const replicas = await pollUntil(
      clock,
      { forMs: patienceFor({ logs }), everyMs: 250 },
      async () => (await cluster.replicas()) ?? [],
      (found) => findProblems(logs, found).length === 0 || found.some(({ broken }) => broken !== undefined),
    );
    const applied = new Map(
      logs.map(({ logId, end }) => {
        const replica = replicas.find(({ partitionId }) => partitionId === Number(logId));
        return [logId, smallest(replica?.appliedLsn ?? 0n, end - 1n)];
      }),
    );
    return { adminUrl, cluster, source, applied, problems: findProblems(logs, replicas) };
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
