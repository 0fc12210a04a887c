import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { main } from '../../src/main.ts';
import { RESULT_SCHEMAS, versionedSchema } from '../../src/schemas.ts';
import { mustBePasteable } from './printed.ts';

export interface InProcessOptions {
  readonly stdin?: string | Uint8Array;
  /** Makes stdout claim to be a terminal. */
  readonly isTerminal?: boolean;
  /** Makes stdin claim to be a terminal, so that the command asks questions and reads `stdin` as the answer. */
  readonly isAttended?: boolean;
  readonly env?: Readonly<Record<string, string | undefined>>;
  readonly cwd?: string;
  readonly signal?: AbortSignal;
}

/**
 * Runs `main` from the sources in this process. This is faster than a child process, and behaves the same
 * except for signals.
 */
export async function runMain(
  args: readonly string[],
  options: InProcessOptions = {},
): Promise<{ readonly code: number; readonly stdout: string; readonly stderr: string }> {
  const [stdin, stdout, stderr] = [new PassThrough(), new PassThrough(), new PassThrough()];
  stdin.end(options.stdin ?? '');
  const printed = Promise.all([text(stdout), text(stderr)]);
  const code = await main(args, {
    stdin: Object.assign(stdin, { isTTY: options.isAttended === true }),
    stdout: Object.assign(stdout, { isTTY: options.isTerminal === true }),
    stderr,
    env: options.env ?? {},
    cwd: options.cwd ?? process.cwd(),
    signal: options.signal ?? new AbortController().signal,
  });
  stdout.end();
  stderr.end();
  const [out, err] = await printed;
  mustBePasteable(args, out);
  mustBePasteable(args, err);
  return { code, stdout: out, stderr: err };
}

/** Parses the JSON on stdout and validates it against the schema that `vlog-dr schema NAME` prints. */
export function validated<T = Record<string, unknown>>(name: string, stdout: string): T {
  const schema = RESULT_SCHEMAS[name];
  if (schema === undefined) throw new Error(`there is no schema ${name}`);
  const value: unknown = JSON.parse(stdout);
  versionedSchema.parse(value);
  schema.parse(value);
  return value as T;
}
