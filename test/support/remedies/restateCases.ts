import type { FindingCode } from '../../../src/core/findings/finding.ts';
import { BACKUP_CASES } from './restateCasesBackups.ts';
import { METADATA_CASES } from './restateCasesMetadata.ts';
import { NODE_CASES } from './restateCasesNodes.ts';
import { STANDBY_CASES } from './restateCasesStandby.ts';
import type { RestateCase } from './restateLab.ts';

export const RESTATE_CASES: readonly RestateCase[] = [
  ...METADATA_CASES,
  ...NODE_CASES,
  ...BACKUP_CASES,
  ...STANDBY_CASES,
];

/** The warnings and critical findings of Restate whose remedy no case carries out, with the reason. */
export const RESTATE_NOT_CARRIED_OUT: Readonly<Partial<Record<FindingCode, string>>> = {
  ARCHIVE_GAP:
    'The finding stays critical for a day after a new base, by the clock of the nodes, so assess cannot exit with 0.',
  LOG_ROLLED_BACK:
    'No case is written yet. It needs a copy of a disk that is put back while a follower runs.',
  RESTORE_AVAILABLE:
    'No case is written yet. The advice recovers the configuration and starts restate-all-disks-lost, which ' +
    'needs typed consents and an operator who stops and starts the node.',
  RESTORED_ELSEWHERE:
    'No case is written yet. It needs a restore onto a second site while the first one keeps running.',
  METASTORE_SPLIT:
    'No case is written yet. It needs two etcd clusters behind the endpoints of one Restate cluster.',
  METASTORE_FILLING: 'No case is written yet. It needs an etcd with a small quota.',
  LOG_STUCK_SEALED:
    'Restate extends a sealed log as soon as assess calls its partition, so `restatectl logs seal` does not ' +
    'cause the finding. No other accident is written yet.',
  PARTITION_BROKEN: 'No case is written yet. It needs a partition store that Restate reports as broken.',
  PARTITION_UNUSABLE: 'No case is written yet. It needs a partition with an outdated leader epoch.',
  PARTITION_UNDER_REPLICATED:
    'No case is written yet. It needs a replica that cannot start from a trimmed log.',
  PARTITION_SNAPSHOT_MISSING:
    'No case is written yet. It needs a trimmed log whose snapshot has left the bucket.',
  CREDENTIALS_REFUSED:
    'No case is written yet. Restate has no tokens, so it needs an authenticating proxy, or an etcd with users.',
  STORAGE_FAILED: 'No case is written yet. It needs a file system that fills up under a running node.',
  REGISTERS_DIFFER: 'No case is written yet. It needs nodes whose cached registers contradict each other.',
  SERVER_WAITING:
    'No case is written yet. It needs a node that holds no part of the store and cannot find it.',
  SEGMENT_UNDER_REPLICATED:
    'No case is written yet. It needs nodes that were given up, and new ones in their place.',
};
