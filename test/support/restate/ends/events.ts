import { ignorePortError } from '../../../../src/core/errors.ts';
import type { ReplicaStatus } from '../../../../src/core/restate/evidence.ts';
import { PARTITIONS } from '../../../../src/core/restate/values.ts';
import { decodedOrUndefined, decodePartitionTable } from '../../../../src/engines/restate/format/decode.ts';
import type { Random } from '../../../../src/system/ports.ts';
import { realClock } from '../../realClock.ts';
import { eventually, isDone, type RestateSandbox } from '../../restate.ts';

/** A cluster under load, on which the events of a history happen. */
export interface Stage {
  readonly sandbox: RestateSandbox;
  readonly random: Random;
  /** The last trimmed LSN of each log. */
  readonly trimmed: Map<number, bigint>;
  startLoad(): void;
  /** Waits until the load has had further payments acknowledged. */
  progress(): Promise<void>;
}

/** The other nodes declare a node dead within this time, and seal its logs. */
const STALL_MS = 5_000;
const IDLE_MS = 2_000;

/** Each event begins and ends with all nodes and the load running. */
export const EVENTS = {
  async seals({ sandbox, progress }: Stage) {
    for (let round = 0; round < 4; round += 1) {
      await sandbox.reconfigureAll();
      await progress();
    }
  },

  /** These leave loglets with few records or none. */
  async 'quick seals'({ sandbox, random }: Stage) {
    for (const logId of sandbox.logIds)
      for (let left = 3 + random.below(4); left > 0; left -= 1) await sandbox.reconfigure(logId);
  },

  /** The seal keeps the records in flight, and their writer appends them again. */
  async 'sequencer crash'(stage: Stage) {
    const { sandbox, random } = stage;
    const [ids, leaders] = await Promise.all([sandbox.idsByName(), sandbox.leaders()]);
    const writer = leaders.get(random.below(sandbox.logIds.length));
    const [victim, sequencer] = pick(
      random,
      [...ids].filter(([, id]) => id !== writer),
    );
    const segment = { replication: { node: 2 }, nodeset: [...ids.values()], sequencer };
    for (const logId of sandbox.logIds)
      await eventually(`a sequencer of log ${logId} on ${victim}`, () =>
        isDone(sandbox.cluster.sealAndExtend({ logId, ...segment })),
      );
    // Restate soon moves the sequencers back to the leaders, so the crash cannot wait for more payments.
    await realClock.sleep(100 + random.below(400));
    await crash(stage, victim);
  },

  async 'leader crash'(stage: Stage) {
    await crash(stage, await pickLeader(stage));
  },

  async stall(stage: Stage) {
    const victim = await pickLeader(stage);
    await stage.sandbox.cli.must(0, 'sandbox', 'pause', victim);
    await realClock.sleep(STALL_MS);
    await stage.sandbox.cli.must(0, 'sandbox', 'resume', victim);
  },

  async restart({ sandbox, random }: Stage) {
    const name = pick(random, sandbox.names);
    await sandbox.stop(name);
    await sandbox.cli.must(0, 'sandbox', 'start', name);
  },

  async 'power failure'({ sandbox, progress }: Stage) {
    await sandbox.cli.must(0, 'sandbox', 'kill', ...sandbox.names);
    await sandbox.startSupervised(async () => {
      await awaitReplicas(sandbox);
      await progress();
    });
  },

  /** Trims the records that every replica has applied and flushed, or about half of them. */
  async trim({ sandbox, random, trimmed }: Stage) {
    const replicas = await awaitReplicas(sandbox);
    await Promise.all(sandbox.names.map((name) => sandbox.cluster.flushPartitions(sandbox.address(name))));
    for (const logId of sandbox.logIds) {
      const applied = replicas.flatMap((one) => (one.partitionId === logId ? [one.appliedLsn] : []));
      const upTo = applied.reduce((a, b) => (a < b ? a : b)) / pick(random, [1n, 2n]);
      await eventually(`a trim of log ${logId}`, () => isDone(sandbox.cluster.trim(logId, upTo)));
      trimmed.set(logId, upTo);
    }
  },

  /** No call is scheduled in the loglets between these two seals. */
  async idle({ sandbox, startLoad }: Stage) {
    await sandbox.stopLoad();
    await sandbox.reconfigureAll();
    await realClock.sleep(IDLE_MS);
    await sandbox.reconfigureAll();
    startLoad();
  },
};

export type EventName = keyof typeof EVENTS;

/** The node stays down until payments succeed without it, so that it misses records. */
async function crash({ sandbox, progress }: Stage, name: string): Promise<void> {
  await sandbox.cli.must(0, 'sandbox', 'kill', name);
  await progress();
  await sandbox.cli.must(0, 'sandbox', 'start', name);
}

async function pickLeader({ sandbox, random }: Stage): Promise<string> {
  const [ids, leaders] = await Promise.all([sandbox.idsByName(), sandbox.leaders()]);
  const leading = [...ids].filter(([, id]) => [...leaders.values()].includes(id));
  return pick(random, leading)[0];
}

/**
 * Waits until every partition has a leader and all of its replicas work, and returns the replicas. The number of
 * replicas is that of the partition table.
 */
export async function awaitReplicas(sandbox: RestateSandbox) {
  const wanted = sandbox.logIds.length;
  let active: ReplicaStatus[] = [];
  await eventually('working replicas', async () => {
    const [replicas = [], table] = await Promise.all([
      ignorePortError(() => sandbox.cluster.replicas()),
      ignorePortError(() => sandbox.cluster.registers.get(PARTITIONS)),
    ]);
    const copies = decodedOrUndefined(table, decodePartitionTable)?.replication?.node ?? sandbox.names.length;
    active = replicas.filter(({ replay }) => replay === 'active');
    return active.length >= wanted * copies && active.filter(({ leads }) => leads).length === wanted;
  });
  return active;
}

function pick<T>(random: Random, items: readonly T[]): T {
  return items[random.below(items.length)];
}
