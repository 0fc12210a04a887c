import { sumBy } from '../../../../core/compare.ts';
import { MIB, SECOND_MS } from '../../../../core/quantities.ts';
import { durationText, listOf, momentText, plural } from '../../../../core/text.ts';
import type { Prompter } from '../../../../system/ports.ts';
import type { RestorePointPlan } from './schema.ts';

/** The choice between opening the logs before and after their history is copied. */

/** A copy costs CPU time for each byte, entry and log. These rates roughly match the benchmarks on two cores. */
const MIB_PER_SECOND = 30;
const ENTRIES_PER_SECOND = 100_000;
const LOGS_PER_SECOND = 20;
const WORTH_TELLING_MS = 10 * SECOND_MS;
const WORTH_ASKING_MS = 60 * SECOND_MS;

function estimateWorkMs({ logs }: RestorePointPlan): number {
  const seconds = sumBy(
    logs.filter(({ state }) => state === 'to restore'),
    ({ bytes, from, end }) =>
      bytes / MIB / MIB_PER_SECOND + Number(end - from) / ENTRIES_PER_SECOND + 1 / LOGS_PER_SECOND,
  );
  return seconds * SECOND_MS;
}

/** The work and the transfer overlap, so the slower one decides. */
function estimateCopyMs(plan: RestorePointPlan): number {
  return Math.ceil(Math.max(estimateWorkMs(plan), plan.transferMs ?? 0) / SECOND_MS) * SECOND_MS;
}

export function orderText(plan: RestorePointPlan): string[] {
  const { unread, appendFirst, decision } = plan;
  const copyMs = estimateCopyMs(plan);
  if (
    decision !== 'apply' ||
    copyMs === 0 ||
    (unread === undefined && !appendFirst && copyMs <= WORTH_TELLING_MS)
  )
    return [];
  const limit =
    (plan.transferMs ?? 0) > estimateWorkMs(plan)
      ? "over this machine's link to the servers"
      : 'on two cores';
  const copying = `Copying the history takes about ${durationText(copyMs)} ${limit}.`;
  const risk = 'damage that is found after the first append can only become a gap';
  return listOf(
    appendFirst
      ? `APPEND FIRST: appends resume within seconds, but ${risk}. ${copying} Without --append-first, appends would wait for that.`
      : `${copying} Appends wait for that. With --append-first they resume within seconds, but ${risk}.`,
    unread &&
      `NOT READ: ${plural(unread.objects, 'object')} will be checked only during the copy. ` +
        (unread.checkedAt === undefined
          ? "No complete pass of the follower's background check is on record."
          : `The follower's background check last read all objects in a pass that began at ${momentText(unread.checkedAt)}.`),
  );
}

/** Asks the operator of a playbook for the order, if it matters. */
export async function askForAppendFirst(prompter: Prompter, plan: RestorePointPlan): Promise<boolean> {
  if (plan.appendFirst || plan.decision !== 'apply' || estimateCopyMs(plan) <= WORTH_ASKING_MS) return false;
  return await prompter.confirm({
    message: [...orderText(plan), 'Accept appends before the history is copied?'].join('\n'),
    flag: '--append-first',
  });
}
