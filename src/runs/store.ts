import { decodeJson } from '../core/codec/chain.ts';
import { crc32c, toJson } from '../core/codec/common.ts';
import { DrError, refusal } from '../core/errors.ts';
import {
  type Journal,
  type JournalRecord,
  journalLineSchema,
  type RunHead,
  type RunOutcome,
  type RunSummary,
  type StepReport,
} from './journal.ts';

/** A run that holds the cluster's lock on this machine. */
export interface OpenRun {
  readonly runId: string;
  readonly journal: Journal;
  /** Records the end of the run and releases the lock. */
  finish(outcome: RunOutcome, resultJson?: string): Promise<void>;
}

/**
 * The runs of one cluster on this machine. Only one run may apply changes at a time: `open` and `resume` take
 * the lock, and throw `E_LOCKED` if a live process holds it. A dead process's lock is taken over.
 */
export interface RunStore {
  /** Durably stores the plan and then the journal's head, before anything is applied. */
  open(
    run: Pick<RunHead, 'command' | 'cluster' | 'consent'>,
    planJson: string | AsyncIterable<string>,
  ): Promise<OpenRun>;
  resume(runId: string): Promise<OpenRun>;
  /** A view that also has the runs from before each restore that has changed the cluster's id. */
  withPast(): Promise<Pick<RunStore, 'list' | 'show'>>;
  /** Lists the runs, oldest first. `newest` limits how many journals are read. */
  list(options?: { readonly newest: number }): Promise<RunSummary[]>;
  /** Throws `E_BAD_JOURNAL` if any line other than the last is damaged. */
  show(runId: string): Promise<{
    readonly head: RunHead;
    readonly planJson: string;
    readonly resultJson?: string | undefined;
    readonly records: readonly JournalRecord[];
    readonly summary: RunSummary;
  }>;
}

/**
 * Matches the suffix of a line, `,"crc":"0123abcd"}`. The CRC-32C covers the line's JSON without that field.
 */
const CLOSING = /^(.*),"crc":"([0-9a-f]{8})"\}$/s;

export function encodeLine(records: readonly JournalRecord[]): string {
  const text = toJson(records.length === 1 ? records[0] : { records });
  return `${text.slice(0, -1)},"crc":"${checksum(text)}"}\n`;
}

function checksum(text: string): string {
  return crc32c(Buffer.from(text)).toString(16).padStart(8, '0');
}

/**
 * Decodes a journal. The last line may be truncated if the process died while writing it. That is safe to
 * ignore, because the step that it describes either never started or will be repeated. A damaged line in the
 * middle means that the file was modified, so the journal is refused.
 */
export function decodeJournal(
  text: string,
  runId: string,
): { head: RunHead; records: JournalRecord[]; soundBytes: number } {
  const lines = text.split('\n');
  const tail = lines.pop() ?? '';
  const records: JournalRecord[] = [];
  let soundBytes = 0;
  for (const [index, line] of lines.entries()) {
    const flushed = decodeLine(line, runId);
    // A power failure can leave a last line that has its newline but is damaged, because blocks are not
    // written in order.
    if (flushed === undefined && index === lines.length - 1 && tail === '') break;
    if (flushed === undefined) throw badJournal(runId, `line ${index + 1} is damaged`);
    records.push(...flushed);
    soundBytes += Buffer.byteLength(line) + 1;
  }
  const head = records[0];
  if (head === undefined || head.type !== 'run')
    throw badJournal(runId, 'its first line does not identify the run');
  if (head.runId !== runId) throw badJournal(runId, `it belongs to run ${head.runId}`);
  return { head, records, soundBytes };
}

function decodeLine(line: string, runId: string): JournalRecord[] | undefined {
  const [, opening = '', crc] = CLOSING.exec(line) ?? [];
  const text = `${opening}}`;
  // A resumed run acts on stored results, so a flipped digit must not turn one position into another.
  if (checksum(text) !== crc) return undefined;
  const decoded = decodeJson(journalLineSchema, text);
  if (decoded.ok) return decoded.value;
  // The line is intact, so it must not be treated as a torn write. A resumed run would remove a torn line
  // from the journal.
  throw refusal('E_UNKNOWN_VERSION', {
    message: `The journal of run ${runId} was written by a newer version of vlog-dr.`,
    context: { runId },
  });
}

function badJournal(runId: string, what: string): DrError {
  return new DrError('E_BAD_JOURNAL', {
    message:
      `The journal of run ${runId} cannot be trusted: ${what}. ` +
      'The changes that the run already made to the cluster remain in effect; nothing further was done.',
    context: { runId },
  });
}

/** Summarizes a run. `isAlive` says whether the process that holds its lock is still running. */
export function summarize(records: readonly JournalRecord[], head: RunHead, isAlive: boolean): RunSummary {
  const count = (type: 'begin' | 'done') =>
    new Set(records.flatMap((record) => (record.type === type ? record.step : []))).size;
  const last = records.findLast(({ type }) => type === 'end' || type === 'resumed');
  const end = last?.type === 'end' ? last : undefined;
  return {
    runId: head.runId,
    command: head.command,
    startedAt: head.at,
    state: end?.outcome ?? (isAlive ? 'running' : 'killed'),
    ...(end?.outOfDate && { outOfDate: true }),
    stepsDone: count('done'),
    stepsBegun: count('begin'),
  };
}

/**
 * Returns the runs that are worth resuming. A run is left out if its plan is out of date, or if a later run
 * has completed the same command.
 */
export function listUnfinished(runs: readonly RunSummary[]): RunSummary[] {
  return runs.filter(
    ({ state, command, outOfDate }, index) =>
      ['interrupted', 'killed', 'failed'].includes(state) &&
      !outOfDate &&
      !runs.slice(index).some((later) => later.command === command && later.state === 'done'),
  );
}

/** The steps of a journal in the order in which they first started, each with its latest outcome. */
export function listSteps(records: readonly JournalRecord[]): StepReport[] {
  const steps = new Map<string, StepReport>();
  for (const record of records) {
    if (!('step' in record)) continue;
    const { step, type, at } = record;
    const startedAt = steps.get(step)?.startedAt ?? at;
    const message = type === 'failed' && { message: record.message };
    if (type === 'begin') steps.set(step, { step, outcome: 'unfinished', startedAt: at });
    else steps.set(step, { step, outcome: type, startedAt, finishedAt: at, ...message });
  }
  return [...steps.values()];
}
