import { z } from 'zod';
import type { Frozen } from '../core/codec/common.ts';
import { type ConsentFlag, isConsentFlag } from '../core/consent.ts';
import type { JournalRecord } from '../runs/journal.ts';
import { type Playbook, playbookSchema } from './format.ts';

const answerValue = z.union([z.string(), z.array(z.string())]);
export type AnswerValue = string | readonly string[];

/** One thing that happened in a run of a playbook: the result of one step of its journal. */
export const playbookEventSchema = z.discriminatedUnion('type', [
  /**
   * `question` is empty for the step's own question. Otherwise it is `apply`, the flag of a
   * consent or the name of an input.
   */
  z.strictObject({
    type: z.literal('answer'),
    step: z.string(),
    /**
     * The log or server, if the step runs for several. A consent for one server does not apply to another.
     */
    item: z.string().exactOptional(),
    question: z.string(),
    value: answerValue,
    /**
     * Who answered: the operator at the prompt, a file, a flag, or the playbook because there was only one
     * choice.
     */
    by: z.enum(['person', 'answers', 'flag', 'only choice']),
  }),
  /** Withdraws the answers of the step `to` and of all later steps. */
  z.strictObject({ type: z.literal('back'), to: z.string() }),
  z.strictObject({ type: z.literal('items'), step: z.string(), items: z.array(z.string()) }),
  z.strictObject({
    type: z.literal('planned'),
    step: z.string(),
    item: z.string(),
    /** As typed after `vlog-dr`. */
    command: z.array(z.string()),
    planId: z.string(),
    file: z.string(),
  }),
  z.strictObject({
    type: z.literal('ran'),
    step: z.string(),
    item: z.string(),
    command: z.array(z.string()),
    exit: z.number(),
    /** The run that applied the command's plan. Absent if the command makes no plan. */
    runId: z.string().exactOptional(),
    /** The tasks without which a restart of a member may undo the command's work. */
    restartFaults: z.array(z.string()).exactOptional(),
    /** The logs for which a plan of several logs has failed. */
    failedLogs: z.array(z.string()).exactOptional(),
    /** What the command printed, for the report. */
    text: z.string(),
  }),
  /** The command was refused for this log, and the playbook continued without it. */
  z.strictObject({ type: z.literal('skipped'), step: z.string(), item: z.string(), because: z.string() }),
  z.strictObject({
    type: z.literal('finished'),
    step: z.string(),
    outcome: z.enum(['done', 'left out', 'already so', 'incomplete']),
    because: z.string().exactOptional(),
  }),
  /** A decision ended the playbook. */
  z.strictObject({ type: z.literal('stopped'), step: z.string(), because: z.string() }),
]);
export type PlaybookEvent = Frozen<z.infer<typeof playbookEventSchema>>;
export type EventOf<Type extends PlaybookEvent['type']> = Extract<PlaybookEvent, { type: Type }>;

/** The events of one type in one step, oldest first. */
export function stepEvents<Type extends Exclude<PlaybookEvent['type'], 'back'>>(
  events: readonly PlaybookEvent[],
  type: Type,
  step: string,
): EventOf<Type>[] {
  return events.filter(
    (event): event is EventOf<Type> => event.type === type && 'step' in event && event.step === step,
  );
}

/**
 * The data saved with a run. It includes the playbook as it was at the start, so that a resumed run follows
 * the same one.
 */
export const playbookRunSchema = z.strictObject({
  schemaVersion: z.literal(1),
  playbook: playbookSchema,
});
export type PlaybookRun = Frozen<z.infer<typeof playbookRunSchema>>;

/**
 * `--answers FILE`: prepared answers, keyed by step. A step's consent has a key such as
 * `rebuild.accept-loss`.
 */
export const answersFileSchema = z.strictObject({
  schemaVersion: z.literal(1),
  playbook: z.string(),
  answers: z.record(
    z.string(),
    z.union([z.string(), z.number().transform(String), z.array(z.coerce.string())]),
  ),
});
export type AnswersFile = Frozen<z.infer<typeof answersFileSchema>>;

/**
 * The progress of a playbook run. It is a fold over the run's events, so a resumed run continues exactly
 * where the journal ends. The journal is append-only: a withdrawn answer is followed by a `back` event.
 */
