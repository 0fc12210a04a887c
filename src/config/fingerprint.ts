import { chmod, readFile, realpath, stat } from 'node:fs/promises';
import { replaceFile } from '../system/durableFile.ts';
import { errorCode } from '../system/files.ts';

/**
 * Replaces a cluster's fingerprint in a configuration file, and keeps everything else as it is. Returns false
 * if the file is read-only, or does not contain the fingerprint exactly once.
 */
export async function replaceFingerprint(file: string, before: bigint, after: bigint): Promise<boolean> {
  try {
    const path = await realpath(file);
    const [text, { mode }] = await Promise.all([readFile(path, 'utf8'), stat(path)]);
    const find = (fingerprint: bigint): RegExp =>
      new RegExp(`(?<=fingerprint["']?:\\s*["']?)${fingerprint}\\b`, 'g');
    if (find(after).test(text)) return true;
    if (text.match(find(before))?.length !== 1) return false;
    await replaceFile(path, text.replace(find(before), String(after)));
    await chmod(path, mode);
    return true;
  } catch (error) {
    if (errorCode(error) === undefined) throw error;
    return false;
  }
}
