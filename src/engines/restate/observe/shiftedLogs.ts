import { smallest } from '../../../core/compare.ts';
import {
  listStatedLsns,
  type Shift,
  type ShiftedLog,
  showsAppliedFrom,
} from '../../../core/restate/logs/statedLsns.ts';
import type { RebuiltSet } from '../../../core/restate/rebuild/rebuildSet.ts';
import type { RebuiltSegment } from '../../../core/restate/rebuild/rebuiltLog.ts';
import { nodeIdAt, type SetEvidence } from '../../../core/restate/rebuild/setEvidence.ts';
import { isWriteQuorum } from '../../../core/restate/rebuild/witnesses.ts';
import { type ClusterNode, isReplicated, type Loglet } from '../../../core/restate/values.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { RestateCluster } from '../cluster.ts';
import { MergingReader } from './mergingReader.ts';
import { listReadable, readEvidence } from './observeEnds.ts';

/** All records of a segment have the same shift, so its first ones are enough. */
const SAMPLE = 256n;
const LOGS_AT_A_TIME = 8;

export interface ComparedLsns {
  readonly shifted: readonly ShiftedLog[];
  /** Full sentences about the log-servers that could not be read. */
  readonly problems: readonly string[];
}

/** Compares each segment that a register lists with the LSNs that its own records state. Changes nothing. */
export async function findShiftedLogs(
  cluster: RestateCluster,
  evidence: SetEvidence,
  { logs, nodes }: RebuiltSet,
): Promise<ComparedLsns> {
  const reader = new MergingReader(cluster.records);
  const addresses = listReadable(evidence);
  const read: Read = ({ logletId }, from, to) => readEvidence(reader, addresses, { logletId, from, to });
  const found = await TaskPool.each(logs, LOGS_AT_A_TIME, async ({ logId, segments }) => {
    const chain = segments.filter(({ from }) => from === 'register');
    const shift = (await findFirstShift(read, chain)) ?? (await findEarlyEnd(read, chain, evidence, nodes));
    return shift === undefined ? [] : [{ logId, ...shift }];
  });
  const problems = [...reader.failures.values()].map(
    (failure) => `The LSNs in some records were not checked: ${failure}.`,
  );
  return { shifted: found.flat(), problems };
}

type Read = (loglet: Loglet, from: bigint, to: bigint) => ReturnType<typeof readEvidence>;

/**
 * Finds a loglet that was sealed on older disks, while the nodes with its later records were away. Records on a write
 * quorum are not examined, because only a restore or an accepted loss ends a log before those.
 */
export async function findEarlyEnd(
  read: Read,
  chain: readonly RebuiltSegment[],
  evidence: SetEvidence,
  nodes: readonly ClusterNode[],
): Promise<Shift | undefined> {
  for (const { segment, end } of chain) {
    if (!isReplicated(segment) || end === undefined) continue;
    const { logletId, base } = segment;
    const from = end - base + 1n;
    const ids = [...evidence.stored]
      .filter(([, copies]) => copies.some((copy) => copy.logletId === logletId && copy.localTail > from))
      .flatMap(([address]) => nodeIdAt(evidence, nodes, address) ?? []);
    const holders = nodes.filter(({ id, storageState }) => ids.includes(id) && storageState !== 'disabled');
    if (holders.length === 0 || isWriteQuorum(segment, nodes, ids)) continue;
    const records = await read(segment, from, from + SAMPLE - 1n);
    // A rebuild that gives up nodes ends a log at its first hole, and has stated the loss of the later records.
    if (records[0]?.offset === from && showsAppliedFrom(records, base, from))
      return { logletId, holders: holders.map(({ name }) => name) };
  }
  return undefined;
}

/**
 * A call that was submitted before vqueues were enabled is scheduled with a number that is not its LSN. One misplaced
 * call therefore proves nothing, but a shift moves all calls by the same distance.
 */
const WITNESSES = 3;

export async function findFirstShift(
  read: Read,
  chain: readonly RebuiltSegment[],
): Promise<Shift | undefined> {
  const byDistance = new Map<bigint, { readonly first: Shift; readonly calls: Set<string> }>();
  for (const segment of chain)
    for await (const { call, ...shift } of listMisplaced(read, chain, segment)) {
      const distance = shift.actual - shift.stated;
      const { first, calls } = byDistance.get(distance) ?? { first: shift, calls: new Set() };
      byDistance.set(distance, { first, calls: calls.add(call) });
      if (calls.size === WITNESSES) return first;
    }
  return undefined;
}

/** Yields the calls near the start of a segment whose records are not at the LSNs that the scheduler has stated. */
async function* listMisplaced(
  read: Read,
  chain: readonly RebuiltSegment[],
  { segment, end, observed }: RebuiltSegment,
): AsyncGenerator<Extract<Shift, { stated: bigint }> & { readonly call: string }> {
  if (!isReplicated(segment) || observed === undefined) return;
  const length = end === undefined ? observed.highestLocal - 1n : end - segment.base;
  const records = await read(segment, observed.trimPoint + 1n, smallest(length, observed.trimPoint + SAMPLE));
  // The first records may repeat those of the previous segment, so the later ones are more telling.
  for (const { call, stated, offset } of listStatedLsns(records).toReversed()) {
    const actual = segment.base + offset - 1n;
    if (stated === actual) return;
    // The partition may have admitted an earlier copy of the call, but no later one.
    if (stated > actual || (await holdsAnother(read, chain, stated, call)))
      yield { call, logletId: segment.logletId, stated, actual };
  }
}

/** Returns false if the record at this LSN submits the call, or cannot be read. */
async function holdsAnother(
  read: Read,
  chain: readonly RebuiltSegment[],
  lsn: bigint,
  call: string,
): Promise<boolean> {
  const holder = chain.findLast(({ segment }) => segment.base <= lsn)?.segment;
  if (holder === undefined || !isReplicated(holder)) return false;
  const offset = lsn - holder.base + 1n;
  const [record] = await read(holder, offset, offset);
  return record !== undefined && record.submits !== call;
}
