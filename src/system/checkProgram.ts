import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { causeOf, DrError } from '../core/errors.ts';

const TIMEOUT_MS = 60_000;

interface Failed {
  readonly code?: number | string | null;
  readonly signal?: string | null;
  readonly killed?: boolean;
  readonly stdout?: string;
  readonly stderr?: string;
}

/**
 * Runs a program with arguments that only print its version, and returns the output. A file that exists may still
 * be built for another system, so this throws `E_PROGRAM_MISSING` with the message of the loader or the program.
 */
export async function checkProgram(
  program: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv = process.env,
): Promise<string> {
  try {
    const options = { env, timeout: TIMEOUT_MS, killSignal: 'SIGKILL' } as const;
    return (await promisify(execFile)(program, args, options)).stdout;
  } catch (cause) {
    throw new DrError('E_PROGRAM_MISSING', {
      message: `Cannot run ${program}: ${causeOf(explain(cause as Failed))}`,
      hint: "Install a build for this machine's operating system and processor, with the libraries that it needs.",
      context: { program },
      cause,
    });
  }
}

function explain({ code, signal, killed, stdout = '', stderr = '' }: Failed): string {
  if (code === 'ENOENT')
    return 'the file does not exist, or the loader or interpreter that it names is missing';
  if (typeof code === 'string') return `the system refuses to start it (${code})`;
  if (killed) return `it did not print its version within ${TIMEOUT_MS / 1000} seconds`;
  // Java reports some failures on its standard output.
  return stderr.trim() || stdout.trim() || `it ended with ${signal ?? `exit code ${code}`}`;
}
