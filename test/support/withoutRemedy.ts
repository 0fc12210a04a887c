import type { ReportedFinding } from '../../src/core/findings/causes.ts';
import { findRemedy, isDiagnostic } from '../../src/core/findings/remedies.ts';

/** Returns the codes of the problems for which the operator would get nothing but further diagnosis. */
export function listWithoutRemedy(findings: readonly ReportedFinding[]): string[] {
  return findings
    .filter(({ severity, playbook }) => severity !== 'info' && playbook === null)
    .filter(({ code, next }) => (next === null || isDiagnostic(next)) && findRemedy(code) === undefined)
    .map(({ code }) => code);
}
