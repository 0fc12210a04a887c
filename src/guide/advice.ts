import { nextAfterAssess } from '../commands/assess/text.ts';
import type { Assessment } from '../core/findings/assessment.ts';
import { groupByCause } from '../core/findings/causes.ts';
import { isDivergence } from '../core/findings/divergence.ts';
import { findRemedy, isDiagnostic } from '../core/findings/remedies.ts';
import { isStoppedBySetting } from '../core/findings/restate/checks/placement.ts';
import { listOf } from '../core/text.ts';
import { fitting, reasonsFor } from './choose.ts';
import type { Playbook } from './format.ts';

/** Shows the problems and their remedy, for a cluster that no playbook fits. */
export function adviseWithoutPlaybook(assessment: Assessment): string {
  const problems = groupByCause(assessment.findings.filter(({ severity }) => severity !== 'info'));
  const { next } = assessment;
  // The guide has ruled out the playbook that `assess` names as an alternative to its command.
  const advice = nextAfterAssess({ ...assessment, next: next && { ...next, playbook: null } });
  return listOf(
    ...problems.map(({ code, message }) => `  - ${code}: ${message}`),
    next?.command.verb !== 'playbook run' && 'No playbook fits.',
    `Next: ${advice}`,
  ).join('\n');
}

/**
 * Other plans are refused while etcd's members differ or a setting of Restate stops a log, and `verify` is refused
 * while a native restore lacks logs.
 */
export function blocksPlaybooks({ cluster, findings }: Assessment): boolean {
  const isRestoring = findings.some(
    ({ code, severity }) => code === 'RESTORE_UNFINISHED' && severity === 'critical',
  );
  return (
    findings.some(isDivergence) ||
    isStoppedBySetting(findings) ||
    (isRestoring && cluster.engine === 'native')
  );
}

/** Warns if the playbooks that fit are all for lesser problems than the worst one. */
export function adviseBeforePlaybook(
  playbooks: readonly Playbook[],
  assessment: Assessment,
): string | undefined {
  const [worst] = assessment.findings;
  if (worst?.severity !== 'critical' || worst.playbook !== null) return undefined;
  if (fitting(playbooks, assessment).some((one) => reasonsFor(one, assessment).includes(worst)))
    return undefined;
  const command = worst.next === null ? '' : ` Run \`${worst.next}\`.`;
  return `No playbook covers ${worst.code}, so deal with that first. ${worst.message}${command}\n`;
}

/** The guide is not advised if it would only propose the playbook that has just left these findings. */
export function adviseAfterPlaybook(
  finished: Playbook,
  playbooks: readonly Playbook[],
  assessment: Assessment,
): string {
  const proposed = fitting(playbooks, assessment).find(({ severity }) => severity !== 'planned');
  if (proposed !== undefined && proposed.id !== finished.id) return '`vlog-dr guide`';
  const { next } = assessment;
  if (next?.playbook !== finished.id) return nextAfterAssess(assessment);
  const remedy = isDiagnostic(next.command) ? findRemedy(next.because) : undefined;
  return remedy ?? nextAfterAssess({ ...assessment, next: { ...next, playbook: null } });
}
