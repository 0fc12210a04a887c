import { DrError } from '../../core/errors.ts';

/** A cluster as an operator can recognize it. On Restate, its id is its fingerprint. */
export interface DescribedCluster<Id extends string = string> {
  readonly clusterId: Id;
  readonly name: string;
  readonly description: string;
}

/** The operator must choose between the histories of several clusters. */
export class AmbiguousHistory extends DrError {
  readonly histories: readonly DescribedCluster[];

  constructor(problem: string, histories: readonly DescribedCluster[]) {
    const lines = histories.map(({ clusterId, description }) => `\n  --from ${clusterId}: ${description}`);
    super('E_USAGE', {
      message: `${problem}${lines.join('')}`,
      hint:
        'Repeat the command with the --from option of the history that your applications were using. ' +
        'For a rehearsal or a staging copy, also pass --as-copy. ' +
        'A playbook can ask this only at a terminal, so a script runs `restore` itself.',
      context: { histories },
    });
    this.histories = histories;
  }
}

export function describeAmbiguity(url: string, wanted: string): string {
  return `Several clusters in ${url} may hold the history that you mean, so ${wanted} is ambiguous.`;
}

export function describeUnknownHistory(url: string, from: string): string {
  return `--from takes the id of one cluster in ${url}, not ${JSON.stringify(from)}.`;
}
