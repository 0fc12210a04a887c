import { largest } from '../../../core/compare.ts';
import { DrError } from '../../../core/errors.ts';
import type { RegisterSet, RegisterValue } from '../../../core/registerSet.ts';
import type { StoredRecord } from '../../../core/restate/logs/records.ts';
import { countRepeated, shortenSegments } from '../../../core/restate/rebuild/calculatedEnds.ts';
import { liveNodes } from '../../../core/restate/rebuild/rebuildPlan.ts';
import {
  CHAINS,
  type Chains,
  isReplicated,
  type Loglet,
  PARTITIONS,
  toServerId,
} from '../../../core/restate/values.ts';
import { listed } from '../../../core/text.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { retry } from '../../../system/retry.ts';
import { decodeChains, decodePartitionTable, requireDecoded } from '../format/decode.ts';
import { encodeChains, encodePartitionTable, patchChains } from '../format/encode.ts';
import { awaitNodesJoined } from '../nodes/nodeControl.ts';
import type { SavedSet } from './fill.ts';
import { RETRYING } from './patch.ts';

/**
 * Log-servers return records only after their node has joined, and it joins only if the store has chains and a
 * partition table. Placeholders without logs and partitions let the nodes join while nothing reads the logs.
 */

/** Every chains register with a log is newer, so a plan that is made meanwhile prefers it. */
export const PLACEHOLDER_VERSION = 1;
/** Restate's default limit on the records that a sequencer has in flight, rounded up. */
const MOST_IN_FLIGHT = 1_024n;
const LOGLETS_AT_A_TIME = 8;

export function withPlaceholders(values: RegisterSet): RegisterSet {
  const version = PLACEHOLDER_VERSION;
  const table = requireDecoded(PARTITIONS, decodePartitionTable(requireValue(values, PARTITIONS).bytes));
  return new Map([
    ...values,
    [CHAINS, { version, bytes: encodeChains({ ...readChains(values), version, logs: new Map() }) }],
    [PARTITIONS, { version, bytes: encodePartitionTable({ ...table, version, partitions: [] }) }],
  ]);
}

/** Returns the saved chains, without the records at the end of these loglets that the next loglet repeats. */
export async function correctEnds(
  input: SavedSet,
  logletIds: readonly bigint[],
): Promise<{ readonly chains: Chains; readonly register: RegisterValue }> {
  const missing = await awaitNodesJoined(input, liveNodes(input.plan), () => true);
  if (missing.length > 0)
    throw new DrError('E_UNREACHABLE', {
      message: `The ends of the segments cannot be checked, because ${listed(missing)} did not join.`,
      effect: 'No partition has started yet.',
      hint: 'Check the output of the nodes, and then resume the run.',
    });
  const values = await input.keep.load(input.keptAs);
  const saved = readChains(values);
  const pairs = [...saved.logs.values()].flatMap((segments) =>
    segments.flatMap((loglet, index) => {
      const next = segments[index + 1];
      return isReplicated(loglet) && logletIds.includes(loglet.logletId) && next && isReplicated(next)
        ? [{ loglet, next }]
        : [];
    }),
  );
  const surplus = new Map(
    await TaskPool.each(
      pairs,
      LOGLETS_AT_A_TIME,
      async ({ loglet, next }) => [loglet.logletId, await findRepeated(input, loglet, next)] as const,
    ),
  );
  const logs = new Map(
    [...saved.logs].map(([logId, segments]) => [logId, shortenSegments(segments, surplus)]),
  );
  const { version, bytes } = requireValue(values, CHAINS);
  return { chains: { ...saved, logs }, register: { version, bytes: patchChains(bytes, version, logs) } };
}

async function findRepeated(input: SavedSet, loglet: Loglet, next: Loglet): Promise<bigint> {
  const last = next.base - loglet.base;
  const readEnds = (count: bigint) =>
    Promise.all([
      readCopies(input, loglet, largest(1n, last - count + 1n), last),
      readCopies(input, next, 1n, count),
    ]);
  // A repeated record keeps its creation time, so usually two records show that there is none.
  const [[final], [first]] = await readEnds(1n);
  if (final === undefined || (first !== undefined && first.createdAtNs > final.createdAtNs)) return 0n;
  const [records, following] = await readEnds(MOST_IN_FLIGHT);
  return countRepeated({ last, records }, following);
}

/** Reads the offsets [from, to] from every reachable member, because none needs to hold them all. */
async function readCopies(
  { cluster, clock, plan }: SavedSet,
  { logletId, nodeset }: Loglet,
  from: bigint,
  to: bigint,
): Promise<StoredRecord[]> {
  const found = new Map<bigint, StoredRecord>();
  const members = liveNodes(plan).filter(({ id }) => nodeset.some((member) => toServerId(member) === id));
  await Promise.all(
    members.map(async ({ address }) => {
      for (let next = from, advances = true; advances && next <= to; ) {
        const range = { logletId, from: next, to };
        const batch = await retry(clock, RETRYING, () => cluster.records.read(address, range));
        for (const record of batch.records) found.set(record.offset, record);
        advances = batch.next > next;
        next = batch.next;
      }
    }),
  );
  return [...found.values()];
}

function readChains(values: RegisterSet): Chains {
  return requireDecoded(CHAINS, decodeChains(requireValue(values, CHAINS).bytes));
}

function requireValue(values: RegisterSet, key: string): RegisterValue {
  const value = values.get(key);
  if (value === undefined) throw new Error(`the run has no ${key}`);
  return value;
}
