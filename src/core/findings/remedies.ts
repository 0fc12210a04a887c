import type { NextCommand } from '../commandLine.ts';
import { EXPLAINED, type FindingCode } from './finding.ts';

/** Returns the operator's task for a finding that no command can end at present. */
export function findRemedy(code: string): string | undefined {
  return EXPLAINED[code as FindingCode]?.remedy;
}

const DIAGNOSTIC = [
  'assess',
  'doctor',
  'verify',
  'backups list',
  'backups verify',
  'keys list',
  'restore-point list',
  'standby status',
];

/** Whether a command only shows more about a finding, so that running it cannot end the finding. */
export function isDiagnostic({ verb, args }: NextCommand): boolean {
  return DIAGNOSTIC.includes(verb) && !args.includes('--apply');
}
