import { join } from 'node:path';
import { build } from 'esbuild';
import { COMMON_JS, ROOT } from './options.js';

/**
 * Maps each large SDK to its own file. The SDKs are kept out of the main bundle, because every
 * command reads all of that bundle. An SDK's file is read when the module that imports it first runs.
 */
const SDKS = {
  '@aws-sdk/client-s3': 'aws-s3.cjs',
  '@azure/identity': 'azure-identity.cjs',
  '@azure/storage-blob': 'azure-blob.cjs',
  '@google-cloud/storage': 'google-storage.cjs',
  '@kubernetes/client-node': 'kubernetes.cjs',
  fastify: 'fastify.cjs',
  kafkajs: 'kafka.cjs',
  'node-zookeeper-client': 'zookeeper.cjs',
};

/** Maps a package to the file that is bundled in its place. */
const REPLACED = {
  'node-gyp-build-optional-packages': '.build/lmdbAddon.js',
  // This package uses `eval` on a module variable. Its CommonJS build keeps its own scope in the bundle, so
  // the variable is not renamed.
  'ordered-binary': 'node_modules/ordered-binary/dist/index.cjs',
};

const anyOf = (table) => new RegExp(`^(${Object.keys(table).join('|')})$`);

const bundledPackages = {
  name: 'bundled-packages',
  setup({ onResolve, onLoad }) {
    // This package loads a native addon relative to its own directory, so it cannot be bundled.
    onResolve({ filter: /^@node-rs\/crc32$/ }, ({ path }) => ({ path, external: true }));
    onResolve({ filter: anyOf(REPLACED) }, ({ path }) => ({ path: join(ROOT, REPLACED[path]) }));
    onResolve({ filter: anyOf(SDKS) }, ({ path }) => ({ path, namespace: 'sdk' }));
    // An external `import` would be moved to the top of an ES module. A `require` runs only when reached.
    onLoad({ filter: /./, namespace: 'sdk' }, ({ path }) => ({
      contents: `module.exports = require('./${SDKS[path]}');`,
    }));
    onResolve({ filter: /./, namespace: 'sdk' }, ({ path }) => ({ path, external: true }));
  },
};

/** The build of the standalone archives. It bundles every library except the native addons. */
export const standalonePackages = {
  options: { plugins: [bundledPackages] },
  writeSdks: (outdir) =>
    Object.entries(SDKS).map(([name, file]) =>
      build({
        ...COMMON_JS,
        stdin: { contents: `export * from '${name}';`, resolveDir: ROOT },
        outfile: join(outdir, file),
      }),
    ),
};
