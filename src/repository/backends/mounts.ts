import { readdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { sha256 } from '../../core/canonical.ts';
import { ignoreDrError } from '../../core/errors.ts';
import { replaceFileAt } from '../../system/files.ts';
import { readText } from '../../system/input.ts';

/**
 * An empty mount point looks like a directory that is ready for a new repository. To distinguish them, each
 * machine records in its state directory which repositories it has written to, and where they were mounted.
 */
function toRecordFile(stateDir: string, dir: string): string {
  return join(stateDir, 'repositories', sha256(Buffer.from(dir)).slice(0, 16));
}

/** A backup must not fail because the state directory is unwritable, so this ignores that. */
export async function recordMount(stateDir: string, dir: string): Promise<void> {
  const [file, mountPoint] = [toRecordFile(stateDir, dir), await findMountPoint(dir)];
  if ((await readRecord(file)) !== mountPoint)
    await ignoreDrError(() => replaceFileAt(file, mountPoint), 'E_DISK');
}

/**
 * If this machine has used the repository and its file system now seems to be absent, returns the reason. A
 * directory that was deleted from a file system that is still mounted does not count.
 */
export async function explainMissingMount(stateDir: string, dir: string): Promise<string | undefined> {
  const file = toRecordFile(stateDir, dir);
  const recorded = await readRecord(file);
  if (recorded === undefined) return undefined;
  const names = await readdir(dir).catch(() => undefined);
  const isMissing = names === undefined ? (await findMountPoint(dir)) !== recorded : names.length === 0;
  if (!isMissing) return undefined;
  return (
    `${dir} held a repository and is now ${names === undefined ? 'missing' : 'empty'}, so its file system is ` +
    `probably not mounted. Mount it. To start a new repository there instead, delete ${file}`
  );
}

function readRecord(file: string): Promise<string | undefined> {
  return readText(file).catch(() => undefined);
}

/** Returns the topmost directory on the device of the path, or of its nearest ancestor that exists. */
async function findMountPoint(path: string): Promise<string> {
  const readDevice = async (dir: string) => (await stat(dir).catch(() => undefined))?.dev;
  for (let dir = path; ; dir = dirname(dir)) {
    if (dirname(dir) === dir) return dir;
    const device = await readDevice(dir);
    if (device !== undefined && device !== (await readDevice(dirname(dir)))) return dir;
  }
}
