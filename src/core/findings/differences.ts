import type { Finding, FindingCode } from './finding.ts';

/** One way in which the cluster differs from its configuration file. */
export interface Difference {
  readonly subject: 'members' | 'nodes' | 'store' | 'cluster';
  /** Full sentences that say what differs, and which lines of the file or which task end the difference. */
  readonly message: string;
  /** Set if a backup has recorded that Restate's nodes use another store, and no node can confirm it now. */
  readonly isRecorded?: true;
}

export function reportDifferences(differences: readonly Difference[]): Finding[] {
  return differences.map(({ message }) => ({ code: 'CONFIG_OUTDATED', message }));
}

/** The advice of these findings is wrong if the nodes do not use the configured store. */
const ABOUT_THE_STORE: readonly FindingCode[] = [
  'METASTORE_LOST',
  'METASTORE_STALE',
  'METASTORE_UNREACHABLE',
  'SERVER_WAITING',
];

/** Adds the differences to the findings of a Restate cluster. A wrong store comes before any recovery of that store. */
export function withDifferences(findings: readonly Finding[], differences: readonly Difference[]): Finding[] {
  // A check reports a difference itself if it keeps the store from being read.
  const added = differences.filter(({ message }) => findings.every((one) => one.message !== message));
  const wrongStore = added.find(({ isRecorded }) => isRecorded);
  if (wrongStore === undefined || !findings.some(({ code }) => ABOUT_THE_STORE.includes(code)))
    return [...findings, ...reportDifferences(added)];
  return [
    { code: 'CONFIG_OUTDATED', severity: 'critical', message: wrongStore.message },
    ...findings.filter(({ code }) => code !== 'SERVER_WAITING'),
    ...reportDifferences(added.filter((one) => one !== wrongStore)),
  ];
}
