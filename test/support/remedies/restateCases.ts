import type { FindingCode } from '../../../src/core/findings/finding.ts';
import { BACKUP_CASES } from './restateCasesBackups.ts';
import { ETCD_CASES } from './restateCasesEtcd.ts';
import { HISTORY_CASES } from './restateCasesHistory.ts';
import { METADATA_CASES } from './restateCasesMetadata.ts';
import { NODE_CASES } from './restateCasesNodes.ts';
import { PARTITION_CASES } from './restateCasesPartitions.ts';
import { STANDBY_CASES } from './restateCasesStandby.ts';
import type { RestateCase } from './restateLab.ts';

export const RESTATE_CASES: readonly RestateCase[] = [
  ...METADATA_CASES,
  ...ETCD_CASES,
  ...NODE_CASES,
  ...PARTITION_CASES,
  ...HISTORY_CASES,
  ...BACKUP_CASES,
  ...STANDBY_CASES,
];

/** The warnings and critical findings of Restate whose remedy no case carries out, with the reason. */
export const RESTATE_NOT_CARRIED_OUT: Readonly<Partial<Record<FindingCode, string>>> = {};
