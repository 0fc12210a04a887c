import type { ClusterId, LogId, LogletId } from '../../core/ids.ts';
import type { Repository } from '../repository.ts';

/** The backups of one cluster. A `LogArchive` is one. */
export interface ArchiveLocation {
  readonly repository: Repository;
  readonly clusterId: ClusterId;
}

export interface LogletRef {
  readonly logId: LogId;
  readonly logletId: LogletId;
}
