import { expect } from 'vitest';
import { chooseExit } from '../../../src/commands/assess/command.ts';
import { assess } from '../../../src/commands/assess/native.ts';
import { assessText, nextAfterAssess } from '../../../src/commands/assess/text.ts';
import { toJson } from '../../../src/core/codec/common.ts';
import type { CliResult } from '../cli.ts';
import { payloads, type TestCluster, texts } from '../cluster.ts';
import { openFindings } from '../followAdvice.ts';
import { operationsOn } from '../recovery.ts';
import type { RemedyCase, RemedyLab } from './followNext.ts';

/** A native cluster in memory, for remedies that consist only of an operator's tasks. */
export class MemoryLab implements RemedyLab {
  readonly cluster: TestCluster;
  readonly #acknowledged: string[] = [];

  constructor(cluster: TestCluster) {
    this.cluster = cluster;
  }

  async run([verb, ...flags]: readonly string[]): Promise<CliResult> {
    if (verb !== 'assess') throw new Error(`${verb} needs a cluster of real processes`);
    const assessment = await assess(operationsOn(this.cluster));
    const stdout = flags.includes('--json')
      ? toJson(assessment)
      : `${assessText(assessment)}\nNext: ${nextAfterAssess(assessment)}\n`;
    return { code: chooseExit(assessment), signal: null, stdout, stderr: '' };
  }

  file(name: string): string {
    throw new Error(`${name} needs a cluster of real processes`);
  }

  async addSegment(): Promise<void> {
    const text = `entry ${this.#acknowledged.length}`;
    await this.cluster.client().reconfigure();
    await this.cluster.client().append(payloads(text));
    this.#acknowledged.push(text);
  }

  limitRegisters(bytes: number): void {
    const { metaStore } = this.cluster;
    Object.assign(metaStore, {
      description: { ...metaStore.description, registerLimit: { of: 'etcd', bytes } },
    });
  }

  async assertNothingLost(): Promise<void> {
    expect(await texts(this.cluster.client())).toEqual(this.#acknowledged);
  }
}

export const MEMORY_CASES: readonly RemedyCase<MemoryLab>[] = [
  // With the smallest limit that the configuration allows, a real etcd needs about 1,500 reconfigurations.
  {
    accident: 'a log is reconfigured until its chain fills half of the register',
    codes: ['REGISTER_FILLING'],
    cause: async (lab) => {
      lab.limitRegisters(2_000);
      while ((await openFindings(operationsOn(lab.cluster))).length === 0) await lab.addSegment();
    },
    tasks: [[/Raise the MetaStore's size limit/, async (lab) => lab.limitRegisters(1_500_000)]],
    check: (lab) => lab.addSegment(),
  },
];
