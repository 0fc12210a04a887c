import { join } from 'node:path';
import { ROOT } from './options.js';
import { ALWAYS_BUNDLED, anyOf, bundleSdks } from './sdks.js';

const { plugin, writeSdks } = bundleSdks({
  ...ALWAYS_BUNDLED,
  '@aws-sdk/client-s3': 'aws-s3.cjs',
  fastify: 'fastify.cjs',
  kafkajs: 'kafka.cjs',
  'node-zookeeper-client': 'zookeeper.cjs',
});

/** Maps a package to the file that is bundled in its place. */
const REPLACED = {
  'node-gyp-build-optional-packages': '.build/lmdbAddon.js',
  // This package uses `eval` on a module variable. Its CommonJS build keeps its own scope in the bundle, so
  // the variable is not renamed.
  'ordered-binary': 'node_modules/ordered-binary/dist/index.cjs',
};

const bundledPackages = {
  name: 'bundled-packages',
  setup({ onResolve }) {
    // This package loads a native addon relative to its own directory, so it cannot be bundled.
    onResolve({ filter: /^@node-rs\/crc32$/ }, ({ path }) => ({ path, external: true }));
    onResolve({ filter: anyOf(REPLACED) }, ({ path }) => ({ path: join(ROOT, REPLACED[path]) }));
  },
};

/** The build of the standalone archives. It bundles every library except the native addons. */
export const standalonePackages = { options: { plugins: [bundledPackages, plugin] }, writeSdks };
