import { listed } from '../../text.ts';
import { logletName } from './loglets.ts';
import type { RecordEvidence } from './records.ts';

/** A log whose chain gives a call's record another LSN than the scheduler stated when it ran the call. */
interface MovedRecord {
  readonly stated: bigint;
  readonly actual: bigint;
}

/** A log whose chain ends a loglet before records that its partition had applied. */
interface EarlyEnd {
  /** The names of the nodes that still have those records. */
  readonly holders: readonly string[];
}

export type Shift = (MovedRecord | EarlyEnd) & {
  /** The first loglet in which that was found. */
  readonly logletId: bigint;
};

export type ShiftedLog = Shift & { readonly logId: number };

export function describeShift(shift: ShiftedLog): string {
  const loglet = logletName(shift.logletId);
  const fault =
    'holders' in shift
      ? `it ends loglet ${loglet} before acknowledged records that are still on ${listed(shift.holders)}`
      : `a call in loglet ${loglet} was committed at LSN ${shift.stated}, and is now at ${shift.actual}`;
  return `The chain of log ${shift.logId} contradicts its records: ${fault}.`;
}

interface StatedLsn {
  readonly call: string;
  readonly stated: bigint;
  /** The offset of the last record before the decision that submits the call. */
  readonly offset: bigint;
}

/** Pairs the decisions among one loglet's records with the records that submit their calls. */
export function listStatedLsns(records: readonly RecordEvidence[]): StatedLsn[] {
  const submitted = new Map<string, bigint>();
  const pairs: StatedLsn[] = [];
  let next = 1n;
  for (const record of records) {
    // A record that was not read may be a later copy, and a call from before vqueues has no LSN.
    if (record.offset !== next || record.changesFeatures) submitted.clear();
    next = record.offset + 1n;
    if (record.submits !== undefined) submitted.set(record.submits, record.offset);
    for (const { call, lsn } of record.schedules) {
      const offset = submitted.get(call);
      if (offset !== undefined) pairs.push({ call, stated: lsn, offset });
    }
  }
  return pairs;
}

/**
 * Whether a partition has applied a record of this loglet at the offset `from` or later. It applies only acknowledged
 * records, and its scheduler runs a call only after it has applied the call's record.
 */
export function showsAppliedFrom(records: readonly RecordEvidence[], base: bigint, from: bigint): boolean {
  return listStatedLsns(records).some(
    ({ stated, offset }) => offset >= from && stated === base + offset - 1n,
  );
}
