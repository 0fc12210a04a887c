import type { Span } from '../../../core/archive.ts';
import { chunked, smallest } from '../../../core/compare.ts';
import { ignorePortError, isPortError, PortError } from '../../../core/errors.ts';
import { logletNamed } from '../../../core/restate/logs/loglets.ts';
import type { StoredRecord } from '../../../core/restate/logs/records.ts';
import { liveNodes } from '../../../core/restate/rebuild/rebuildPlan.ts';
import type { ArchivedRecord } from '../../../core/restate/restore/history.ts';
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
 * Copies the archived records, and the surviving ones that follow them, into a new loglet of each shortened log.
 * The loglet is stored on every surviving log-server and sealed, and no chain names it yet. The records keep their
 * LSNs, because its segment begins at the first hole.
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
        for (const span of archived.surviving ?? []) yield* readSurviving(input, span);
      },
      store: (address, loglet, { firstOffset, records }) =>
        cluster.records.storeEncoded(address, loglet, {
          firstOffset,
          encoded: encodeStoredRecords(records),
        }),
    });
  }
}

/** Each record is on some surviving node, but no node need have all of them. */
async function* readSurviving(
  { plan, cluster, clock }: SavedSet,
  { logletId, from, to }: Span & { readonly logletId: string },
): AsyncIterable<Omit<ArchivedRecord, 'lsn'>[]> {
  const readFrom = async (next: bigint): Promise<StoredRecord[]> => {
    const range = {
      logletId: logletNamed(logletId),
      from: next,
      to: smallest(to, next + BigInt(BATCH)) - 1n,
    };
    for (const { address } of liveNodes(plan)) {
      const { records = [] } = (await ignorePortError(() => cluster.records.read(address, range))) ?? {};
      const consecutive = records.filter(({ offset }, index) => offset === next + BigInt(index));
      if (consecutive.length > 0) return consecutive;
    }
    throw new PortError('unavailable', {
      subject: `read loglet ${logletId}`,
      message: `no surviving node has returned offset ${next}`,
    });
  };
  for (let next = from; next < to; ) {
    const records = await retry(clock, RETRYING, () => readFrom(next));
    yield records.map(({ createdAtNs, keys, body }) => ({ createdAt: createdAtNs, keys, body }));
    next += BigInt(records.length);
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
