import { describe, expect, test } from 'vitest';
import { formatInvocationId } from '../../../../src/core/restate/application/invocationId.ts';
import { LossScan } from '../../../../src/core/restate/application/lossScan.ts';
import type { RecordContent } from '../../../../src/core/restate/logs/records.ts';
import { equalRanges } from '../../../../src/core/restate/rebuild/provisioning.ts';

const PARTITIONS = equalRanges(3);
/** Log 0 is cut at 100, and is known to have had 50 more records. */
const CUT = { logId: 0, end: 100n, lostRecords: 50n };

const record = (lsn: number, content: Partial<RecordContent>, createdAt = lsn) => ({
  lsn: BigInt(lsn),
  createdAt,
  content: { invocations: [], ...content },
});
const from = (sender: number, number: number) => ({ message: { sender, sequenceNumber: BigInt(number) } });
const idIn = (partition: number, unique: bigint) =>
  formatInvocationId(PARTITIONS[partition]?.from ?? 0n, unique);

/** Partition 0 continues with sequence number 200. */
function begin(cuts = [CUT]) {
  const survey = new LossScan(PARTITIONS, cuts);
  expect(survey.addRetained(0, record(99, {}))).toBe(false);
  expect(survey.addRetained(0, record(98, { sentUpTo: 199n }))).toBe(true);
  return survey;
}
const fillers = (survey: LossScan) => survey.result().get(0)?.fillers;

describe('the number of fillers', () => {
  test('advances the sender past the highest sequence number that any receiver keeps', () => {
    const survey = begin();
    survey.add(1, record(7, from(0, 500)));
    // A new leader sends messages again, so the newest record need not have the highest number.
    survey.add(2, record(9, from(0, 880)));
    survey.add(2, record(8, from(0, 899)));
    survey.add(2, record(7, from(1, 5_000)));
    expect(fillers(survey)).toBe(700n);
  });

  test('is zero when no receiver is ahead', () => {
    const survey = begin();
    survey.add(1, record(7, from(0, 150)));
    expect(fillers(survey)).toBe(0n);
  });

  test('ignores messages that are also cut from the log of their receiver', () => {
    const survey = begin([CUT, { logId: 1, end: 8n, lostRecords: 1n }]);
    survey.add(1, record(8, from(0, 899)));
    survey.add(1, record(7, from(0, 200)));
    expect(fillers(survey)).toBe(1n);
  });

  test('is estimated from the lost records when a gap may hide the newest message', () => {
    const survey = begin();
    survey.add(0, record(140, { sentUpTo: 899n }));
    survey.addGap(1, 8n);
    survey.add(1, record(7, from(0, 210)));
    expect(fillers(survey)).toBe(1_700n);
  });

  test('is not affected by a gap before the newest message, or by one among records that are given up', () => {
    const survey = begin([CUT, { logId: 2, end: 8n, lostRecords: 1n }]);
    survey.add(1, record(7, from(0, 209)));
    survey.addGap(1, 3n);
    survey.addGap(2, 8n);
    expect(fillers(survey)).toBe(10n);
  });

  test('is not counted from zero for a long-lived partition whose own sequence number cannot be read', () => {
    const survey = new LossScan(PARTITIONS, [CUT]);
    survey.add(1, record(7, from(0, 3_000_000_000)));
    expect(fillers(survey)).toBe(1_050n);
  });
});

test('the loss report lists the invocations of the partition that records mention after the cut', () => {
  const survey = begin();
  const [begunBefore, lostCallee, finished] = [idIn(0, 1n), idIn(0, 2n), idIn(0, 3n)];
  const pay = { service: 'account', key: 'a1', handler: 'pay' };
  survey.add(0, record(120, { invocations: [{ id: begunBefore }] }));
  survey.add(0, record(90, { invocations: [{ id: begunBefore, ...pay, idempotencyKey: 'k' }] }));
  survey.add(0, record(80, { invocations: [{ id: finished, ...pay }] }));
  survey.add(
    1,
    record(
      7,
      {
        invocations: [
          { id: idIn(1, 4n), ...pay },
          { id: lostCallee, ...pay, key: 'a2' },
        ],
      },
      130,
    ),
  );
  survey.add(1, record(6, { invocations: [{ id: finished }] }, 85));
  expect(survey.result().get(0)?.application).toEqual({
    since: 99,
    until: 120,
    invocations: [
      { id: begunBefore, ...pay, idempotencyKey: 'k' },
      { id: lostCallee, ...pay, key: 'a2' },
    ],
    allRecordsRead: true,
  });
});
