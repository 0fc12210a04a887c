import { ascending, largest, smallest } from '../../../core/compare.ts';
import type { RecordEvidence } from '../../../core/restate/logs/records.ts';
import { rebuildSet } from '../../../core/restate/rebuild/rebuildSet.ts';
import type { SetEvidence } from '../../../core/restate/rebuild/setEvidence.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { RestateCluster } from '../cluster.ts';
import { decodeEvidence } from '../format/envelope.ts';
import { MergingReader, type OffsetRange } from './mergingReader.ts';

/**
 * The number of records that are read at each end of a loglet, round after round. The first round decides most
 * ends of a busy log.
 */
const WINDOWS = [64n, 256n, 2_048n, 16_384n];
/** Only the scheduler's decisions are worth a longer search, and a log without any is not searched further. */
const LONGEST_BATCH = 2_048n;
/** So many of the records that too few nodes have are searched for a sign that they were acknowledged. */
const LAST_RECORDS = 256n;
/** Only the evidence in the records is kept, so this bounds the memory that their bodies take. */
const RECORDS_AT_A_TIME = 256n;
const LOGLETS_AT_A_TIME = 16;

export interface ReadEnds {
  /** The given evidence, with the records that were read. */
  readonly evidence: SetEvidence;
  /** Why some log-servers could not be read. */
  readonly failures: readonly string[];
}

/**
 * Reads the records around the ends that no register states, until they are decided or the search reaches its
 * limit. Changes nothing.
 */
export async function observeEnds(cluster: RestateCluster, given: SetEvidence): Promise<ReadEnds> {
  const joined = listReadable(given);
  if (joined.length === 0 || listWanted(given, 0n).length === 0) return { evidence: given, failures: [] };
  // A log-server reports the sequencer of a loglet only after it has been asked for that loglet.
  const sequencers = (await cluster.sequencers()) ?? given.sequencers ?? [];
  const reader = new MergingReader(cluster.records);
  const records = new Map<bigint, readonly RecordEvidence[]>();
  const evidence = { ...given, sequencers, records };
  for (const window of WINDOWS) {
    const wanted = listWanted(evidence, window);
    if (wanted.length === 0) break;
    await TaskPool.each(wanted, LOGLETS_AT_A_TIME, async (logletId) => {
      const known = new Map(records.get(logletId)?.map((record) => [record.offset, record]));
      for (const range of listEnds(evidence, logletId, window))
        for (const record of await readEvidence(reader, joined, range, known))
          known.set(record.offset, record);
      records.set(
        logletId,
        [...known.values()].sort((a, b) => ascending(a.offset, b.offset)),
      );
    });
  }
  return { evidence, failures: [...reader.failures.values()] };
}

/** The addresses of the log-servers that return records, which they do only after their node has joined. */
export function listReadable({ observed, stored }: SetEvidence): string[] {
  return observed.flatMap(({ address, ident }) =>
    ident?.node !== undefined && stored.has(address) ? address : [],
  );
}

function listWanted(evidence: SetEvidence, window: bigint): bigint[] {
  return rebuildSet(evidence).logs.flatMap(({ undecided, toCopy }) => {
    const isHopeless = undecided?.cause === 'no decisions' && window > LONGEST_BATCH;
    const last = toCopy === undefined || window > LAST_RECORDS ? [] : [toCopy.logletId];
    return [...new Set([...(undecided === undefined || isHopeless ? [] : undecided.toSearch), ...last])];
  });
}

/** The first and the last records of a loglet that have not been trimmed. */
function listEnds({ stored }: SetEvidence, logletId: bigint, window: bigint): OffsetRange[] {
  const copies = [...stored.values()].flat().filter((copy) => copy.logletId === logletId);
  const first = copies.map(({ trimPoint }) => trimPoint + 1n).reduce(largest, 1n);
  const last = copies.map(({ localTail }) => localTail - 1n).reduce(largest, 0n);
  return [
    { logletId, from: first, to: smallest(last, first + window - 1n) },
    { logletId, from: largest(first, last - smallest(window, LONGEST_BATCH) + 1n), to: last },
  ];
}

/** Skips the records at both ends of the range that are already `known`, and leaves out any that cannot be decoded. */
export async function readEvidence(
  reader: MergingReader,
  addresses: readonly string[],
  range: OffsetRange,
  known: ReadonlyMap<bigint, RecordEvidence> = new Map(),
): Promise<RecordEvidence[]> {
  let { from, to } = range;
  while (known.has(from)) from += 1n;
  while (known.has(to)) to -= 1n;
  const found: RecordEvidence[] = [];
  for (; from <= to; from += RECORDS_AT_A_TIME) {
    const part = { logletId: range.logletId, from, to: smallest(to, from + RECORDS_AT_A_TIME - 1n) };
    found.push(...(await reader.read(addresses, part)).flatMap((record) => decodeEvidence(record) ?? []));
  }
  return found;
}
