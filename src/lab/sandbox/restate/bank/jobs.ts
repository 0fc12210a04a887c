import { type Bank, paymentRequest } from './client.ts';
import {
  addPayment,
  JOB_KINDS,
  type JobKind,
  type OrderRequest,
  type OrderStatus,
  type Payment,
  toTransfer,
} from './ledger.ts';

/** Long enough for a disaster to strike first, and short enough to have passed when most recoveries end. */
const TIMER_MS = 6_000;

/**
 * Starts as many jobs of each kind as there are partitions. Resolves when all of them are waiting inside
 * Restate.
 */
export async function startJobs(bank: Bank, kinds: readonly JobKind[] = JOB_KINDS): Promise<void> {
  const { ledger, clock } = bank;
  const count = ledger.partitions.length;
  const started = kinds.flatMap((kind) =>
    ledger.partitions.map((_, fromPartition) => {
      const route = {
        fromPartition,
        toPartition: (fromPartition + 1) % count,
        delivery: 'call',
        via: 'job',
      } as const;
      return startJob(bank, addPayment(ledger, route, clock.now()), kind);
    }),
  );
  await Promise.all(started);
}

/**
 * Starts jobs that wait until the client finishes them, then deploys a new version. The jobs stay pinned to
 * the old one.
 */
export async function upgradeWithJobsInFlight(bank: Bank): Promise<void> {
  await startJobs(bank, ['promise', 'awakeable']);
  await bank.deployNextVersion();
}

interface Accepted {
  readonly invocationId: string;
}

async function startJob(bank: Bank, payment: Payment, kind: JobKind): Promise<void> {
  const { ingress, clock } = bank;
  if (kind === 'delayed') {
    const request = paymentRequest(payment);
    const path = `${request.path}/send?delay=${TIMER_MS}ms`;
    const { invocationId } = await ingress.require<Accepted>({ ...request, path });
    payment.job = { kind, invocationId, waitingAt: clock.now() };
    return;
  }
  const body: OrderRequest = { transfer: toTransfer(payment), waitFor: kind, timerMs: TIMER_MS };
  const { invocationId } = await ingress.require<Accepted>({ path: `/order/${payment.id}/run/send`, body });
  const status = await bank.waitFor(
    `the start of job ${payment.id}`,
    async () =>
      (await ingress.require<OrderStatus | null>({ path: `/order/${payment.id}/status` })) ?? undefined,
  );
  payment.job = { kind, invocationId, waitingAt: clock.now(), ...status };
}

/**
 * Gives the job what it waits for and awaits its result. Returns the version that finished it, or `null` if
 * it did not finish.
 */
export async function finishJob(
  bank: Bank,
  payment: Payment,
  { mayBeGone = false } = {},
): Promise<number | null> {
  const { ingress, clock } = bank;
  const { id, job } = payment;
  if (job === undefined) return null;
  const attach = { method: 'GET', path: `/restate/invocation/${job.invocationId}/attach` } as const;
  if (job.kind === 'promise') await ingress.retry({ path: `/order/${id}/approve`, idempotencyKey: id });
  if (job.kind === 'awakeable')
    await ingress.retry({ path: `/restate/awakeables/${job.awakeableId}/resolve`, body: true });
  const reply = await ingress.retry(attach, { mayBeGone });
  if (reply.outcome !== 'acknowledged') return null;
  payment.acknowledgedAt = clock.now();
  return Number(reply.value);
}
