import { largest } from '../../../core/compare.ts';
import type { ObjectId } from '../../../core/restate/objectState.ts';
import { labelObject } from '../../../core/restate/objectState.ts';
import type { Selection } from '../../../core/restate/selection.ts';
import type { BaseLog } from '../../../repository/restate/bases/format.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { readOldCommandName } from '../format/envelope.ts';
import { readRecords, type Source } from '../moments/source.ts';
import { decodeActivity } from './activity.ts';

/**
 * With its experimental vqueues, Restate 1.7 queues an edit of the admin API under a random id. A node that
 * replays the log draws another id, so it ignores the record that ran the edit. The edit stays queued, and
 * the next leader runs it on top of all later changes of the object.
 */

export interface ReplayedEdit extends ObjectId {
  readonly service: string;
}

/** Only a partition with vqueues writes this command, and it does so for every call that it runs. */
const SCHEDULED = 'VQSchedulerDecisions';
/** Only a call that runs has effects. */
const EFFECT = 'InvokerEffect';
const SAMPLE = 1_000n;
const LOGS_AT_A_TIME = 4;

/**
 * Lists the objects whose edits would run again after a restore of these records. `versions` are those of
 * Restate on the old nodes, if they are known.
 */
export async function findReplayedEdits(
  source: Source,
  logs: Selection['logs'],
  versions: readonly string[],
): Promise<ReplayedEdit[]> {
  if (versions.length > 0 && !versions.some((version) => /^v?1\.[0-7]\./.test(version))) return [];
  const spans = source.base.logs.map((log) => ({
    log,
    end: logs.find(({ logId }) => Number(logId) === log.logId)?.end ?? log.end,
  }));
  if (!(await mayUseQueues(source, spans))) return [];
  const edits = await TaskPool.each(spans, LOGS_AT_A_TIME, (span) => scanLog(source, span));
  return [...new Map(edits.flat().map((edit) => [`${edit.service}/${labelObject(edit)}`, edit])).values()];
}

interface Span {
  readonly log: BaseLog;
  readonly end: bigint;
}

/**
 * Spares most restores from reading every record. Vqueues cannot be turned off, so a log that ends with calls
 * that have run without them never had them. The longest log is the most likely to show that.
 */
async function mayUseQueues(source: Source, spans: readonly Span[]): Promise<boolean> {
  const [longest] = spans.toSorted((a, b) => Number(b.end - b.log.from - (a.end - a.log.from)));
  if (longest === undefined) return false;
  const { log, end } = longest;
  const names = new Set<string | undefined>();
  for await (const records of readRecords(source, log, end, largest(log.from, end - SAMPLE)))
    for (const { body } of records) names.add(readOldCommandName(body));
  return names.has(SCHEDULED) || !(names.has('Invoke') && names.has(EFFECT));
}

/** An edit that no decision of the scheduler follows has not run yet, so it runs only once. */
async function scanLog(source: Source, { log, end }: Span): Promise<ReplayedEdit[]> {
  const edits: ReplayedEdit[] = [];
  let scheduled = 0;
  for await (const records of readRecords(source, log, end))
    for (const { body } of records) {
      const name = readOldCommandName(body);
      if (name === SCHEDULED) scheduled = edits.length;
      const edit = name === 'PatchState' ? decodeActivity(body) : undefined;
      if (typeof edit === 'object' && edit.kind === 'edit')
        edits.push({ service: edit.service, ...edit.object });
    }
  return edits.slice(0, scheduled);
}
