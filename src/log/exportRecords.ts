import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { type LogletId, logletId } from '../core/ids.ts';
import { makeDirectory, replaceFile } from '../system/durableFile.ts';
import { readText } from '../system/input.ts';

/** Records which loglets this machine has exported, so that their dismissal is advised only afterwards. */
export interface ExportRecords {
  /** Returns the file of each exported loglet. */
  list(): Promise<ReadonlyMap<LogletId, string>>;
  add(loglet: LogletId, file: string): Promise<void>;
}

/** Each record is named after its loglet, and holds the path of the export. Without it, the export is advised again. */
export function openExportRecords(dir: string): ExportRecords {
  return {
    async list() {
      const exported = new Map<LogletId, string>();
      for (const name of await readdir(dir).catch(() => [])) {
        const file = await readText(join(dir, name)).catch(() => '');
        if (file !== '') exported.set(logletId(name), file);
      }
      return exported;
    },
    async add(loglet, file) {
      await makeDirectory(dir);
      await replaceFile(join(dir, loglet), file);
    },
  };
}
