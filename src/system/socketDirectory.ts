import { rmSync } from 'node:fs';
import { mkdtemp, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { DrError, messageOf } from '../core/errors.ts';

/** A directory that only this user can enter, so that no other account can connect to a unix socket in it. */
export interface SocketDirectory {
  readonly path: string;
  close(): Promise<void>;
}

const PREFIX = 'vlog-dr-sockets-';

/**
 * A socket's path has at most 103 bytes on macOS. This limit leaves 32 of them for names inside the directory.
 * The path also becomes part of addresses, in which other characters would need escaping.
 */
const USABLE_PARENT = /^[\w./-]{1,48}$/;

const open = new Set<string>();

/** A second interrupt exits without the normal clean-up. */
function removeAll(): void {
  for (const path of open) rmSync(path, { recursive: true, force: true });
}

/**
 * Creates the directory in `TMPDIR`, or in `/tmp` if `TMPDIR` is unsuitable. A state directory may be too long
 * for sockets. Throws `E_DISK` if neither place works.
 */
export async function createSocketDirectory(
  parents: readonly string[] = [resolve(tmpdir()), '/tmp'],
): Promise<SocketDirectory> {
  const problems: string[] = [];
  for (const parent of new Set(parents)) {
    try {
      return track(await createIn(parent));
    } catch (error) {
      problems.push(`${parent}: ${messageOf(error)}`);
    }
  }
  throw new DrError('E_DISK', {
    message:
      `Cannot create a private directory for the sockets of a temporary server (${problems.join('; ')}). ` +
      'The server was not started.',
    hint: 'Set TMPDIR to a short path on a local file system, and run the command again.',
  });
}

async function createIn(parent: string): Promise<string> {
  if (!USABLE_PARENT.test(parent)) throw new Error('the path is too long, or contains special characters');
  const path = await mkdtemp(join(parent, PREFIX));
  const { mode, uid } = await stat(path);
  if ((mode & 0o077) === 0 && uid === process.geteuid?.()) return path;
  await rm(path, { recursive: true, force: true });
  throw new Error('the file system does not keep owners and permissions');
}

function track(path: string): SocketDirectory {
  if (open.size === 0) process.on('exit', removeAll);
  open.add(path);
  const close = async (): Promise<void> => {
    open.delete(path);
    if (open.size === 0) process.off('exit', removeAll);
    await rm(path, { recursive: true, force: true });
  };
  return { path, close };
}
