import { crc32c } from '../../../src/core/codec/common.ts';
import type { LogletId, Position } from '../../../src/core/ids.ts';
import { entryKey } from '../../../src/log/server/groupCommit.ts';
import type { MemoryLogServer } from '../../support/memory/logServer.ts';

/**
 * Whether the disk of any server that is not retired, running or not, holds the entry with a matching
 * checksum. With `rottenToo`, a corrupt copy also counts.
 */
export function soundCopyExists(
  servers: readonly MemoryLogServer[],
  logletId: LogletId,
  position: Position,
  rottenToo = false,
): boolean {
  return servers.some(({ disk }) => {
    const record = disk.loglets.get(logletId);
    // A retired store rejects every request, so its data is effectively lost.
    if (record === undefined || disk.server.retired || !disk.descriptors.has(logletId)) return false;
    const entry = disk.entries.get(entryKey(record.copy, position));
    if (entry === undefined || position < record.firstHeld) return false;
    return rottenToo || crc32c(entry.payload) === entry.crc;
  });
}
