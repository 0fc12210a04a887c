import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { ROOT, runProgram } from './programs.ts';

/** Returns the bytes in the files of the npm package, and of the dependencies that the lock file installs for it. */
export async function measureInstalledBytes(): Promise<number> {
  const npm = async (...args: string[]) => (await runProgram('npm', [...args, '--prefix', ROOT])).stdout;
  const [{ files }] = JSON.parse(await npm('pack', ROOT, '--dry-run', '--json', '--ignore-scripts'));
  const [, ...dependencies] = (await npm('ls', '--omit=dev', '--all', '--parseable')).trim().split('\n');
  const paths = new Set<string>(files.map(({ path }: { path: string }) => join(ROOT, path)));
  for (const directory of dependencies)
    for (const entry of await readdir(directory, { recursive: true, withFileTypes: true }))
      if (entry.isFile()) paths.add(join(entry.parentPath, entry.name));
  let bytes = 0;
  for (const path of paths) bytes += (await stat(path)).size;
  return bytes;
}
