import { z } from 'zod';

/**
 * How the payer's account delivers the money: by a call, by a one-way send, or by a send with a short delay.
 */
const deliverySchema = z.enum(['call', 'send', 'later']);

/**
 * A job is a payment that waits: for a workflow's durable promise, an awakeable, a timer, or the delay of a
 * send.
 */
export const JOB_KINDS = ['promise', 'awakeable', 'timer', 'delayed'] as const;
export type JobKind = (typeof JOB_KINDS)[number];

const jobSchema = z.strictObject({
  kind: z.enum(JOB_KINDS),
  invocationId: z.string(),
  /** When the job was known to be waiting inside Restate. */
  waitingAt: z.number(),
  /** The deployment that the job is pinned to. A delayed send is not pinned until it runs. */
  version: z.number().exactOptional(),
  awakeableId: z.string().exactOptional(),
});

const paymentSchema = z.strictObject({
  /** Also the idempotency key. */
  id: z.string(),
  from: z.string(),
  to: z.string(),
  delivery: deliverySchema,
  /**
   * The entry point that the client called. A `probe` is one of several payments in a single request to the
   * account.
   */
  via: z.enum(['account', 'teller', 'probe', 'job']),
  job: jobSchema.exactOptional(),
  begunAt: z.number(),
  acknowledgedAt: z.number().exactOptional(),
  /**
   * The time at which a check found this payment damaged and attributed that to a stated loss. Later checks
   * ignore the payment.
   */
  writtenOffAt: z.number().exactOptional(),
  /**
   * A stated loss may have included the record of its idempotency key, so repeating the request could run it
   * again.
   */
  keyMayBeLost: z.literal(true).exactOptional(),
});
export type Payment = z.infer<typeof paymentSchema>;

/** The clients' own record of their requests and the acknowledgements. A sandbox stores it in `bank.json`. */
export const ledgerSchema = z.strictObject({
  /** The two accounts of each partition, in the order of the partition ids. */
  partitions: z.array(z.strictObject({ customer: z.string(), merchant: z.string() })),
  /** The newest deployment. */
  version: z.number().int().min(1),
  /**
   * Counts the programs that have used this ledger. It is part of each payment id, so that a crash cannot
   * cause an id to be reused.
   */
  session: z.number().int().min(0),
  payments: z.array(paymentSchema),
});
export type Ledger = z.infer<typeof ledgerSchema>;

/** A payment as the services receive it. Every payment moves one unit of money. */
export type Transfer = Pick<Payment, 'id' | 'from' | 'to' | 'delivery'>;

/** The state of an account in Restate, with the id of every payment that changed it. */
export interface Book {
  readonly balance: number;
  readonly paid: readonly string[];
  readonly received: readonly string[];
}

export interface OrderRequest {
  readonly transfer: Transfer;
  readonly waitFor: Exclude<JobKind, 'delayed'>;
  readonly timerMs: number;
}

/** The status that an `order` workflow reports once it has started. */
export interface OrderStatus {
  readonly version: number;
  readonly awakeableId?: string;
}

export function toTransfer({ id, from, to, delivery }: Transfer): Transfer {
  return { id, from, to, delivery };
}

export function listAccounts({ partitions }: Ledger): string[] {
  return partitions.flatMap(({ customer, merchant }) => [customer, merchant]);
}

export function findPartition({ partitions }: Ledger, account: string): number {
  return partitions.findIndex(({ customer, merchant }) => account === customer || account === merchant);
}

export interface Route {
  readonly fromPartition: number;
  readonly toPartition: number;
  readonly delivery: Payment['delivery'];
  readonly via: Payment['via'];
}

/**
 * Adds a payment to the ledger. Customers pay merchants, and merchants pay customers only by one-way sends. A
 * merchant therefore never waits for another account, and calls cannot deadlock.
 */
export function addPayment(ledger: Ledger, route: Route, begunAt: number): Payment {
  const { delivery, via } = route;
  const [payer, payee] = [ledger.partitions[route.fromPartition], ledger.partitions[route.toPartition]];
  if (payer === undefined || payee === undefined)
    throw new Error('the bank has no accounts in that partition');
  const [from, to] =
    delivery === 'send' ? [payer.merchant, payee.customer] : [payer.customer, payee.merchant];
  const payment = { id: `p${ledger.session}-${ledger.payments.length}`, from, to, delivery, via, begunAt };
  ledger.payments.push(payment);
  return payment;
}

/**
 * There are seven entries so that, for the usual partition counts, each entry is combined with every pair of
 * partitions.
 */
const MIX = [
  ['call', 'account'],
  ['send', 'account'],
  ['call', 'teller'],
  ['later', 'account'],
  ['call', 'account'],
  ['send', 'teller'],
  ['send', 'account'],
] as const;

/**
 * The route of the load's next payment. The load cycles through all pairs of partitions and all kinds of
 * payment.
 */
export function nextRoute({ partitions, payments }: Ledger): Route {
  const [turn, count] = [payments.length, partitions.length];
  const [delivery, via] = MIX[turn % MIX.length] ?? MIX[0];
  return { fromPartition: turn % count, toPartition: Math.floor(turn / count) % count, delivery, via };
}

const PROBES = 200;

/** At least 200 routes, with a call and a send for every ordered pair of different partitions. */
export function probeRoutes(partitions: number): Route[] {
  const ids = Array.from({ length: partitions }, (_, id) => id);
  const round = ids.flatMap((fromPartition) =>
    ids
      .filter((toPartition) => toPartition !== fromPartition || partitions === 1)
      .flatMap((toPartition) =>
        (['call', 'send'] as const).map(
          (delivery): Route => ({ fromPartition, toPartition, delivery, via: 'probe' }),
        ),
      ),
  );
  const rounds = Array.from({ length: Math.ceil(PROBES / round.length) }, () => round);
  return rounds.flat().slice(0, Math.max(PROBES, round.length));
}
