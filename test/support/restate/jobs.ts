import type { Bank } from '../../../src/lab/sandbox/restate/bank/client.ts';
import { finishJob } from '../../../src/lab/sandbox/restate/bank/jobs.ts';

/** Finishes every job that is still in flight, and throws if one of them does not finish. */
export async function finishJobs(bank: Bank): Promise<void> {
  const open = bank.ledger.payments.filter(
    ({ job, acknowledgedAt, writtenOffAt }) =>
      job && acknowledgedAt === undefined && writtenOffAt === undefined,
  );
  const versions = await Promise.all(open.map((payment) => finishJob(bank, payment)));
  const stuck = open.filter((_, index) => versions[index] === null).map(({ id }) => id);
  if (stuck.length > 0) throw new Error(`These jobs did not finish: ${stuck.join(', ')}.`);
}
