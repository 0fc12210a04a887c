import { createHash } from 'node:crypto';
import { copyFileSync, existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

/**
 * Maps each large, rarely used SDK to its own file in `dist/bundle`. The SDKs are kept out of the main bundle, because
 * every command reads all of that bundle.
 *
 * Source files import an SDK by its package name as usual, with named imports. The SDK's file is read when the
 * importing module first runs, so that module must itself be loaded with `await import()`.
 */
const SDKS = {
  '@azure/identity': 'azure-identity.cjs',
  '@azure/storage-blob': 'azure-blob.cjs',
  '@google-cloud/storage': 'google-storage.cjs',
  '@kubernetes/client-node': 'kubernetes.cjs',
  'node-zookeeper-client': 'zookeeper.cjs',
};

const ROOT = fileURLToPath(new URL('..', import.meta.url));

/** An SDK's bundle changes only with the lock file or this script, so later builds reuse it. */
const CACHE = join(
  ROOT,
  '.cache',
  'sdks',
  createHash('sha256')
    .update(readFileSync(join(ROOT, 'package-lock.json')))
    .update(readFileSync(fileURLToPath(import.meta.url)))
    .digest('hex')
    .slice(0, 16),
);

const imported = new Set();

/** An esbuild plugin that replaces each import of an SDK with a `require` of its separate file. */
export const separateSdks = {
  name: 'separate-sdks',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: new RegExp(`^(${Object.keys(SDKS).join('|')})$`) }, ({ path }) => {
      imported.add(path);
      return { path, namespace: 'sdk' };
    });
    // An external `import` would be hoisted to the top of an ES module. A `require` runs only when it is reached.
    onLoad({ filter: /./, namespace: 'sdk' }, ({ path }) => ({
      contents: `module.exports = require('./${SDKS[path]}');`,
    }));
    onResolve({ filter: /./, namespace: 'sdk' }, ({ path }) => ({ path, external: true }));
  },
};

/**
 * Writes a bundle for each SDK that `separateSdks` has seen. Returns a map from each bundle's file name to its source
 * files.
 */
export async function writeSdks(directory) {
  const written = await Promise.all(
    [...imported].sort().map(async (name) => {
      const cached = join(CACHE, SDKS[name]);
      const inputsFile = `${cached}.json`;
      if (!existsSync(inputsFile)) await bundleSdk(name, cached, inputsFile);
      copyFileSync(cached, join(directory, SDKS[name]));
      return [SDKS[name], JSON.parse(readFileSync(inputsFile, 'utf8'))];
    }),
  );
  return Object.fromEntries(written);
}

async function bundleSdk(name, outfile, inputsFile) {
  mkdirSync(CACHE, { recursive: true });
  const { metafile } = await build({
    stdin: { contents: `export * from '${name}';`, resolveDir: ROOT },
    absWorkingDir: ROOT,
    outfile,
    bundle: true,
    platform: 'node',
    target: 'node20.18',
    format: 'cjs',
    conditions: ['node'],
    define: { 'import.meta.url': 'bundledUrl' },
    banner: { js: "'use strict';\nconst bundledUrl = require('node:url').pathToFileURL(__filename).href;" },
    minifyWhitespace: true,
    minifySyntax: true,
    legalComments: 'none',
    logLevel: 'warning',
    metafile: true,
  });
  const [{ inputs }] = Object.values(metafile.outputs);
  // The list of inputs marks the cache entry as complete, so it is written last, in one step.
  const paths = Object.keys(inputs).filter((path) => path !== '<stdin>');
  writeFileSync(`${inputsFile}.tmp`, JSON.stringify(paths.sort()));
  renameSync(`${inputsFile}.tmp`, inputsFile);
}
