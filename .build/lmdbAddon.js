// Loads lmdb's native addon from the package for this platform. This replaces
// `node-gyp-build-optional-packages`, which looks for lmdb's own directory and cannot find it in a bundle.
//
// The build for the running Node version is the fastest, so it is tried first. If a build fails to load, for
// example because it needs another C library, the next one is tried.
import { readdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';

export default () => {
  const require = createRequire(import.meta.url);
  const directory = dirname(require.resolve(`@lmdb/lmdb-${process.platform}-${process.arch}/package.json`));
  const builds = readdirSync(directory).filter((name) => name.endsWith('.node'));
  const own = builds.filter((name) => name.includes(`.abi${process.versions.modules}.`));
  const refusals = [];
  for (const name of [...own, ...builds.filter((name) => name.includes('.napi.'))]) {
    try {
      return require(join(directory, name));
    } catch (error) {
      refusals.push(error.message);
    }
  }
  throw new Error(`lmdb cannot be loaded: ${refusals.join('; ') || `no build in ${directory}`}`);
};
