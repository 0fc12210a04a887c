import { spawnSync } from 'node:child_process';

/** Creating a mount namespace needs the same right as mounting a disk. */
export function canMount(): boolean {
  return spawnSync('unshare', ['--mount', 'true']).status === 0;
}

/**
 * Mounts a disk of this size on an empty directory. If mounting is not allowed, returns false, or throws with
 * VLOG_DR_REQUIRE_ALL=1.
 */
export function mountSmallDisk(directory: string, size: string): boolean {
  const mount = spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${size}`, 'tmpfs', directory]);
  if (mount.status === 0) return true;
  const reason = `a full disk needs the right to mount one: ${mount.stderr}`;
  if (process.env.VLOG_DR_REQUIRE_ALL === '1') throw new Error(reason);
  process.stderr.write(`SKIPPED: ${reason}\n`);
  return false;
}
