import { plural } from '../../../../core/text.ts';
import { type Bank, paymentRequest } from './client.ts';
import { finishJob } from './jobs.ts';
import {
  type Allowance,
  isWrittenOff,
  type Judgement,
  judgeBank,
  mayBeDamaged,
  mayBeRolledBack,
  type Observation,
} from './judge.ts';
import { addPayment, type Book, listAccounts, type Payment, probeRoutes, toTransfer } from './ledger.ts';

export interface CheckResult extends Judgement {
  /** How many new payments the check made, how many requests it repeated, and how many jobs it finished. */
  readonly probes: number;
  readonly repeated: number;
  readonly jobs: number;
}

const REPEATS = 24;
/**
 * How long the books must be unchanged. By then every request has been answered or has timed out, so only
 * one-way sends can still be in flight.
 */
const STILL_MS = 20_000;

/**
 * Checks that the application works after a recovery. It finishes the jobs that were in flight, repeats
 * earlier requests with their idempotency keys, makes new payments between all partitions, and then compares
 * the books with the ledger. Stop the load first.
 */
export async function checkBank(bank: Bank, allowance: Allowance = {}): Promise<CheckResult> {
  const { ledger } = bank;
  const books = await bank.readBooks();
  if (listAccounts(ledger).some((account) => books[account] === undefined)) {
    const nothing = { books, probes: [], probeVersions: [], jobs: {}, unanswered: [], unfinished: [] };
    return { ...judgeBank(ledger, nothing, allowance), probes: 0, repeated: 0, jobs: 0 };
  }
  const repeats = chooseRepeats(bank, books, allowance);
  const [jobs, unanswered, probed] = await Promise.all([
    finishOpenJobs(bank, allowance),
    repeat(bank, repeats),
    probe(bank),
  ]);
  const judgement = await judgeWhenSettled(bank, { jobs, unanswered, ...probed }, allowance);
  writeOff(bank, judgement, allowance);
  const finished = Object.values(jobs).filter((version) => version !== null);
  return { ...judgement, probes: probed.probes.length, repeated: repeats.length, jobs: finished.length };
}

async function finishOpenJobs(bank: Bank, allowance: Allowance): Promise<Observation['jobs']> {
  const { ledger } = bank;
  // A finished job is open again if the cluster went back to a restore point before it finished, or if the
  // records of its completion were lost.
  const closedBefore = allowance.restorePoint?.at ?? Infinity;
  const open = ledger.payments.filter(
    (payment) =>
      payment.job !== undefined &&
      !isWrittenOff(payment, allowance) &&
      ((payment.acknowledgedAt ?? Infinity) >= closedBefore || mayBeDamaged(ledger, payment, allowance)),
  );
  const results = open.map(async (payment) => {
    const mayBeGone = mayBeRolledBack(payment, allowance) || mayBeDamaged(ledger, payment, allowance);
    return [payment.id, await finishJob(bank, payment, { mayBeGone })] as const;
  });
  return Object.fromEntries(await Promise.all(results));
}

/**
 * Chooses payments that have run, and payments whose outcome is unknown. Repeating a lost payment would hide
 * the loss.
 */
function chooseRepeats(
  { ledger }: Bank,
  books: Readonly<Record<string, Book>>,
  allowance: Allowance,
): Payment[] {
  const paid = new Set(Object.values(books).flatMap((book) => book.paid));
  const candidates = ledger.payments.filter((payment) => !isWrittenOff(payment, allowance));
  const isSafe = (payment: Payment) => !payment.keyMayBeLost && !mayBeDamaged(ledger, payment, allowance);
  const direct = candidates.filter(({ via }) => via === 'account');
  const byTeller = candidates.filter((payment) => payment.via === 'teller' && isSafe(payment));
  const unknown = [...direct.filter(isSafe), ...byTeller].filter(
    ({ id, acknowledgedAt }) => acknowledgedAt === undefined && !paid.has(id),
  );
  const ran = (payments: readonly Payment[]) => payments.filter(({ id }) => paid.has(id));
  return [ran(direct), ran(byTeller), unknown].flatMap(sample);
}

