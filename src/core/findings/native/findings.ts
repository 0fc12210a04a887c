import { deferToDivergence, findDivergence } from '../divergence.ts';
import { type Finding, type FindingCode, worstFirst } from '../finding.ts';
import { isSplit } from '../metaStore.ts';
import { accessChecks } from './checks/access.ts';
import { backupChecks } from './checks/backups.ts';
import { configuredCopyChecks } from './checks/configuredCopies.ts';
import { lastLogletChecks } from './checks/lastLoglet.ts';
import { metaStoreChecks } from './checks/metaStore.ts';
import { missingLogChecks } from './checks/missingLogs.ts';
import { pathChecks } from './checks/paths.ts';
import { recoveryChecks } from './checks/recovery.ts';
import { rollbackChecks } from './checks/rollback.ts';
import { segmentChecks } from './checks/segments.ts';
import { serverChecks } from './checks/servers.ts';
import { shortCopyChecks } from './checks/shortCopies.ts';
import { metaStoreStartedEmpty } from './checks/startedEmpty.ts';
import type { ClusterState, LogState } from './clusterState.ts';

const CHECKS = [
  ...metaStoreChecks,
  ({ metaStore }: ClusterState) => findDivergence(metaStore),
  metaStoreStartedEmpty,
  ...missingLogChecks,
  ...accessChecks,
  ...recoveryChecks,
  ...rollbackChecks,
  ...serverChecks,
  ...lastLogletChecks,
  ...configuredCopyChecks,
  ...pathChecks,
  ...shortCopyChecks,
  ...segmentChecks,
  ...backupChecks,
];

/** Returns all findings, worst first. It is pure: the same state gives the same list. */
export function runChecks(state: ClusterState): Finding[] {
  const findings = deferToDivergence(CHECKS.flatMap((check) => check(state))).sort(worstFirst);
  if (findings.some(({ code }) => code === 'METASTORE_STARTED_EMPTY'))
    return findings.flatMap(deferToNewCluster);
  return isSplit(state.metaStore) ? findings.filter(({ code }) => !DEPEND_ON_ENDPOINT.has(code)) : findings;
}

/** The usual remedies would fill the empty cluster, start an old member beside it, or blame the credentials. */
function deferToNewCluster(finding: Finding): Finding[] {
  if (finding.code === 'METASTORE_ACCESS_FAILED' || finding.code === 'METASTORE_DEGRADED') return [];
  return [finding.code === 'METASTORE_LOST' ? { ...finding, next: null, playbook: null } : finding];
}

/**
 * While the MetaStore is split, these findings describe only the side that happened to answer, and their
 * remedies would write to that side.
 */
const DEPEND_ON_ENDPOINT: ReadonlySet<FindingCode> = new Set<FindingCode>([
  'METASTORE_LOST',
  'METASTORE_STALE',
  'METASTORE_UNREACHABLE',
  'METASTORE_DEGRADED',
  'BACKUP_MISSING',
  'BACKUP_BEHIND',
]);

/** While one of these findings is present, the correct contents of a segment are unknown. */
const BARRING: ReadonlySet<FindingCode> = new Set<FindingCode>([
  'METASTORE_LOST',
  'METASTORE_STALE',
  'REGISTER_UNREADABLE',
  'FORK',
  'CONTRADICTION',
  'DESCRIPTORS_DIFFER',
  'BACKUP_DIFFERS',
]);

/** These findings bar every log, because the chain depends on the member that is asked. */
const BARRING_ALL: ReadonlySet<FindingCode> = new Set<FindingCode>(['METASTORE_SPLIT', 'METASTORE_DIVERGED']);

export function isUsable(log: LogState, findings: readonly Finding[]): boolean {
  const isBarred = findings.some(
    ({ code, logId }) => BARRING_ALL.has(code) || (BARRING.has(code) && logId === log.logId),
  );
  return log.register !== undefined && !isBarred;
}

/** Lists the reasons why the data must not be changed, as full sentences. */
export function barred({ observation }: ClusterState, findings: readonly Finding[]): string[] {
  if (!observation.registerReadable)
    return ['The MetaStore does not answer, so the ends of the segments are not certain.'];
  return findings.filter(({ code }) => BARRING.has(code) || BARRING_ALL.has(code)).map((one) => one.message);
}
