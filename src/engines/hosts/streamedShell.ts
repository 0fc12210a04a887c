import { spawn } from 'node:child_process';
import { createReadStream } from 'node:fs';
import type { Streams } from './driver.ts';
import {
  COMMAND_TIMEOUT_MS,
  OUTPUT_BEGINS,
  type Outcome,
  type ProgramOptions,
  watchProgram,
} from './program.ts';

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
    greeting = Buffer.concat([greeting, chunk]);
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
