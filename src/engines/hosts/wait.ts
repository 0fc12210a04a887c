import { ignorePortError, messageOf } from '../../core/errors.ts';
import type { Runtime } from '../../system/ports.ts';
import type { Diagnosis } from './driver.ts';

export interface Wait {
  /** Completes the sentence "Waiting for …". */
  readonly goal: string;
  readonly forMs: number;
  readonly everyMs: number;
  readonly signal?: AbortSignal;
  /** Rejects until the goal is reached. The error says what is still missing. */
  attempt(): Promise<void>;
  /** Asks the server's host, if vlog-dr can reach it. */
  readonly diagnose?: (() => Promise<Diagnosis>) | undefined;
  /** A sentence that says how to read the server's own errors, if vlog-dr cannot. */
  readonly advice?: string | undefined;
}

const REPORT_AFTER_MS = 5_000;
/** A wait that has nothing new to say still shows that it is alive. */
const REPEAT_AFTER_MS = 60_000;
const LONGEST_LOG_LINE = 400;

/**
 * Repeats an attempt, and reports what it is waiting for. Returns `undefined` on success.
 * Otherwise it returns the reason, when the time is up or as soon as the server is permanently down.
 */
export async function waitFor({ clock, reporter }: Runtime, wait: Wait): Promise<string | undefined> {
  const began = clock.now();
  let checkedAt = began;
  let reported = { at: began, error: '' };
  for (;;) {
    const error = await wait.attempt().then(() => undefined, messageOf);
    if (error === undefined) return undefined;
    const now = clock.now();
    const isLate = now - began > wait.forMs;
    if (isLate || now - checkedAt >= REPORT_AFTER_MS) {
      const diagnosis = wait.diagnose && (await ignorePortError(wait.diagnose));
      const logged = describeLog(diagnosis?.log ?? '');
      if (diagnosis?.isDown) return `it exited after it was started${logged}`;
      const reason = `${error.replace(/\.$/, '')}${logged}`;
      if (isLate) return reason;
      checkedAt = clock.now();
      if (error !== reported.error || now - reported.at >= REPEAT_AFTER_MS) {
        const seconds = Math.round((now - began) / 1_000);
        reporter.note(`Waiting for ${wait.goal} (${seconds} s): ${reason}. ${wait.advice ?? ''}`.trimEnd());
        reported = { at: now, error };
      }
    }
    await clock.sleep(wait.everyMs, wait.signal);
  }
}

/** The most serious kind comes first. etcd 3.4 marks its levels with `C |` and `E |`. */
const LOG_LEVELS = [/fatal|panic| C \| /i, /error|exception| E \| /i, /warn|fail/i];

function describeLog(log: string): string {
  const lines = log.split('\n').filter((line) => line.trim() !== '' && !/^\s+at /.test(line));
  const [error] = LOG_LEVELS.flatMap((level) => lines.findLast((line) => level.test(line)) ?? []);
  const line = error ?? lines.at(-1);
  if (line === undefined) return '';
  const kind = error === undefined ? 'log line' : 'error';
  return `; its last ${kind} is "${line.trim().slice(0, LONGEST_LOG_LINE)}"`;
}
