import { describe, expect, it } from 'vitest';
import { type Allowance, judgeBank, type Observation } from '../../../src/lab/sandbox/restate/bank/judge.ts';
import {
  addPayment,
  findPartition,
  type Ledger,
  listAccounts,
  nextRoute,
  type Payment,
  probeRoutes,
} from '../../../src/lab/sandbox/restate/bank/ledger.ts';

function emptyLedger(count = 3): Ledger {
  const partitions = Array.from({ length: count }, (_, id) => ({ customer: `c${id}`, merchant: `m${id}` }));
  return { partitions, version: 2, session: 1, payments: [] };
}

/** A payment, and the number of times that it appears in the payer's and the payee's book. */
type Case = readonly [Partial<Payment>, paid: number, received: number];

/**
 * Unless a case says otherwise, its payment is a call from partition 0 to partition 1, begun at 10 and
 * acknowledged at 11.
 */
function judge(cases: readonly Case[], seen: Partial<Observation> = {}, allowance: Allowance = {}) {
  const ledger = emptyLedger();
  const usual = {
    from: 'c0',
    to: 'm1',
    delivery: 'call',
    via: 'account',
    begunAt: 10,
    acknowledgedAt: 11,
  } as const;
  ledger.payments = cases.map(([payment], index) => ({ id: `p${index}`, ...usual, ...payment }));
  const books = listAccounts(ledger).map((account) => {
    const list = (side: 'from' | 'to', column: 1 | 2) =>
      ledger.payments.flatMap((one, index) =>
        one[side] === account ? Array(cases[index]?.[column]).fill(one.id) : [],
      );
    const [paid, received] = [list('from', 1), list('to', 2)];
    return [account, { balance: received.length - paid.length, paid, received }];
  });
  const all = Object.entries({ ...Object.fromEntries(books), ...seen.books });
  const answered = Object.fromEntries(all.filter(([, book]) => book !== undefined)) as Observation['books'];
  const nothing = { probes: [], probeVersions: [], jobs: {}, unanswered: [], unfinished: [] };
  const observed = { ...nothing, ...seen, books: answered };
  const judgement = judgeBank(ledger, observed, allowance);
  return { ...judgement, kinds: judgement.faults.map(({ kind }) => kind) };
}

const UNKNOWN = { acknowledgedAt: undefined } as unknown as Partial<Payment>;
const PROBE = { via: 'probe', begunAt: 50, acknowledgedAt: 51 } as const;
const job = (kind = 'promise', waitingAt = 11) =>
  ({ ...UNKNOWN, via: 'job', job: { kind, invocationId: 'inv', waitingAt, version: 1 } }) as Partial<Payment>;

