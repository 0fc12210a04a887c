import { z } from 'zod';
import { toJson } from '../core/codec/common.ts';
import { parseJson } from '../core/codec/json.ts';
import { DrError, messageOf } from '../core/errors.ts';
import type { Clock } from '../system/ports.ts';

const at = z.number().int().min(0);
const text = z.string().max(4096);

/** The first line of a journal, which identifies the run. */
const runHeadSchema = z.strictObject({
  type: z.literal('run'),
  schemaVersion: z.literal(1),
  runId: z.string().max(64),
  /** As the user would type it: `rebuild-metastore`, `reconfigure`. */
  command: text,
  cluster: z.strictObject({ id: z.string().max(128), name: z.string().max(256) }),
  /** The operator's name on the machine that ran it: `user@host`. */
  by: text.exactOptional(),
  /** How the run was confirmed: by typing the cluster's name, or with `--yes`. */
  consent: z.enum(['typed', 'yes']).exactOptional(),
  at,
});
export type RunHead = z.infer<typeof runHeadSchema>;

/**
 * A step's `begin` record is written before the step does anything, and its `done` record once its effects
 * are durable.
 */
const journalRecordSchema = z.discriminatedUnion('type', [
  runHeadSchema,
  z.strictObject({ type: z.literal('resumed'), at }),
  z.strictObject({ type: z.literal('begin'), step: text, at }),
  z.strictObject({ type: z.literal('done'), step: text, at, result: z.unknown().optional() }),
  z.strictObject({
    type: z.literal('failed'),
    step: text,
    at,
    code: z.string().max(64).exactOptional(),
    message: z.string(),
  }),
  z.strictObject({
    type: z.literal('end'),
    at,
    outcome: z.enum(['done', 'failed', 'interrupted', 'refused']),
    outOfDate: z.literal(true).exactOptional(),
  }),
]);
export type JournalRecord = z.infer<typeof journalRecordSchema>;

/**
 * Each line of `journal.jsonl` is one flush. It holds one record, or several from steps that run
 * concurrently.
 */
export const journalLineSchema = z.union([
  journalRecordSchema.transform((record) => [record]),
  z.strictObject({ records: z.array(journalRecordSchema) }).transform(({ records }) => records),
]);

/** The outcome of one step, for `--json` and `runs show`. */
export const stepReportSchema = z.object({
  step: z.string(),
  outcome: z.enum(['done', 'failed', 'unfinished']),
  startedAt: at,
  finishedAt: at.exactOptional(),
  /** The step was completed before the run was resumed, and was not repeated. */
  skipped: z.boolean().exactOptional(),
  message: z.string().exactOptional(),
});
export type StepReport = z.infer<typeof stepReportSchema>;

/** One run as `runs list` shows it. */
export const runSummarySchema = z.object({
  runId: z.string(),
  command: z.string(),
  startedAt: z.number(),
  /** `refused` means that the plan was out of date and nothing was done. */
  state: z.enum(['running', 'done', 'failed', 'interrupted', 'refused', 'killed', 'unreadable']),
  /** The run failed midway because its plan no longer held, so a new plan has to take its place. */
  outOfDate: z.literal(true).exactOptional(),
  stepsDone: z.number(),
  stepsBegun: z.number(),
});
export type RunSummary = Readonly<z.infer<typeof runSummarySchema>>;

/** The outcome of a run that was not killed. */
export type RunOutcome = Extract<JournalRecord, { type: 'end' }>['outcome'] | 'out of date';

/** A run whose plan went out of date midway is stored as a failed one, with a mark. */
export function toEndRecord(outcome: RunOutcome, at: number): JournalRecord {
  if (outcome === 'out of date') return { type: 'end', at, outcome: 'failed', outOfDate: true };
  return { type: 'end', at, outcome };
}

/**
 * The destination of a journal's records. `append` resolves once the record is durable, and records keep
 * their call order.
 */
export interface JournalSink {
  append(record: JournalRecord): Promise<void>;
}

/**
 * The journal of one run, as an operation's `apply` sees it.
 *
 * Each step is recorded before it starts and after it completes. When a killed run is resumed, a completed
 * step is not repeated, and its stored result is returned. A step that was only started is repeated, so every
 * step must be idempotent.
 */
export interface Journal {
  readonly runId: string;
  /**
   * The result is stored as JSON, with positions as decimal strings. `decode` restores the value on resume.
   */
  step<T>(name: string, run: () => Promise<T>, decode: (stored: unknown) => T): Promise<T>;
  /** The steps so far, in the order in which they were first begun. */
  report(): readonly StepReport[];
}

/** Whether the run relies on steps that were completed before it was resumed. */
export function isResumed(journal: Journal): boolean {
  return journal.report().some(({ skipped }) => skipped);
}

export interface JournalOptions {
  readonly runId: string;
  readonly sink: JournalSink;
  readonly clock: Clock;
  /** The records of the run that is resumed; none for a new run. */
  readonly earlier?: readonly JournalRecord[];
}

/** A journal over any sink. */
export function createJournal({ runId, sink, clock, earlier = [] }: JournalOptions): Journal {
  const finished = new Map(earlier.filter((one) => one.type === 'done').map((one) => [one.step, one]));
  const reports = new Map<string, StepReport>();

  const record = async <T>(step: string, run: () => Promise<T>): Promise<T> => {
    const startedAt = clock.now();
    reports.set(step, { step, outcome: 'unfinished', startedAt });
    await sink.append({ type: 'begin', step, at: startedAt });
    try {
      const value = await run();
      const at = clock.now();
      const result = value !== undefined && { result: parseJson(toJson(value)) };
      await sink.append({ type: 'done', step, at, ...result });
      reports.set(step, { step, outcome: 'done', startedAt, finishedAt: at });
      return value;
    } catch (error) {
      const at = clock.now();
      const message = messageOf(error);
      reports.set(step, { step, outcome: 'failed', startedAt, finishedAt: at, message });
      const code = error instanceof DrError && { code: error.code };
      // Report the step's own error, even if the journal can no longer be written.
      await sink.append({ type: 'failed', step, at, ...code, message }).catch(() => undefined);
      throw error;
    }
  };

  const runOnce = async <T>(step: string, run: () => Promise<T>, decode?: (stored: unknown) => T) => {
    if (reports.has(step)) throw new Error(`step ${step} is listed twice`);
    const before = finished.get(step);
    if (before === undefined) return await record(step, run);
    reports.set(step, { step, outcome: 'done', startedAt: before.at, finishedAt: before.at, skipped: true });
    try {
      return decode?.(before.result) as T;
    } catch (cause) {
      throw new DrError('E_BAD_JOURNAL', {
        message:
          `The journal of run ${runId} holds an unreadable result for step "${step}". ` +
          'That step was completed; nothing further was done.',
        context: { runId, step },
        cause,
      });
    }
  };

  return { runId, step: runOnce, report: () => [...reports.values()] };
}
