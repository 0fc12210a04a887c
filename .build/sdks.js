import { join } from 'node:path';
import { build } from 'esbuild';
import { COMMON_JS, ROOT } from './options.js';

/** A pattern that matches exactly the keys of this table. */
export const anyOf = (table) => new RegExp(`^(${Object.keys(table).join('|')})$`);

/**
 * The SDKs that the npm package also bundles, each mapped to its file. Installed from the registry, they would double
 * its size with type declarations, source maps and further builds.
 */
export const ALWAYS_BUNDLED = {
  '@azure/core-rest-pipeline': 'azure-pipeline.cjs',
  '@azure/identity': 'azure-identity.cjs',
  '@azure/storage-blob': 'azure-blob.cjs',
  '@google-cloud/storage': 'google-storage.cjs',
  '@kubernetes/client-node': 'kubernetes.cjs',
  '@restatedev/restate-sdk': 'restate-sdk.cjs',
};

/**
 * Gives each SDK its own file. The SDKs are kept out of the main bundle, because every command reads all of that
 * bundle. An SDK's file is read when the module that imports it first runs.
 */
export function bundleSdks(files) {
  const plugin = {
    name: 'bundled-sdks',
    setup({ onResolve, onLoad }) {
      onResolve({ filter: anyOf(files) }, ({ path }) => ({ path, namespace: 'sdk' }));
      // An external `import` would be moved to the top of an ES module. A `require` runs only when reached.
      onLoad({ filter: /./, namespace: 'sdk' }, ({ path }) => ({
        contents: `module.exports = require('./${files[path]}');`,
      }));
      onResolve({ filter: /./, namespace: 'sdk' }, ({ path }) => ({ path, external: true }));
    },
  };
  const writeSdks = (outdir) =>
    Object.entries(files).map(([name, file]) =>
      build({
        ...COMMON_JS,
        stdin: { contents: `export * from '${name}';`, resolveDir: ROOT },
        outfile: join(outdir, file),
      }),
    );
  return { plugin, writeSdks };
}
