import { largest, smallest } from '../../../core/compare.ts';
import { attempt, isPortError } from '../../../core/errors.ts';
import type { RegisterValue } from '../../../core/registerSet.ts';
import type { LoggedDeployments } from '../../../core/restate/rebuild/foreignDeployments.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import { type PartitionTable, SCHEMA, type Segment } from '../../../core/restate/values.ts';
import type { RestateCluster } from '../cluster.ts';
import { decodeFacts } from '../format/envelope.ts';
import { listDeployments } from '../format/services.ts';

/** Reads the versions of the deployments and the rules that the leaders have written into their logs. */

type LogReader = Pick<RestateCluster, 'copies' | 'records'>;

interface LoggedRegister {
  readonly key: string;
  readonly value: RegisterValue;
  readonly loggedAt: number;
}

interface PartitionLog {
  readonly partition: PartitionTable['partitions'][number];
  readonly segments: readonly Segment[];
}

/** A reply has an item for each record that was filtered out, and its size limit does not count those. */
const OFFSETS_PER_READ = 50_000n;
/** A longer search would delay a rebuild by more than a few seconds. */
const RECENT_RECORDS = 1_000_000n;

/**
 * Yields the registers that one log-server holds of a log, beginning with the last loglet. It reads at most `limit`
 * records, and returns whether the log has no others.
 */
export async function* readLoggedRegisters(
  cluster: LogReader,
  address: string,
  { partition, segments }: PartitionLog,
  limit?: bigint,
): AsyncGenerator<LoggedRegister, boolean> {
  const loglets = segments.flatMap((segment) => (segment.kind === 'replicated' ? segment.logletId : []));
  let isWhole = segments[0]?.base === 1n;
  let remaining = limit;
  for (const { logletId, trimPoint, localTail } of await cluster.copies(address, loglets.toReversed())) {
    const first = largest(trimPoint + 1n, localTail - (remaining ?? localTail));
    isWhole &&= first === 1n;
    if (remaining !== undefined) remaining -= largest(localTail - first, 0n);
    for (let from = first; from < localTail; ) {
      const to = smallest(from + OFFSETS_PER_READ, localTail) - 1n;
      // The record is addressed to all keys of its partition, and hardly any other record to the last key.
      const request = { logletId, from, to, partitionKey: partition.to };
      const { records, next, isFull } = await cluster.records.read(address, request);
      for (const { body, createdAt } of records) {
        const register = decodeFacts(body)?.register;
        if (register !== undefined) yield { ...register, loggedAt: createdAt };
      }
      from = isFull ? largest(next, from + 1n) : to + 1n;
    }
  }
  return isWhole;
}

/** Every leader logs the same versions, so one log is enough. */
export async function readLoggedDeployments(
  cluster: LogReader,
  logServers: readonly string[],
  { table, chains }: Pick<FoundSet, 'table' | 'chains'>,
): Promise<LoggedDeployments> {
  const [partition] = table?.partitions ?? [];
  if (partition === undefined) return { versions: [], isWhole: false };
  const log = { partition, segments: chains?.logs.get(partition.logId) ?? [] };
  const found = new Map<number, RegisterValue>();
  const read = async (address: string): Promise<boolean> => {
    const registers = readLoggedRegisters(cluster, address, log, RECENT_RECORDS);
    for (;;) {
      const step = await registers.next();
      if (step.done) return step.value;
      if (step.value.key === SCHEMA) found.set(step.value.value.version, step.value.value);
    }
  };
  const results = await Promise.all(logServers.map((address) => attempt(() => read(address))));
  const versions = [...found.values()]
    .sort((a, b) => a.version - b.version)
    .map((value) => ({ version: value.version, deployments: listDeployments(value) ?? [] }));
  return { versions, isWhole: results.every((result) => !isPortError(result) && result) };
}