describe('without a stated loss, the judge', () => {
  it('accepts complete payments, and unacknowledged ones that ran once or not at all', () => {
    const cases: Case[] = [
      [{}, 1, 1],
      [UNKNOWN, 1, 1],
      [UNKNOWN, 0, 0],
      [job(), 1, 1],
      [PROBE, 1, 1],
    ];
    const seen = { jobs: { p3: 1 }, probes: ['p4'], probeVersions: [2] };
    expect(judge(cases, seen)).toMatchObject({ faults: [], lost: [], imbalance: 0 });
  });

  it.each<[string, Case, Partial<Observation>, string]>([
    ['an acknowledged payment that is missing', [{}, 0, 0], {}, 'lost'],
    ['a payment that never arrived', [UNKNOWN, 1, 0], {}, 'unbalanced'],
    ['a receipt without a debit', [{}, 0, 1], {}, 'unbalanced'],
    ['a payment that ran twice', [{ via: 'teller' }, 2, 2], {}, 'twice'],
    ['a message that was delivered twice', [{}, 1, 2], {}, 'twice'],
    ['a job that paid twice', [job(), 2, 2], { jobs: { p0: 1 } }, 'twice'],
    ['a job that returned without paying', [job(), 0, 0], { jobs: { p0: 1 } }, 'job'],
    ['a job that paid and never returned', [job(), 1, 1], { jobs: { p0: null } }, 'job'],
    ['a job that moved to another deployment', [job(), 1, 1], { jobs: { p0: 2 } }, 'deployment'],
    ['new calls that ran on the old deployment', [{}, 1, 1], { probeVersions: [2, 1] }, 'deployment'],
    ['a new send that was dropped', [PROBE, 1, 0], { probes: ['p0'] }, 'probe'],
    ['a new call that never started', [{ ...PROBE, ...UNKNOWN }, 0, 0], { probes: ['p0'] }, 'probe'],
    ['a new call whose reply was dropped', [{ ...PROBE, ...UNKNOWN }, 1, 1], { probes: ['p0'] }, 'probe'],
    ['a repeated request that hangs', [{}, 1, 1], { unanswered: ['p0'] }, 'unanswered'],
    ['an invocation that never finishes', [{}, 1, 1], { unfinished: ['teller/transfer'] }, 'unfinished'],
    ['a wrong balance', [{}, 1, 1], { books: { c2: { balance: 1, paid: [], received: [] } } }, 'balance'],
    ['an account that does not answer', [{}, 1, 1], { books: { c2: undefined as never } }, 'unreadable'],
    [
      'half a payment that is not in the ledger',
      [{}, 1, 1],
      { books: { c2: { balance: -1, paid: ['x'], received: [] } } },
      'unbalanced',
    ],
  ])('rejects %s', (_, one, seen, kind) => {
    expect(judge([one], seen).kinds).toEqual([kind]);
  });

  it.each(['promise', 'awakeable', 'timer', 'delayed'])('names a %s job that did not finish', (kind) => {
    expect(judge([[job(kind), 0, 0]], { jobs: { p0: null } }).faults).toMatchObject([
      { kind: 'job', message: `Jobs that were in flight did not finish: p0 (${kind}, c0 to m1).` },
    ]);
  });

  it('ignores a payment that an earlier check wrote off', () => {
    expect(judge([[{ writtenOffAt: 20 }, 1, 0]]).kinds).toEqual([]);
  });
});

describe('after a stated loss in partition 1, the judge', () => {
  const allowance = { losses: [{ partition: 1, since: 5, until: 20 }] };

  it('accepts damage within the loss, and counts it', () => {
    const found = judge(
      [
        [{}, 1, 0],
        [{}, 0, 0],
        [{}, 1, 2],
        [job(), 0, 0],
      ],
      { jobs: { p3: null } },
      allowance,
    );
    expect([found.kinds, found.lost.length, found.excused.length]).toEqual([[], 2, 4]);
  });

  it.each<[string, Case, string]>([
    ['a loss of an earlier payment', [{ begunAt: 1, acknowledgedAt: 2 }, 1, 0], 'unbalanced'],
    ['a loss in other partitions', [{ to: 'm2' }, 0, 0], 'lost'],
    [
      'a dropped send that was made after the disaster',
      [{ begunAt: 21, acknowledgedAt: 22 }, 1, 0],
      'unbalanced',
    ],
    ['a dropped probe', [PROBE, 1, 0], 'probe'],
    ['a second debit for one idempotency key', [{}, 2, 2], 'twice'],
  ])('rejects %s', (_, one, kind) => {
    expect(judge([one], { probes: ['p0'] }, allowance).kinds).toEqual([kind]);
  });
});

it('a stated loss excuses a job that was already waiting only if the job has a timer', () => {
  const allowance = { losses: [{ partition: 1, since: 15, until: 20 }] };
  const kinds = ['promise', 'awakeable', 'timer', 'delayed'];
  const found = kinds.map((kind) => judge([[job(kind, 11), 0, 0]], { jobs: { p0: null } }, allowance).kinds);
  expect(found).toEqual([['job'], ['job'], [], []]);
});

