import { expect } from 'vitest';
import type { Allowance } from '../../../src/lab/sandbox/restate/bank/judge.ts';
import { expectContinued } from '../restate.ts';
import { drawInterruption, interruptAt, listPlannedSteps } from './interrupt.ts';
import { obey } from './operator.ts';
import { RestateWorkplace } from './restateWorkplace.ts';
import type { Mishap, Scenario, SweepTrial } from './scenario.ts';

export interface Situation {
  readonly name: string;
  readonly metaStore?: 'etcd';
  /** Trials cost a third as much on one node, so that is the default. */
  readonly nodes?: number;
  /** Causes the situation while the bank is under load. Returns the command that it needs, and the loss. */
  cause(workplace: RestateWorkplace): Promise<{ command: readonly string[]; allowance?: Allowance }>;
}

/** Runs the trials of one situation. They share a cluster for as long as each leaves it healthy. */
export class RestateScenario implements Scenario {
  readonly name: string;
  readonly programs: readonly string[];
  readonly mishaps: readonly Mishap[] = ['kill', 'Ctrl-C', 'stalled repository'];
  readonly #situation: Situation;
  #workplace: RestateWorkplace | undefined;

  constructor(situation: Situation) {
    this.#situation = situation;
    this.name = situation.name;
    this.programs = ['s3', ...(situation.metaStore ? [situation.metaStore] : [])];
  }

  async run(trial: SweepTrial): Promise<void> {
    const { metaStore = 'builtin', nodes = 1 } = this.#situation;
    this.#workplace ??= await RestateWorkplace.up(metaStore, nodes);
    try {
      await runTrial(this.#workplace, this.#situation, trial);
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  async close(): Promise<void> {
    await this.#workplace?.close();
    this.#workplace = undefined;
  }
}

async function runTrial(workplace: RestateWorkplace, situation: Situation, trial: SweepTrial): Promise<void> {
  const { sandbox, config, gate } = workplace;
  await sandbox.until(sandbox.startLoad(), 10);
  const truth = await sandbox.chains();
  const { command: typed, allowance } = await situation.cause(workplace);
  const command = [...typed, '--config', config];
  const step = trial.chooseStep(await listPlannedSteps(command, (args) => workplace.run(args)));
  const screen = await interruptAt(command, step, drawInterruption(gate, trial));
  const transcript = [`interrupted in "${step}"`, ...(await obey(workplace, config, screen))].join('\n');
  if (process.env.OBEY_VERBOSE) console.info(transcript);
  expect(transcript).not.toContain('E_UNEXPECTED');
  if (['rebuild-metastore', 'force-new-cluster'].includes(typed[0]))
    expectContinued(await sandbox.chains(), truth);
  await sandbox.check(allowance);
}