/** Returns an evenly spaced sample that always includes the newest payment. */
function sample(payments: readonly Payment[]): Payment[] {
  const step = Math.ceil(payments.length / REPEATS);
  return payments.filter((_, index) => (payments.length - 1 - index) % step === 0);
}

/** Returns the ids of the payments that got no answer. */
async function repeat({ ingress, clock }: Bank, payments: readonly Payment[]): Promise<string[]> {
  const unanswered = payments.map(async (payment) => {
    const { outcome } = await ingress.retry(paymentRequest(payment));
    if (outcome === 'acknowledged') payment.acknowledgedAt ??= clock.now();
    return outcome === 'acknowledged' || outcome === 'failed' ? [] : [payment.id];
  });
  return (await Promise.all(unanswered)).flat();
}

/**
 * Each account makes its share of the probes in one invocation. Every probe is a separate message between two
 * partitions.
 */
async function probe(bank: Bank): Promise<Pick<Observation, 'probes' | 'probeVersions'>> {
  const { ledger, ingress, clock } = bank;
  const probes = probeRoutes(ledger.partitions.length).map((route) => addPayment(ledger, route, clock.now()));
  const versions = listAccounts(ledger).map(async (account) => {
    const batch = probes.filter(({ from }) => from === account);
    const idempotencyKey = `probes-${batch[0]?.id}`;
    const reply = await ingress.retry({
      path: `/account/${account}/pay`,
      body: batch.map(toTransfer),
      idempotencyKey,
    });
    if (reply.outcome !== 'acknowledged') return [];
    for (const payment of batch) payment.acknowledgedAt = clock.now();
    return [Number(reply.value)];
  });
  return { probes: probes.map(({ id }) => id), probeVersions: (await Promise.all(versions)).flat() };
}

/** Sends may still be under way, so a fault counts only after the books have stopped changing. */
async function judgeWhenSettled(
  bank: Bank,
  outcomes: Omit<Observation, 'books' | 'unfinished'>,
  allowance: Allowance,
): Promise<Judgement> {
  const { ledger, clock } = bank;
  let still = { books: '', since: clock.now() };
  for (;;) {
    const unfinished = (await bank.listUnfinished()).map(({ id, target }) => `${target} (${id})`);
    const books = await bank.readBooks();
    const judgement = judgeBank(ledger, { ...outcomes, books, unfinished }, allowance);
    if (judgement.faults.length === 0) return judgement;
    const text = JSON.stringify(books);
    if (text !== still.books) still = { books: text, since: clock.now() };
    if (clock.now() - still.since > STILL_MS) return judgement;
    await bank.pause();
  }
}

/** Records the accepted damage, so that the next check can be strict again. */
function writeOff({ ledger, clock }: Bank, { excused, killed }: Judgement, allowance: Allowance): void {
  for (const payment of ledger.payments) if (!isWrittenOff(payment, allowance)) delete payment.writtenOffAt;
  for (const payment of [...excused, ...killed]) payment.writtenOffAt = clock.now();
  for (const payment of ledger.payments)
    if (payment.via === 'teller' && mayBeDamaged(ledger, payment, allowance)) payment.keyMayBeLost = true;
}

/** One line for a report. */
export function describeCheck(result: CheckResult): string {
  const { probes, repeated, jobs, lost, killed, imbalance, faults } = result;
  return [
    `${plural(probes, 'new call')} and sends, ${repeated} repeated keys, ${plural(jobs, 'job')} finished`,
    `${plural(lost.length, 'acknowledged payment')} ` +
      `lost${killed.length > 0 ? `, ${killed.length} ended by a kill` : ''}`,
    imbalance === 0 ? 'the books balance' : `the books are off by ${imbalance}`,
    ...(faults.length > 0 ? [`faults: ${faults.map(({ kind }) => kind).join(', ')}`] : []),
  ].join('; ');
}