describe('after a restore to a point, the judge', () => {
  const allowance = { restorePoint: { at: 20, until: 40 } };
  const LATER = { begunAt: 30, acknowledgedAt: 31 };
  const ACROSS = { begunAt: 19, acknowledgedAt: 21 };

  it('accepts that later payments are gone, and either outcome for those in flight at the point', () => {
    const found = judge(
      [
        [{}, 1, 1],
        [LATER, 0, 0],
        [ACROSS, 0, 0],
        [ACROSS, 1, 1],
      ],
      {},
      allowance,
    );
    expect([found.kinds, found.lost.map(({ id }) => id)]).toEqual([[], ['p1', 'p2']]);
  });

  it.each<[string, Case, string]>([
    ['a missing payment from before the point', [{}, 0, 0], 'lost'],
    ['a payment from after the point', [LATER, 1, 1], 'resurrected'],
    ['half a payment', [ACROSS, 1, 0], 'unbalanced'],
    [
      'a missing payment that the restored cluster acknowledged',
      [{ begunAt: 39, acknowledgedAt: 45 }, 0, 0],
      'lost',
    ],
    ['a missing payment that was written off only after the point', [{ writtenOffAt: 25 }, 0, 0], 'lost'],
  ])('rejects %s', (_, one, kind) => {
    expect(judge([one], {}, allowance).kinds).toEqual([kind]);
  });

  it('requires a job to finish only if it was waiting before the point', () => {
    const seen = { jobs: { p0: null } };
    expect(judge([[job('timer', 19), 0, 0]], seen, allowance).kinds).toEqual(['job']);
    expect(judge([[job('timer', 21), 0, 0]], seen, allowance).kinds).toEqual([]);
  });
});

describe('after the operator killed invocations, the judge', () => {
  it('accepts one incomplete payment for each killed invocation', () => {
    const killed = ['account/m1/receive', 'order/p1/run'];
    const found = judge(
      [
        [{}, 1, 0],
        [job(), 0, 0],
      ],
      { jobs: { p1: null } },
      { killed },
    );
    expect([found.kinds, found.killed.length]).toEqual([[], 2]);
    expect(
      judge(
        [
          [{}, 1, 0],
          [{}, 1, 0],
        ],
        {},
        { killed },
      ).faults,
    ).toMatchObject([{ kind: 'unbalanced', count: 1 }]);
  });

  it('rejects damage that the killed invocation cannot have caused', () => {
    expect(judge([[{}, 1, 0]], {}, { killed: ['account/c2/pay'] }).kinds).toEqual(['unbalanced']);
    expect(judge([[{}, 0, 0]], {}, { killed: ['account/c0/pay'] }).kinds).toEqual(['lost']);
    expect(judge([[{}, 2, 2]], {}, { killed: ['account/c0/pay'] }).kinds).toEqual(['twice']);
  });
});

describe.each([2, 3, 5, 12])('with %i partitions', (count) => {
  const crossings = (ledger: Ledger) =>
    ledger.payments.map(({ from, to, delivery }) => [
      findPartition(ledger, from),
      findPartition(ledger, to),
      delivery,
    ]);

  it('at least 200 probes cross partitions, with a call and a send for every ordered pair', () => {
    const ledger = emptyLedger(count);
    for (const route of probeRoutes(count)) addPayment(ledger, route, 0);
    expect(ledger.payments.length).toBeGreaterThanOrEqual(200);
    expect(crossings(ledger).filter(([from, to]) => from === to)).toEqual([]);
    expect(new Set(crossings(ledger).map(String)).size).toBe(2 * count * (count - 1));
  });

  it('the load uses every kind of delivery for every pair of partitions', () => {
    const ledger = emptyLedger(count);
    while (ledger.payments.length < 7 * count * count) addPayment(ledger, nextRoute(ledger), 0);
    expect(new Set(crossings(ledger).map(String)).size).toBe(3 * count * count);
  });
});

it.each([
  [{ since: 5, until: 20 }, []],
  [{ since: 12, until: 20 }, ['deployment']],
  [{ since: 0, until: 5 }, ['deployment']],
])('a job may move to a later deployment only if the loss %j includes its start', (period, kinds) => {
  const losses = [{ partition: 0, ...period }];
  expect(judge([[job(), 1, 1]], { jobs: { p0: 2 } }, { losses }).kinds).toEqual(kinds);
});