export class Progress {
  readonly #order: readonly string[];
  #events: PlaybookEvent[] = [];

  constructor(playbook: Playbook, events: readonly PlaybookEvent[] = []) {
    this.#order = playbook.steps.map((step) => step.id);
    for (const event of events) this.add(event);
  }

  add<Event extends PlaybookEvent>(event: Event): Event {
    if (event.type === 'back') {
      const from = this.#order.indexOf(event.to);
      this.#events = this.#events.filter(
        (one) => one.type !== 'back' && this.#order.indexOf(one.step) < from,
      );
    } else this.#events.push(event);
    return event;
  }

  /** The events that have not been withdrawn, oldest first. */
  get events(): readonly PlaybookEvent[] {
    return this.#events;
  }

  isFinished(step: string): boolean {
    return stepEvents(this.#events, 'finished', step).length > 0;
  }

  /** The text of the decision that ended the playbook; `undefined` if none has. */
  get stopped(): string | undefined {
    return this.#events.find((event) => event.type === 'stopped')?.because;
  }

  get answers(): Map<string, AnswerValue> {
    const own = this.#events
      .filter((event) => event.type === 'answer')
      .filter(({ question }) => question === '');
    return new Map(own.map(({ step, value }) => [step, value]));
  }

  /** The last answer to a question for one item of a step. */
  answered(step: string, item: string, question: string): AnswerValue | undefined {
    return this.#answersTo(step, item).findLast((one) => one.question === question)?.value;
  }

  /** The consent flags, with their values, that were accepted for one item of a step. */
  consents(step: string, item: string): ConsentFlag[] {
    return this.#answersTo(step, item)
      .map(({ question }) => question)
      .filter(isConsentFlag);
  }

  items(step: string): readonly string[] | undefined {
    return stepEvents(this.#events, 'items', step)[0]?.items;
  }

  planned(step: string, item: string): EventOf<'planned'> | undefined {
    return stepEvents(this.#events, 'planned', step).findLast((event) => event.item === item);
  }

  /** A plan that follows a run is for the logs that the run left out, so the work is then not done. */
  hasRun(step: string, item: string): boolean {
    const last = this.#events.findLast(
      (event) =>
        (event.type === 'ran' || event.type === 'planned') && event.step === step && event.item === item,
    );
    return last?.type === 'ran';
  }

  /** The logs that the playbook continues without. */
  get skippedLogs(): Set<string> {
    const skipped = this.#events.filter((event) => event.type === 'skipped');
    return new Set(skipped.filter(({ step, item }) => !this.hasRun(step, item)).map(({ item }) => item));
  }

  /**
   * The step of the last question that can still be answered differently, because nothing has been applied
   * since.
   */
  backFrom(step: string): string | undefined {
    const applied = this.#events.findLastIndex((event) => event.type === 'ran' && event.runId !== undefined);
    const index = this.#order.indexOf(step);
    return this.#events
      .slice(applied + 1)
      .filter((event) => event.type === 'answer')
      .findLast((one) => one.question === '' && one.by === 'person' && this.#order.indexOf(one.step) < index)
      ?.step;
  }

  #answersTo(step: string, item: string): EventOf<'answer'>[] {
    return stepEvents(this.#events, 'answer', step).filter((one) => (one.item ?? '') === item);
  }
}

/** An event, and when it was journaled. */
export interface TimedEvent {
  readonly event: PlaybookEvent;
  readonly begunAt: number;
  readonly at: number;
}

/**
 * Lists all journaled events, oldest first. This includes those that a `back` event withdrew; `Progress`
 * drops them.
 */
export function listEvents(records: readonly JournalRecord[]): TimedEvent[] {
  const begun = new Map<string, number>();
  const events: TimedEvent[] = [];
  for (const record of records) {
    if (record.type === 'begin') begun.set(record.step, record.at);
    if (record.type !== 'done') continue;
    const event = playbookEventSchema.safeParse(record.result);
    if (event.success)
      events.push({ event: event.data, begunAt: begun.get(record.step) ?? record.at, at: record.at });
  }
  return events;
}
