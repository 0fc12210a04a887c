import type { Assessment } from '../assessment.ts';
import { groupByCause, reportFinding } from '../causes.ts';
import { deferToDivergence, findDivergence } from '../divergence.ts';
import { type Finding, type FindingCode, hasProblem, worstFirst } from '../finding.ts';
import { backupChecks } from './checks/backups.ts';
import { copyChecks } from './checks/copies.ts';
import { logChecks } from './checks/logs.ts';
import { metaStoreChecks } from './checks/metaStore.ts';
import { nodeChecks } from './checks/nodes.ts';
import { placementBlocked } from './checks/placement.ts';
import { lsnsShifted } from './checks/shiftedLsns.ts';
import type { RestateState } from './clusterState.ts';

const CHECKS = [
  ...metaStoreChecks,
  ...nodeChecks,
  ...logChecks,
  placementBlocked,
  lsnsShifted,
  ...copyChecks,
  ...backupChecks,
];

/** Returns all findings, worst first. It is pure: the same state gives the same list. */
export function runRestateChecks(state: RestateState): Finding[] {
  const findings = [...findDivergence(state.metaStore), ...CHECKS.flatMap((check) => check(state))];
  return deferToDivergence(findings).sort(worstFirst);
}

/** Converts the findings to the part of the report that lists them and advises the operator. */
export function reportFindings(found: readonly Finding[]): Pick<Assessment, 'findings' | 'causes' | 'next'> {
  // The default playbooks and commands of the catalogue apply only to native clusters.
  const findings = found.map((finding) => reportFinding({ playbook: null, next: null, ...finding }));
  // For Restate, `seal` and `reconfigure` take one log at a time, so each cause gets the command for its
  // first log.
  const causes = groupByCause(findings).map((cause) => ({
    ...cause,
    next: findings.find(({ code, next }) => code === cause.code && next !== null)?.next ?? null,
  }));
  return { findings, causes, next: chooseNext(findings) };
}

/** If one of these findings has no command, the operator must decide before any lesser finding is resolved. */
const NEED_DECISION: ReadonlySet<string> = new Set<FindingCode>([
  'METASTORE_SPLIT',
  'PARTITION_BROKEN',
  'LSNS_SHIFTED',
  'PLACEMENT_BLOCKED',
]);

/** The finding, if any, which says that the store is not this cluster's. No command helps until that is corrected. */
export function findWrongStore(findings: Assessment['findings']): Assessment['findings'][number] | undefined {
  return findings.find(
    ({ code, severity }) =>
      code === 'METASTORE_TAKEN' || (code === 'CONFIG_OUTDATED' && severity === 'critical'),
  );
}

function chooseNext(findings: Assessment['findings']): Assessment['next'] {
  if (findWrongStore(findings) !== undefined) return null;
  // No other advice holds while the addresses lead to several clusters.
  const split = findings.filter(({ code }) => code === 'WRONG_CLUSTER' || code === 'METASTORE_SPLIT');
  for (const { severity, code, playbook, next } of [...split, ...findings]) {
    if (severity !== 'info' && next !== null) return { command: next, playbook, because: code };
    if (NEED_DECISION.has(code)) return null;
  }
  return null;
}

export function judgeCluster(
  servers: Assessment['logServers'],
  findings: readonly Finding[],
): Assessment['verdict'] {
  const isLost = findings.some(({ code }) =>
    ['CLUSTER_LOST', 'CLUSTER_REPLACED', 'METASTORE_TAKEN'].includes(code),
  );
  const isSilent = servers.every(
    ({ state, node }) => state === 'unreachable' && node?.accessFailure === undefined,
  );
  if (!isLost && isSilent) return 'unreachable';
  return hasProblem(findings) ? 'attention' : 'ok';
}
