import { decodeJson } from '../../core/codec/chain.ts';
import { crc32c, toJson } from '../../core/codec/common.ts';
import { DrError } from '../../core/errors.ts';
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
  /** Writes the end down and gives the lock back. */
  finish(outcome: RunOutcome): Promise<void>;
}

/**
 * The runs of one cluster on this machine. Only one at a time applies: `open` and `resume` take the lock and throw
 * `E_LOCKED` when a living process holds it; the lock of a dead one is taken over.
 */
export interface RunStore {
  /** Stores the plan, then the head, durably, before anything is applied. */
  open(
    run: Pick<RunHead, 'command' | 'cluster' | 'consent'>,
    planJson: string | AsyncIterable<string>,
  ): Promise<OpenRun>;
  resume(runId: string): Promise<OpenRun & { readonly planJson: string; readonly head: RunHead }>;
  list(): Promise<RunSummary[]>;
  /** Throws `E_BAD_JOURNAL` when more than the last line is damaged. */
  show(runId: string): Promise<{
    readonly head: RunHead;
    readonly planJson: string;
    readonly records: readonly JournalRecord[];
    readonly summary: RunSummary;
  }>;
}

/** `,"crc":"0123abcd"}`: closes a line; the CRC-32C of the line's text without it. */
const CLOSING = /^(.*),"crc":"([0-9a-f]{8})"\}$/s;

export function encodeLine(records: readonly JournalRecord[]): string {
  const text = toJson(records.length === 1 ? records[0] : { records });
  return `${text.slice(0, -1)},"crc":"${checksum(text)}"}\n`;
}

function checksum(text: string): string {
  return crc32c(Buffer.from(text)).toString(16).padStart(8, '0');
}

/**
 * The records of a journal. Its last line may be cut off: the process died while it wrote it, so what it announces
 * was either not begun or is done again. A damaged line in the middle means that the file was changed: refused.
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
    // A last line with its newline but damaged inside can come from a power cut: blocks are not written in order.
    if (flushed === undefined && index === lines.length - 1 && tail === '') break;
    if (flushed === undefined) throw badJournal(runId, `line ${index + 1} is damaged`);
    records.push(...flushed);
    soundBytes += Buffer.byteLength(line) + 1;
  }
  const head = records[0];
  if (head === undefined || head.type !== 'run')
    throw badJournal(runId, 'its first line does not say which run it is');
  if (head.runId !== runId) throw badJournal(runId, `it belongs to run ${head.runId}`);
  return { head, records, soundBytes };
}

function decodeLine(line: string, runId: string): JournalRecord[] | undefined {
  const [, opening = '', crc] = CLOSING.exec(line) ?? [];
  const text = `${opening}}`;
  // A result is acted on: one flipped digit of a position must not come back as another position.
  if (checksum(text) !== crc) return undefined;
  const decoded = decodeJson(journalLineSchema, text);
  if (decoded.ok) return decoded.value;
  // The line is intact, so it must not be dropped as a torn write: resuming would then cut it off.
  throw new DrError('E_UNKNOWN_VERSION', {
    message: `The journal of run ${runId} was written by a newer version of vlog-dr. Nothing was changed.`,
    context: { runId },
  });
}

function badJournal(runId: string, what: string): DrError {
  return new DrError('E_BAD_JOURNAL', {
    message: `The journal of run ${runId} cannot be trusted: ${what}. What that run applied to the cluster stays applied; nothing was done now.`,
    context: { runId },
  });
}

/** What became of a run; `isAlive` says whether the process that holds its lock still lives. */
export function summarize(records: readonly JournalRecord[], head: RunHead, isAlive: boolean): RunSummary {
  const begun = new Set<string>();
  const done = new Set<string>();
  let end: RunSummary['state'] | undefined;
  for (const record of records) {
    if (record.type === 'begin') begun.add(record.step);
    if (record.type === 'done') done.add(record.step);
    if (record.type === 'end') end = record.outcome;
    if (record.type === 'resumed') end = undefined;
  }
  return {
    runId: head.runId,
    command: head.command,
    startedAt: head.at,
    state: end ?? (isAlive ? 'running' : 'killed'),
    stepsDone: done.size,
    stepsBegun: begun.size,
  };
}

/** The steps of a journal in the order in which they were first begun, with what last became of each. */
export function listSteps(records: readonly JournalRecord[]): StepReport[] {
  const steps = new Map<string, StepReport>();
  for (const record of records) {
    if (record.type === 'begin') {
      steps.set(record.step, { step: record.step, outcome: 'unfinished', startedAt: record.at });
    } else if (record.type === 'done' || record.type === 'failed') {
      const startedAt = steps.get(record.step)?.startedAt ?? record.at;
      const message = record.type === 'failed' ? { message: record.message } : {};
      steps.set(record.step, {
        step: record.step,
        outcome: record.type,
        startedAt,
        finishedAt: record.at,
        ...message,
      });
    }
  }
  return [...steps.values()];
}
