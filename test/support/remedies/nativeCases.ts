import type { FindingCode } from '../../../src/core/findings/finding.ts';
import { BACKUP_CASES } from './backupCases.ts';
import { METASTORE_CASES } from './metaStoreCases.ts';
import type { NativeCase } from './nativeLab.ts';
import { SERVER_CASES } from './serverCases.ts';

export const NATIVE_CASES: readonly NativeCase[] = [...SERVER_CASES, ...BACKUP_CASES, ...METASTORE_CASES];

/** The warnings and critical findings of native clusters whose remedy no case carries out, with the reason. */
export const NATIVE_NOT_CARRIED_OUT: Readonly<Partial<Record<FindingCode, string>>> = {};
