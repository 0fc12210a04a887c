import { rmSync } from 'node:fs';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { build } from 'esbuild';

/**
 * Compiles a TypeScript program from the current sources, because Node 20 cannot run it directly. Returns the
 * file to run, and its directory, which the caller must delete.
 *
 * The working directory must be the checkout. The result is two levels below it, so that it finds the
 * libraries and the package's files (src/system/packageFiles.ts).
 */
export async function compile(entry) {
  await mkdir('.cache', { recursive: true });
  const dir = await mkdtemp(resolve('.cache', 'compiled-'));
  try {
    await build({
      entryPoints: { main: resolve(entry) },
      outdir: dir,
      bundle: true,
      // Without splitting, the libraries of lazily imported modules would be loaded at the start.
      splitting: true,
      platform: 'node',
      target: 'node20.18',
      format: 'esm',
      packages: 'external',
      logLevel: 'silent',
    });
  } catch (error) {
    await rm(dir, { recursive: true });
    throw error;
  }
  return { dir, file: join(dir, 'main.js') };
}

/** Like `compile`, but returns only the file, which is deleted when this process exits. */
export async function compileTemporarily(entry) {
  const { dir, file } = await compile(entry);
  process.on('exit', () => rmSync(dir, { recursive: true, force: true }));
  return file;
}
