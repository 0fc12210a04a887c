import { access, constants, realpath, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { ClusterId } from '../core/ids.ts';
import { replaceFile, succeeds } from '../system/durableFile.ts';
import { errorCode } from '../system/files.ts';
import { readText } from '../system/input.ts';

/**
 * Replaces a cluster's fingerprint in a configuration file, and keeps the rest of its text. Returns false
 * if the file is read-only, or does not contain the fingerprint exactly once.
 */
export function replaceFingerprint(file: string, before: bigint, after: bigint): Promise<boolean> {
  return replaceValue(file, 'fingerprint', String(before), String(after));
}

/** The file is replaced by a new one, which needs a writable directory. */
export async function canReplaceValues(file: string): Promise<boolean> {
  return await succeeds(realpath(file).then((path) => access(dirname(path), constants.W_OK)));
}

/** Like `replaceFingerprint`, for the id of a native cluster. */
export function replaceClusterId(file: string, before: ClusterId, after: ClusterId): Promise<boolean> {
  return replaceValue(file, 'id', before, after);
}

/** Returns the text that `replaceClusterId` would write. */
export function withClusterId(text: string, before: ClusterId, after: ClusterId): string | undefined {
  return withValue(text, 'id', before, after);
}

function withValue(text: string, key: string, before: string, after: string): string | undefined {
  const find = (value: string): RegExp => new RegExp(`(?<=${key}["']?:\\s*["']?)${value}\\b`, 'gi');
  if (find(after).test(text)) return text;
  return text.match(find(before))?.length === 1 ? text.replace(find(before), after) : undefined;
}

async function replaceValue(file: string, key: string, before: string, after: string): Promise<boolean> {
  try {
    const path = await realpath(file);
    const [text, { mode, uid, gid }] = await Promise.all([readText(path), stat(path)]);
    const edited = withValue(text, key, before, after);
    if (edited === undefined || edited === text) return edited === text;
    // The services may read the file as another user.
    await replaceFile(path, edited, { uid, gid, mode });
    return true;
  } catch (error) {
    if (errorCode(error) === undefined) throw error;
    return false;
  }
}
