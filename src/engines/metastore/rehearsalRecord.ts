import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { z } from 'zod';
import type { AnyConfig } from '../../config/config.ts';
import { tryDecodeJson } from '../../core/codec/chain.ts';
import { isFileError } from '../../system/durableFile.ts';
import { replaceFileAt } from '../../system/files.ts';
import { readText } from '../../system/input.ts';

export const rehearsalOutcomeSchema = z.enum(['passed', 'passed with warnings', 'failed']);

const recordSchema = z.object({
  at: z.int().min(0).max(8.64e15),
  outcome: rehearsalOutcomeSchema,
  /** A digest of the `metaStore` section that was rehearsed. */
  settings: z.string(),
});

export type Site = Pick<AnyConfig, 'stateDir' | 'metaStore'>;

export async function recordRehearsal(
  config: Site,
  at: number,
  outcome: z.infer<typeof rehearsalOutcomeSchema>,
): Promise<void> {
  await replaceFileAt(recordFile(config), JSON.stringify({ at, outcome, settings: digestSettings(config) }));
}

type LastRehearsal = z.infer<typeof recordSchema> & { readonly hasSameSettings: boolean };

/** Returns `undefined` if this state directory has seen no rehearsal. */
export async function readRehearsal(config: Site): Promise<LastRehearsal | 'unreadable' | undefined> {
  try {
    const record = tryDecodeJson(recordSchema, await readText(recordFile(config)));
    if (record === undefined) return 'unreadable';
    return { ...record, hasSameSettings: record.settings === digestSettings(config) };
  } catch (error) {
    return isFileError(error, 'ENOENT') ? undefined : 'unreadable';
  }
}

function recordFile({ stateDir }: Site): string {
  return join(stateDir, 'rehearsal.json');
}

function digestSettings({ metaStore }: Site): string {
  return createHash('sha256').update(JSON.stringify(metaStore)).digest('hex');
}
