import { type CliResult, runCli, startCli } from '../cli.ts';
import { realClock } from '../realClock.ts';
import type { FaultProxy } from '../s3/faultProxy.ts';
import { SeededRandom } from '../seededRandom.ts';
import { toScreen } from './operator.ts';
import type { SweepTrial } from './scenario.ts';

/** What happens to a running plan. */
export interface Interruption {
  readonly signal: 'SIGINT' | 'SIGKILL';
  /** The time for which the step runs before the signal. */
  readonly afterMs: number;
  /** Begins a fault just before the step, and returns the function that ends it after the signal. */
  readonly beginFault?: () => () => void;
}

/** Names the moment after a step. Only the last step needs it, because no other step begins then. */
const AFTER = 'the moment after ';

/** The plan was applied to its end without the step, which it lists as "if needed". */
export class StepNotReached extends Error {
  /** The steps that the run did need. */
  readonly needed: readonly string[];

  constructor(step: string, needed: readonly string[]) {
    super(`"${step}" was not needed`);
    this.needed = needed;
  }
}

async function listStepsOfLastRun(command: readonly string[]): Promise<string[]> {
  const config = command.slice(command.indexOf('--config')).slice(0, 2);
  const ask = async (...args: string[]) => JSON.parse((await runCli([...args, ...config, '--json'])).stdout);
  const { steps } = await ask('runs', 'show', (await ask('runs', 'list')).runs.at(-1).runId);
  return steps.flatMap(({ step }) => [step, AFTER + step]);
}

/** Lists the steps of any command's plan, so that a new step is covered without a change to the tests. */
export async function listPlannedSteps(
  command: readonly string[],
  run: (args: readonly string[]) => Promise<CliResult> = runCli,
): Promise<string[]> {
  const { stdout } = await run([...command, '--json']);
  const { decision, actions } = JSON.parse(stdout) as { decision?: string; actions: { step: string }[] };
  if (decision === 'refuse' || !actions?.length) throw new Error(`the plan cannot be applied: ${stdout}`);
  return [...actions.map(({ step }) => step), AFTER + actions.at(-1).step];
}

/** Applies a command's plan, and interrupts it in a step. Returns the screen that the operator is left with. */
export async function interruptAt(
  command: readonly string[],
  step: string,
  { signal, afterMs, beginFault }: Interruption,
): Promise<string> {
  const [type, name] = step.startsWith(AFTER) ? ['done', step.slice(AFTER.length)] : ['begin', step];
  const running = startCli([...command, '--apply', '--yes'], {
    holdAtRecord: 1,
    env: { TEST_AT_RECORD_LIKE: `"type":"${type}","step":${JSON.stringify(name)}` },
  });
  if (!(await running.held)) {
    const result = await running.ended;
    if (result.code === 0 || result.code === 3)
      throw new StepNotReached(step, await listStepsOfLastRun(command));
    throw new Error(`"${step}" did not begin: ${toScreen(result)}`);
  }
  const endFault = beginFault?.();
  if ((afterMs > 0 && type === 'begin') || signal === 'SIGINT') running.goOn();
  await Promise.race([realClock.sleep(afterMs), running.ended]);
  running.kill(signal);
  const result = await running.ended.finally(endFault);
  // A killed command stands for a lost terminal.
  return signal === 'SIGKILL' ? '' : toScreen(result);
}

const STALL_MS = 1_000;

/** Half of the signals arrive just before the step, and the others while it runs. */
export function drawInterruption(
  repository: Pick<FaultProxy, 'stall'>,
  { mishap, seed }: SweepTrial,
  mostMs = 300,
): Interruption {
  const random = new SeededRandom(seed);
  const afterMs = random.below(2) * random.below(mostMs);
  if (mishap === 'stalled repository')
    return { signal: 'SIGINT', afterMs: STALL_MS + afterMs, beginFault: () => repository.stall() };
  return { signal: mishap === 'Ctrl-C' ? 'SIGINT' : 'SIGKILL', afterMs };
}
