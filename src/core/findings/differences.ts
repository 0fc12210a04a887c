import type { Finding } from './finding.ts';

/** One way in which the cluster differs from its configuration file. */
export interface Difference {
  readonly subject: 'members' | 'nodes' | 'store' | 'cluster';
  /** Full sentences that say what differs, and which lines of the file or which task end the difference. */
  readonly message: string;
}

export function reportDifferences(differences: readonly Difference[]): Finding[] {
  return differences.map(({ message }) => ({ code: 'CONFIG_OUTDATED', message }));
}
