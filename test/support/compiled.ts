import { execFile } from 'node:child_process';
import { mkdir, mkdtemp } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { promisify } from 'node:util';

const ROOT = new URL('../..', import.meta.url).pathname;
const OPTIONS =
  '--ignoreConfig --noCheck --target es2023 --module nodenext --rewriteRelativeImportExtensions --rootDir .';

/**
 * Compiles a TypeScript program and its imports so that it can run in a separate process, and returns the
 * file to pass to `node`. It always compiles the current sources and never uses an older build. The caller
 * must delete `dir`.
 */
export async function compile(entry: string): Promise<{ dir: string; file: string }> {
  await mkdir(join(ROOT, '.cache'), { recursive: true });
  const dir = await mkdtemp(join(ROOT, '.cache', 'compiled-'));
  const path = relative(ROOT, entry);
  const tsc = join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc');
  await promisify(execFile)(process.execPath, [tsc, ...OPTIONS.split(' '), '--outDir', dir, path], {
    cwd: ROOT,
  });
  return { dir, file: join(dir, path.replace(/\.ts$/, '.js')) };
}
