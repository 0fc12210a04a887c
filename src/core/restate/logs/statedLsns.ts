import { logletName } from './loglets.ts';
import type { RecordEvidence } from './records.ts';

/** A log whose chain gives a call's record another LSN than the scheduler stated when it ran the call. */
export interface ShiftedLog {
  readonly logId: number;
  /** The first loglet in which that was found. */
  readonly logletId: bigint;
  readonly stated: bigint;
  readonly actual: bigint;
}

export function describeShift({ logId, logletId, stated, actual }: ShiftedLog): string {
  return (
    `The chain of log ${logId} contradicts its records: a call in loglet ${logletName(logletId)} was committed ` +
    `at LSN ${stated}, and is now at ${actual}.`
  );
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
