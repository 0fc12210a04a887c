import { toJson } from '../codec/common.ts';
import { smallest } from '../compare.ts';
import type { LogId } from '../ids.ts';
import type { LogletEnd } from './cursor.ts';
import { isRestoredFrom } from './restorePoint.ts';
import type { RestoreState } from './restoreState.ts';

type SourceLoglets = NonNullable<RestoreState['sourceLoglets']>;

interface SourceLog {
  readonly logId: LogId;
  /** Oldest first, with the ends that they have in the restored moment. */
  readonly loglets?: readonly LogletEnd[];
}

/** A MetaStore server accepts 64 KiB for the whole state of a restore. */
const MAX_BYTES = 32 * 1024;
const MAX_LOGLETS = 64;

/** Selects as many of each log's newest loglets as fit in the state of a restore. */
export function selectSourceLoglets(logs: readonly SourceLog[]): SourceLoglets {
  for (let count = MAX_LOGLETS; ; count /= 2) {
    const all = logs.map(({ logId, loglets = [] }) => ({ logId, loglets: loglets.slice(-count) }));
    let bytes = 0;
    const fitting = all.filter((log) => {
      if (bytes < MAX_BYTES) bytes += toJson(log).length + 1;
      return bytes < MAX_BYTES;
    });
    if (fitting.length === all.length || count === 1) return fitting;
  }
}

/** Lists the loglets of which `copy` is the restored copy, newest first. It is empty for any other loglet. */
export function listSourceLoglets(state: RestoreState, logId: LogId, copy: LogletEnd): LogletEnd[] {
  if (!isRestoredFrom(state.point.id, logId, copy.logletId)) return [];
  const loglets = state.sourceLoglets?.find((log) => log.logId === logId)?.loglets ?? [];
  return loglets.map(({ logletId, end }) => ({ logletId, end: smallest(end, copy.end) })).reverse();
}
