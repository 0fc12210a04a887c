import { request } from 'undici';
import { DrError } from '../../core/errors.ts';
import { isMajority } from '../../core/placement/tolerance.ts';
import { readText } from '../../system/input.ts';
import { LocalProcesses } from '../../system/localProcesses.ts';
import { BIN } from '../../system/machine.ts';
import type { Clock } from '../../system/ports.ts';
import { processIn, processState, startInBackground } from '../../system/processes.ts';
import { pollUntil } from '../../system/retry.ts';
import { paths, type Sandbox, type Startable } from './layout.ts';

const ASK_MS = 1_000;
const STARTING = { forMs: 60_000, everyMs: 20 };

interface Start {
  readonly args: readonly string[];
  /** The program to run. The default is vlog-dr itself. */
  readonly program?: { readonly path: string; readonly env: NodeJS.ProcessEnv };
  readonly ready: () => Promise<boolean>;
}

type MemberState = 'running' | 'paused' | 'stopped';

/**
 * Starts a member in the background, records the process so that later commands can find it, and polls until
 * it is ready.
 */
export async function startProcess(
  { sandbox, clock }: Pick<Startable, 'sandbox' | 'clock'>,
  id: string,
  { args, program, ready }: Start,
): Promise<void> {
  const { dir } = sandbox;
  const { path, env } = program ?? { path: process.execPath, env: process.env };
  const all = program === undefined ? [BIN, ...args] : args;
  const options = { file: paths.process(dir, id), output: paths.output(dir, id), cwd: dir, env };
  const ended = () => failedStart(dir, id, 'exited immediately after it was started');
  if (!(await startInBackground(path, all, options))) throw await ended();
  const isReady = await pollUntil(clock, STARTING, async () => {
    if (await ready()) return true;
    if ((await readState(sandbox, id)).state === 'stopped') throw await ended();
    return false;
  });
  if (!isReady) throw await failedStart(dir, id, 'does not answer');
}

export async function readState({ dir }: Sandbox, id: string): Promise<{ state: MemberState; pid?: number }> {
  const identity = await processIn(paths.process(dir, id));
  const state = await processState(identity);
  return identity === undefined || state === 'gone' ? { state: 'stopped' } : { state, pid: identity.pid };
}

/** Gives the member `graceMs` to exit, then kills it, and resolves when it is gone. */
export function killProcess({ dir }: Sandbox, id: string, clock: Clock, graceMs = 0): Promise<void> {
  return new LocalProcesses(paths.processes(dir), clock).stop(id, graceMs);
}

export async function answers(url: string): Promise<boolean> {
  try {
    const timeouts = { headersTimeout: ASK_MS, bodyTimeout: ASK_MS };
    const { statusCode, body } = await request(url, timeouts);
    await body.dump();
    return statusCode === 200;
  } catch {
    return false;
  }
}

async function failedStart(dir: string, id: string, what: string): Promise<DrError> {
  const file = paths.output(dir, id);
  const message = (await readText(file).catch(() => '')).trim().split('\n').slice(-6).join('\n');
  return new DrError('E_UNREACHABLE', {
    message: `${id} ${what}. Its data directory is unchanged.${message === '' ? '' : `\n${message}`}`,
    hint: `Its output is in ${file}.`,
    context: { id, output: file },
  });
}

export async function isMajorityRunning(
  sandbox: Sandbox,
  members: readonly { id: string }[],
): Promise<boolean> {
  const states = await Promise.all(members.map(({ id }) => readState(sandbox, id)));
  return isMajority(states.filter(({ state }) => state === 'running').length, members.length);
}
