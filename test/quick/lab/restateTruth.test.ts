import { describe, expect, it } from 'vitest';
import type { AnyPlan } from '../../../src/commands/shared/savedPlans.ts';
import { findAllowance, judgeRecovery } from '../../../src/lab/drill/restateTruth.ts';
import { type Claims, PROVEN } from '../../../src/lab/drill/truth.ts';
import type { Judgement } from '../../../src/lab/sandbox/restate/bank/judge.ts';
import type { Payment } from '../../../src/lab/sandbox/restate/bank/ledger.ts';

const ACCEPTED = { verdict: 'unproven', loss: 'as stated' } as const;
const payment = { id: 'p1', acknowledgedAt: 7_500 } as Payment;
const fault = { kind: 'probe', count: 1, message: 'New calls did not arrive.' } as const;

function judged(found: Partial<Judgement>, { expect: truth = PROVEN, ...more }: Partial<Claims> = {}) {
  const words = { expect: truth, verdict: truth.verdict, ended: 'done', stated: [], disasterAt: 10_000 };
  const judgement = { faults: [], lost: [], killed: [], excused: [], imbalance: 0, ...found };
  return judgeRecovery({ ...words, ...more }, judgement, 10);
}

describe('a Restate drill', () => {
  it.each<[string, ReturnType<typeof judged>, RegExp]>([
    ['holds when the bank is intact', judged({}), /^$/],
    ['fails when the bank has a fault', judged({ faults: [fault] }), /New calls did not arrive/],
    [
      'fails on a loss that the disaster did not force',
      judged({ lost: [payment] }),
      /1 acknowledged payments/,
    ],
    ['holds when the loss was stated', judged({ lost: [payment] }, { expect: ACCEPTED }), /^$/],
    [
      'fails on a fault besides a stated loss',
      judged({ faults: [fault] }, { expect: ACCEPTED }),
      /New calls/,
    ],
    ['fails when the verdict is wrong', judged({}, { verdict: 'unproven' }), /should have been proven/],
    [
      'holds when the evidence happened to allow a proof',
      judged({}, { expect: ACCEPTED, verdict: 'proven' }),
      /^$/,
    ],
    [
      'fails when the recovery claims a proof and payments are lost',
      judged({ lost: [payment] }, { expect: ACCEPTED, verdict: 'proven' }),
      /should have been unproven/,
    ],
    ['fails when the playbook stops early', judged({}, { ended: 'stopped by decision' }), /ended as/],
  ])('%s', (name, { ok, problems = [] }, said) => {
    expect([ok, problems.join(' ')]).toEqual([name.startsWith('holds'), expect.stringMatching(said)]);
  });

  it('reports how many payments are gone and the age of the oldest', () => {
    const gone = { lost: [payment], killed: [{ ...payment, acknowledgedAt: 9_000 }] };
    expect(judged(gone)).toMatchObject({ lostEntries: 2, ackedEntries: 10, rpoSeconds: 2.5 });
    expect(judged({})).toMatchObject({ lostEntries: 0, rpoSeconds: 0 });
  });
});

describe('the loss that a recovery is allowed', () => {
  const checkpoints = [
    { at: 100, tails: [10n, 10n, 10n] },
    { at: 200, tails: [20n, 20n, 20n] },
  ];
  const find = (plan: object) => findAllowance([plan as AnyPlan], { partitions: 3, checkpoints, until: 300 });
  const rebuild = (...from: (bigint | undefined)[]) => ({
    kind: 'rebuild-registers',
    logs: from.map((lsn, id) => ({
      logId: String(id),
      loss: { lost: lsn === undefined ? [] : [{ from: lsn }] },
    })),
  });

  it('is empty when no plan stated a loss', () => {
    expect(find(rebuild(undefined, undefined, undefined))).toEqual({ losses: [] });
  });

  it('begins at the last checkpoint that lies below the stated position', () => {
    expect(find(rebuild(20n, 19n, 9n)).losses).toEqual([
      { partition: 0, since: 200, until: 300 },
      { partition: 1, since: 100, until: 300 },
      { partition: 2, since: -Infinity, until: 300 },
    ]);
  });

  it('is defined by the restore point alone when the cluster was restored to a point', () => {
    const plan = { kind: 'restore-registers', point: { at: 150 }, logs: [{ logId: '0', end: 15n }] };
    expect(find(plan)).toEqual({ restorePoint: { at: 150, until: 300 } });
  });
});
