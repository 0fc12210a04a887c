import type { LogId, LogletId } from '../../../src/core/ids.ts';
import type { Cluster } from '../../../src/engines/native/cluster.ts';
import { openExport } from '../../../src/engines/native/observe/heldEntries.ts';
import type { ExportRecords } from '../../../src/log/exportRecords.ts';
import { toArray } from '../../../src/system/concurrency.ts';

/** The records of one operator's exports. */
export function memoryExports(): ExportRecords {
  const files = new Map<LogletId, string>();
  return { list: async () => files, add: async (loglet, file) => void files.set(loglet, file) };
}

/** Reads everything that `log export` would write, and records the export. */
export async function exportInMemory(cluster: Cluster, logId: LogId, loglet: LogletId): Promise<string[]> {
  const { lines } = await openExport(
    cluster,
    { logId, logletId: loglet, stopped: [] },
    { entries: 0, missing: [] },
  );
  const exported = await toArray(lines);
  await cluster.exports?.add(loglet, 'memory');
  return exported;
}
