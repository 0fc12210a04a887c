import { chunked } from '../../../core/compare.ts';
import { isPortError, PortError } from '../../../core/errors.ts';
import { logletNamed } from '../../../core/restate/logs/loglets.ts';
import { CHAINS, type Chains, type Loglet, PARTITIONS, toServerId } from '../../../core/restate/values.ts';
import type { HistoryReader } from '../../../repository/restate/records/historyReader.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { retry } from '../../../system/retry.ts';
import { listFillersAndProbes } from '../format/commands.ts';
import { encodeStoredRecords } from '../format/storedRecords.ts';
import { loadSaved, type SavedSet } from './fill.ts';
import { RETRYING } from './patch.ts';

/** The records of a loglet that a recovery writes before any chain names it. */
interface NewLoglet<T> {
  readonly logId: string;
  readonly logletId: string;
  readonly batches: () => Iterable<readonly T[]> | AsyncIterable<readonly T[]>;
  readonly store: (
    address: string,
    loglet: Loglet,
    batch: { firstOffset: bigint; records: readonly T[] },
  ) => Promise<unknown>;
}

/**
 * Stores the records on every surviving log-server of the loglet, and seals it. Doing so again is harmless.
 */
async function storeAndSeal<T>(
  { plan, cluster, clock }: SavedSet,
  chains: Chains | undefined,
  { logId, logletId, batches, store }: NewLoglet<T>,
): Promise<void> {
  const loglet = chains?.logs
    .get(Number(logId))
    ?.find((one) => one.kind === 'replicated' && one.logletId === logletNamed(logletId));
  if (loglet?.kind !== 'replicated') throw new Error(`the run's ${CHAINS} has no ${logletId}`);
  const write = (act: () => Promise<unknown>) =>
    retry(clock, RETRYING, act, (error) => isPortError(error) && error.isTransient);
  const holders = plan.nodes.filter(({ id }) => loglet.nodeset.some((member) => toServerId(member) === id));
  for (const { address } of holders) {
    let firstOffset = 1n;
    try {
      for await (const records of batches()) {
        await write(() => store(address, loglet, { firstOffset, records }));
        firstOffset += BigInt(records.length);
      }
    } catch (error) {
      // A conflict means that an interrupted run has already sealed the loglet. A run seals only after
      // storing everything.
      if (isPortError(error, 'conflict')) continue;
      throw error;
    }
    await write(() => cluster.records.seal(address, loglet, firstOffset));
  }
}

const BATCH = 2_000;

/**
 * Copies archived records into a new loglet of each shortened log, on every surviving log-server, and seals
 * it. No chain names the loglet yet. The records keep their LSNs, because the segment begins where the
 * surviving records end.
 */
export async function storeArchived(input: SavedSet): Promise<void> {
  const { plan, backups, cluster } = input;
  const { chains, nodes } = await loadSaved(input);
  if (backups === undefined || nodes === undefined)
    throw new PortError('notFound', {
      subject: 'read the record archive',
      message: 'no repository is configured',
    });
  const archive = new RecordArchive(backups.repository, nodes.fingerprint);
  let reader: HistoryReader | undefined;
  for (const { logId, archived } of plan.logs) {
    if (archived === undefined) continue;
    if (reader?.history.number !== archived.history) reader = await archive.open(archived.history);
    const history = reader;
    await storeAndSeal(input, chains, {
      logId,
      logletId: archived.logletId,
      batches: async function* () {
        for await (const all of history.read(Number(logId), archived)) yield* chunked(all, BATCH);
      },
      store: (address, loglet, { firstOffset, records }) =>
        cluster.records.storeEncoded(address, loglet, {
          firstOffset,
          encoded: encodeStoredRecords(records),
        }),
    });
  }
}

/**
 * Stores the fillers and probes on every surviving log-server, and seals their loglets. Storing them again is
 * harmless.
 */
export async function storeFillers(input: SavedSet): Promise<void> {
  const { plan, cluster } = input;
  const { chains, table } = await loadSaved(input);
  const partitions = table?.partitions ?? [];
  const round = BigInt(plan.stated.plannedAt ?? 0) * 1_000n;
  for (const { logId, fillers } of plan.logs) {
    if (fillers === undefined) continue;
    const sender = partitions.find((partition) => partition.logId === Number(logId));
    if (sender === undefined) throw new Error(`the run's ${PARTITIONS} has no log ${logId}`);
    await storeAndSeal(input, chains, {
      logId,
      logletId: fillers.logletId,
      batches: () => listFillersAndProbes(round, sender, partitions, fillers.count),
      store: (address, loglet, batch) =>
        cluster.records.store(address, loglet, { ...batch, createdAt: Number(round) }),
    });
  }
}
