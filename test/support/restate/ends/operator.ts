import { join } from 'node:path';
import { inputArguments, type MissingInput } from '../../../../src/core/missingInput.ts';
import type { CliResult } from '../../cli.ts';
import type { RestateSandbox } from '../../restate.ts';
import { ETCD_SNAPSHOT, type History } from './disks.ts';
import type { Recovery } from './scenario.ts';

/** The fields that a plan and the result of its application have in common. */
export interface Report {
  readonly verdict: string;
  readonly needs: readonly string[];
  readonly inputs?: readonly MissingInput[];
  readonly logs: readonly {
    readonly logId: string;
    readonly verdict: string;
    readonly problems: string[];
    readonly undecided?: string[];
    readonly toCopy?: { readonly logletId: string; readonly to: string };
  }[];
}

export const REBUILD = ['rebuild-metastore', '--from-loglets'];

export function buildCommand({ command }: Recovery, disks: string): string[] {
  return command === 'rebuild-metastore' ? REBUILD : [command, '--snapshot', join(disks, ETCD_SNAPSHOT)];
}

export function isAboutLog(consent: string): boolean {
  return /^--accept-(unproven|loss) (\d+|all)$/.test(consent);
}

/** An operator who knows the cluster's settings, but not its chains. */
export class Operator {
  /** The duration of all applications so far. */
  applyMs = 0;
  readonly #sandbox: RestateSandbox;
  readonly #history: History;
  readonly #stated: string[] = [];

  constructor(sandbox: RestateSandbox, history: History, config?: string) {
    if (config !== undefined) this.#stated.push('--config', config);
    this.#sandbox = sandbox;
    this.#history = history;
  }

  /** Returns the plan of a command, after supplying the values that it cannot do without. */
  async plan(command: readonly string[]): Promise<Report> {
    const plan = parseReport(await this.#run(command));
    const missing = (plan.inputs ?? []).filter(({ ifOmitted }) => ifOmitted === undefined);
    if (missing.length === 0) return plan;
    for (const input of missing) this.#stated.push(...inputArguments(input, this.#answer(input)));
    return await this.plan(command);
  }

  async apply(command: readonly string[], consents: readonly string[]): Promise<CliResult> {
    const startedAt = performance.now();
    const result = await this.#run([
      ...command,
      ...consents.flatMap((flag) => flag.split(' ')),
      '--apply',
      '--yes',
    ]);
    this.applyMs += performance.now() - startedAt;
    return result;
  }

  #answer({ flag, subject, question }: MissingInput): string {
    const answer = flag === '--node' ? String(this.#history.nodeIds[subject]) : '{node: 2}';
    const isRepeated = this.#stated.includes(flag === '--node' ? `${subject}=${answer}` : flag);
    if (isRepeated || !['--node', '--replication'].includes(flag))
      throw new Error(`Unexpected question: ${question}`);
    return answer;
  }

  /** The long timeout keeps a slow node from counting as unreachable. */
  #run(args: readonly string[]): Promise<CliResult> {
    const { END_BIN: bin } = process.env;
    const all = [...args, ...this.#stated, '--request-timeout', '20000', '--json'];
    return this.#sandbox.cli.run(all, bin === undefined ? {} : { bin });
  }
}

export function parseReport({ code, stdout, stderr }: CliResult): Report {
  const report = stdout === '' ? {} : JSON.parse(stdout);
  if (report.verdict === undefined)
    throw new Error(`No verdict, and exit code ${code}:\n${stdout}\n${stderr}`);
  return report;
}
