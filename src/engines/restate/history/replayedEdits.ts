import { grouped, largest } from '../../../core/compare.ts';
import { labelObject, listObjects, type ObjectId } from '../../../core/restate/objects/objectState.ts';
import type { Selection } from '../../../core/restate/objects/selection.ts';
import type { ArchivedRecord } from '../../../core/restate/restore/history.ts';
import type { BaseLog } from '../../../repository/restate/bases/format.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { CODEC, readCommandName } from '../format/envelope.ts';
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
const MOST_WATCHED = 1_000;

/** Lists the objects whose edits would run again if Restate 1.7 wrote these records, or replays them. */
export async function findReplayedEdits(source: Source, logs: Selection['logs']): Promise<ReplayedEdit[]> {
  const spans = source.base.logs.map((log) => ({
    log,
    end: logs.find(({ logId }) => Number(logId) === log.logId)?.end ?? log.end,
  }));
  if (!(await mayUseQueues(source, spans))) return [];
  const edits = await TaskPool.each(spans, LOGS_AT_A_TIME, (span) => scanLog(source, span));
  return listDistinct(edits.flat());
}

/**
 * Looks for such edits in the records that a standby receives. It ignores the format of 1.8, because a standby
 * that is older than production has to be seeded again anyway.
 */
export class EditWatch {
  readonly #edits: ReplayedEdit[] = [];
  #usesQueues = false;

  add(records: readonly ArchivedRecord[]): void {
    for (const { body } of records) {
      const name = body[0] === CODEC.flexbuffers ? readCommandName(body) : undefined;
      this.#usesQueues ||= name === SCHEDULED;
      if (name === 'PatchState' && this.#edits.length < MOST_WATCHED) this.#edits.push(...readEdit(body));
    }
  }

  /** Says why the standby's state would differ from production's, if it would. */
  describe(): string | undefined {
    if (!this.#usesQueues || this.#edits.length === 0) return undefined;
    const services = [...grouped(listDistinct(this.#edits), ({ service }) => service)];
    const objects = services.map(([service, own]) => `${service}: ${listObjects(own)}`).join('; ');
    return (
      `Objects were edited through production’s admin API (${objects}). Restate 1.7 with vqueues runs such ` +
      'edits again after a promotion, which undoes the later changes of those objects. Create a restore ' +
      'point on production first, so that its newest base contains the edits.'
    );
  }
}

function listDistinct(edits: readonly ReplayedEdit[]): ReplayedEdit[] {
  return [...new Map(edits.map((edit) => [`${edit.service}/${labelObject(edit)}`, edit])).values()];
}

function readEdit(body: Uint8Array): ReplayedEdit[] {
  const edit = decodeActivity(body);
  return typeof edit === 'object' && edit.kind === 'edit' ? [{ service: edit.service, ...edit.object }] : [];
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
    for (const { body } of records) names.add(readCommandName(body));
  return names.has(SCHEDULED) || !(names.has('Invoke') && names.has(EFFECT));
}

/** An edit that no decision of the scheduler follows has not run yet, so it runs only once. */
async function scanLog(source: Source, { log, end }: Span): Promise<ReplayedEdit[]> {
  const edits: ReplayedEdit[] = [];
  let scheduled = 0;
  for await (const records of readRecords(source, log, end))
    for (const { body } of records) {
      const name = readCommandName(body);
      if (name === SCHEDULED) scheduled = edits.length;
      if (name === 'PatchState') edits.push(...readEdit(body));
    }
  return edits.slice(0, scheduled);
}
