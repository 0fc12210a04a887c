import type { FindingCode } from '../../../src/core/findings/finding.ts';
import { BACKUP_CASES } from './backupCases.ts';
import { METASTORE_CASES } from './metaStoreCases.ts';
import type { NativeCase } from './nativeLab.ts';
import { SERVER_CASES } from './serverCases.ts';

export const NATIVE_CASES: readonly NativeCase[] = [...SERVER_CASES, ...BACKUP_CASES, ...METASTORE_CASES];

/** The warnings and critical findings of native clusters whose remedy no case carries out, with the reason. */
export const NATIVE_NOT_CARRIED_OUT: Readonly<Partial<Record<FindingCode, string>>> = {
  ARCHIVE_BEHIND: 'No case is written yet. It needs a follower that stays down for more than a minute.',
  ARCHIVE_DAMAGED: 'No case is written yet. It needs a running follower, and a damaged batch.',
  BACKUP_DIFFERS:
    'No case is written yet. It needs a backup of entries that the log has replaced within one loglet.',
  CLUSTER_RECREATED: 'No case is written yet. It needs a second cluster with the name of the first.',
  CONTRADICTION: 'No case is written yet. It needs servers from different histories of one cluster.',
  COPIES_UNRECORDED: 'No case is written yet. It needs a repair that is killed before it records its copies.',
  DESCRIPTORS_DIFFER: 'No case is written yet. It needs two descriptors for one loglet.',
  DISK_FILLING: 'No case is written yet. It needs a small file system.',
  FORK: 'No case is written yet. It needs two MetaStores that both extend a log.',
  GIVEN_UP_SERVED: 'No case is written yet. It needs a server that returns after its entries were given up.',
  LOGS_MAY_BE_MISSING:
    'No case is written yet. It needs a lost MetaStore, and enough unreachable servers to hold a whole log.',
  LOG_NOT_ACTIVATED:
    'No case is written yet. It needs a client that dies between installing and activating a loglet.',
  RECORDS_DAMAGED: "No case is written yet. It needs damage to a server's own records.",
  RECOVERY_NOT_VERIFIED: 'No case is written yet. It needs a rebuild whose own verification fails.',
  REGISTER_FILLING: 'No case is written yet. It needs about 1,500 reconfigurations.',
  REPLICATION_TOO_LOW: 'No case is written yet. It needs a last loglet below the minimum of its own log.',
  RESTORE_AVAILABLE: 'No case is written yet. It needs a second, empty cluster with the name of the first.',
  SEQUENCER_CUT_OFF: 'No case is written yet. It needs a server with its own, wrong list of peers.',
  SERVER_UNREACHABLE_FROM_HERE:
    'No case is written yet. It needs servers whose peers have other addresses than the configuration.',
  SUCCESSOR_IMPOSSIBLE:
    'No case is written yet. It needs a cluster from which all but one server were retired.',
  TEST_RESTORE_OVERDUE:
    'No case is written yet. It needs a follower that misses two scheduled test restores.',
  UNSIGNED_OBJECTS: 'No case is written yet. It needs a signed repository, and a writer without the key.',
};
