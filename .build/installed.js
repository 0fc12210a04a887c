import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const ZOD = join(ROOT, '.build/zod.cjs');

/**
 * The dependencies that exist only as ES modules. The CLI is CommonJS, and Node 20.18 cannot `require` them,
 * so the launcher imports them on the CLI's behalf (`esModules` in bin/vlog-dr.js).
 */
export const ES_ONLY = ['@kubernetes/client-node', 'age-encryption', 'inquirer', 'marked', 'ora'];

/**
 * Makes the library load the AWS SDK with `require`. To import a CommonJS package, Node first searches its whole
 * text for exports, which takes half as long as loading it.
 */
const requireSdk = {
  name: 'require-sdk',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^@aws-sdk\/client-s3$/ }, ({ path, namespace }) =>
      namespace === 'required' ? { path, external: true } : { path, namespace: 'required' },
    );
    onLoad({ filter: /./, namespace: 'required' }, ({ path }) => ({
      contents: `module.exports = require(${JSON.stringify(path)});`,
    }));
  },
};

/**
 * The build of the npm package. It bundles only our own code, and loads every library from `node_modules`.
 */
export const installedPackages = {
  sourcemap: 'linked',
  // Without splitting, esbuild would move the imports of lazily loaded modules to the top of the library.
  forLibrary: { packages: 'external', splitting: true, plugins: [requireSdk] },
  async forProgram(entry) {
    const lazyImports = await findLazyImports(entry);
    const rewrite = (path, text) =>
      (lazyImports.get(path) ?? []).reduce((code, [from, to]) => code.replaceAll(from, to), text);
    return { plugins: [fromNodeModules], rewrite };
  },
};

const fromNodeModules = {
  name: 'from-node-modules',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^zod$/ }, ({ importer }) => (importer === ZOD ? undefined : { path: ZOD }));
    onResolve({ filter: /^[@a-z]/ }, ({ path }) =>
      ES_ONLY.includes(path) ? { path, namespace: 'es-only' } : { path, external: true },
    );
    onLoad({ filter: /./, namespace: 'es-only' }, ({ path }) => ({
      contents: `module.exports = esModules.loaded.get(${JSON.stringify(path)});`,
    }));
  },
};

/**
 * Finds each `import()` that leads to a package of `ES_ONLY`, and returns a replacement that loads the
 * package first. The result maps a source file to pairs of the original text and its replacement.
 */
async function findLazyImports(entry) {
  const { metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: [entry],
    bundle: true,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    write: false,
    metafile: true,
  });
  const { inputs } = metafile;
  const findNeeded = (start) => {
    // A set's iterator also visits what is added on the way, so this follows static imports transitively.
    const reached = new Set([start]);
    for (const file of reached)
      for (const { kind, path } of inputs[file]?.imports ?? [])
        if (kind !== 'dynamic-import') reached.add(path);
    return ES_ONLY.filter((name) => reached.has(name));
  };
  const eager = findNeeded(Object.values(metafile.outputs)[0].entryPoint);
  if (eager.length > 0)
    throw new Error(`Import ${eager.join(', ')} only from a module that is loaded lazily.`);

  const replace = ({ path, original = path }) => {
    const call = `import('${original}')`;
    if (ES_ONLY.includes(path)) return [[call, `esModules.load('${path}')`]];
    const loads = findNeeded(path).map((name) => `esModules.load('${name}')`);
    return loads.length === 0 ? [] : [[call, `Promise.all([${loads.join(', ')}]).then(() => ${call})`]];
  };
  return new Map(
    Object.entries(inputs).map(([file, { imports }]) => [
      join(ROOT, file),
      [...new Map(imports.filter(({ kind }) => kind === 'dynamic-import').flatMap(replace))],
    ]),
  );
}
