import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { createReadStream } from 'node:fs';
import { type Readable, Writable } from 'node:stream';
import { PortError } from '../../core/errors.ts';
import { INPUT_LIMITS, tooLarge } from '../../core/limits.ts';
import type { Streams } from './driver.ts';

export interface Outcome {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

interface ProgramOptions {
  readonly input?: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly cwd?: string;
}

/** Longer than any graceful shutdown. It only keeps a hung command from blocking a recovery forever. */
export const COMMAND_TIMEOUT_MS = 10 * 60_000;
/** Shell start-up files may print text, so a command's own output follows this line. */
export const OUTPUT_BEGINS = 'vlog-dr output begins';
/** How long to wait for more output from a program that has exited. */
const DRAIN_MS = 2_000;

/** Runs a program on this machine, without a shell. */
export async function runProgram(
  [program = '', ...args]: readonly string[],
  { input = '', env, cwd }: ProgramOptions = {},
): Promise<Outcome> {
  const child = spawn(program, args, { env: { ...process.env, ...env }, cwd });
  const timer = setTimeout(() => child.kill('SIGKILL'), COMMAND_TIMEOUT_MS);
  // The program may exit without reading its input. Its exit code reports the failure.
  child.stdin.on('error', () => {}).end(input);
  const stdout = collect(child, child.stdout);
  try {
    return { ...(await watchProgram(child, program)), stdout: stdout.text(program) };
  } finally {
    clearTimeout(timer);
  }
}

/** Waits until a program has exited and its output has been read. The caller must read its `stdout`. */
async function watchProgram(
  child: ChildProcessWithoutNullStreams,
  program: string,
): Promise<Omit<Outcome, 'stdout'>> {
  const stderr = collect(child, child.stderr);
  const code = await new Promise<number | null>((resolve, reject) => {
    child.once('exit', resolve).once('error', (cause: NodeJS.ErrnoException) => {
      const message = `cannot run the program (${cause.code})`;
      reject(new PortError('notFound', { subject: program, message, cause }));
    });
  });
  await Promise.all([drain(child.stdout), drain(child.stderr)]);
  return { code, stderr: stderr.text(program) };
}

function collect(child: ChildProcessWithoutNullStreams, pipe: Readable): OutputCollector {
  const collector = new OutputCollector(() => {
    child.kill('SIGKILL');
    pipe.destroy();
  });
  pipe.on('data', (chunk) => collector.write(chunk));
  return collector;
}

/** Holds what a program prints, and calls `stop` if that exceeds the limit. */
export class OutputCollector extends Writable {
  readonly #stop: () => void;
  readonly #chunks: Buffer[] = [];
  #bytes = 0;

  constructor(stop: () => void) {
    super();
    this.#stop = stop;
  }

  override _write(chunk: Buffer, _: BufferEncoding, done: () => void): void {
    this.#bytes += chunk.length;
    if (this.#bytes > INPUT_LIMITS.programOutputBytes) this.#stop();
    else this.#chunks.push(chunk);
    done();
  }

  text(subject: string): string {
    if (this.#bytes <= INPUT_LIMITS.programOutputBytes) return Buffer.concat(this.#chunks).toString();
    const { message } = tooLarge(INPUT_LIMITS.programOutputBytes, 'its output');
    throw new PortError('outcomeUnknown', { subject, message, isTransient: false });
  }
}

/**
 * The pipe may never close, because a hook can leave a server running that has inherited it, and so can ssh's
 * `ControlPersist`.
 */
async function drain(pipe: Readable): Promise<void> {
  if (pipe.closed) return;
  let wasResumed = false;
  const timer = setTimeout(() => {
    wasResumed = false;
    // After a stall of this process, timers run before the output that has arrived meanwhile is read.
    // A pipe is paused while a slow reader has not taken the program's last output yet.
    setImmediate(() => (wasResumed || pipe.isPaused() ? timer.refresh() : pipe.destroy()));
  }, DRAIN_MS);
  pipe.on('resume', () => {
    wasResumed = true;
    timer.refresh();
  });
  await new Promise((resolve) => pipe.once('close', resolve));
  clearTimeout(timer);
}

/** Returns the output of a command that succeeded, and throws otherwise. */
export function requireSuccess(subject: string, { code, stdout, stderr }: Outcome): string {
  if (code === 0) return stdout;
  const status = code === null ? 'was killed or timed out' : `exited with ${code}`;
  const message = [status, lastLines(stderr)].filter(Boolean).join(': ');
  throw new PortError('outcomeUnknown', { subject, message, isTransient: false });
}

export function lastLines(output: string): string {
  return output.trim().split(/\r?\n/).slice(-3).join(' ').slice(-500);
}

/**
 * Prepares a script for a shell that reads it from standard input. The shell runs nothing until it has read
 * the closing brace, so a broken connection cannot run half of a command.
 */
export function asInput(script: string): string {
  return `{\n${script}\n} </dev/null\n`;
}

/**
 * Passes a script to a program that runs `sh`, and connects the script to `streams`. The outcome's `stdout`
 * ends with the line `OUTPUT_BEGINS` if the script was started.
 *
 * The script and its input share one pipe, and a shell may read ahead. The input is therefore sent only after
 * the shell has printed that line, which shows that it has read the whole script.
 */
export async function runStreamedShell(
  [program = '', ...args]: readonly string[],
  script: string,
  { inputFile, output }: Streams,
  { env, cwd }: ProgramOptions = {},
): Promise<Outcome> {
  const child = spawn(program, args, { env: { ...process.env, ...env }, cwd });
  const timer = setTimeout(() => child.kill('SIGKILL'), COMMAND_TIMEOUT_MS);
  const marker = `${OUTPUT_BEGINS}\n`;
  let greeting = Buffer.alloc(0);
  let input: ReturnType<typeof createReadStream> | undefined;
  const connect = (rest: Buffer): void => {
    // A transfer may take any time, as long as it makes progress.
    child.stdout.on('data', () => timer.refresh());
    if (output !== undefined) {
      output.write(rest);
      child.stdout.pipe(output, { end: false });
      output.once('close', () => {
        child.stdout.destroy();
        child.kill('SIGKILL');
      });
    }
    if (inputFile === undefined) return void child.stdin.end();
    input = createReadStream(inputFile);
    input.on('data', () => timer.refresh()).once('error', () => child.stdin.end());
    input.pipe(child.stdin);
  };
  const awaitMarker = (chunk: Buffer): void => {
    // The marker may span two chunks. Nothing before it is needed.
    greeting = Buffer.concat([greeting.subarray(-marker.length), chunk]);
    const at = greeting.indexOf(marker);
    if (at < 0) return;
    child.stdout.off('data', awaitMarker);
    connect(greeting.subarray(at + marker.length));
    greeting = greeting.subarray(0, at + marker.length);
  };
  child.stdout.on('data', awaitMarker);
  // The script may exit without reading its input. The shell must then exit too, or it would run that input.
  child.stdin.on('error', () => {}).write(`{\necho '${OUTPUT_BEGINS}'\n${script}\nexit\n}\n`);
  const ended = watchProgram(child, program);
  try {
    return { ...(await ended), stdout: greeting.toString() };
  } finally {
    clearTimeout(timer);
    input?.destroy();
  }
}
