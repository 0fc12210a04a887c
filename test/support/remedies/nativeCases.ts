import type { FindingCode } from '../../../src/core/findings/finding.ts';
import { BACKUP_CASES } from './backupCases.ts';
import { HISTORY_CASES } from './historyCases.ts';
import { METASTORE_CASES } from './metaStoreCases.ts';
import type { NativeCase } from './nativeLab.ts';
import { OPERATION_CASES } from './operationCases.ts';
import { SERVER_CASES } from './serverCases.ts';
import { UPKEEP_CASES } from './upkeepCases.ts';

export const NATIVE_CASES: readonly NativeCase[] = [
  ...SERVER_CASES,
  ...BACKUP_CASES,
  ...METASTORE_CASES,
  ...HISTORY_CASES,
  ...UPKEEP_CASES,
  ...OPERATION_CASES,
];

/** The warnings and critical findings of native clusters whose remedy no case carries out, with the reason. */
export const NATIVE_NOT_CARRIED_OUT: Readonly<Partial<Record<FindingCode, string>>> = {
  REPOSITORY_FULL: 'It needs a small disk. `slow/repository/full.test.ts` carries it out.',
};
