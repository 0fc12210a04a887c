import { createHash } from 'node:crypto';
import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { installedPackages } from './installed.js';
import { standalonePackages } from './standalone.js';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const DIST = join(ROOT, 'dist', 'bundle');
const MAIN = join(ROOT, 'src/main.ts');
const unchanged = (_path, text) => text;

/**
 * Bundles the CLI into one file and the client library into a few, because a command starts much faster if
 * Node does not have to find and read hundreds of files. A bundled module runs only if the command uses it.
 *
 * `packages` decides where the libraries come from: from `node_modules` in the npm package (installed.js), or
 * from the bundle in the standalone archives (standalone.js). `edit` can change the text of a source file.
 * Returns the paths of the bundled files.
 */
export async function writeBundles(outdir, packages, edit = unchanged) {
  rmSync(outdir, { recursive: true, force: true });
  const shared = {
    absWorkingDir: ROOT,
    outdir,
    bundle: true,
    platform: 'node',
    target: 'node20.18',
    // Without the `module` condition, packages that require each other resolve to their CommonJS builds. A
    // CommonJS module costs nothing until it runs.
    conditions: ['node'],
    minifyWhitespace: true,
    minifySyntax: true,

    sourcemap: packages.sourcemap,
    sourcesContent: false,
    legalComments: 'none',
    logLevel: 'warning',
    metafile: true,
  };
  const builds = [await writeProgram(shared, packages, edit), await writeLibrary(shared, packages, edit)];
  builds.push(...((await packages.writeSdks?.(outdir)) ?? []));
  return builds.flatMap(({ metafile }) => Object.keys(metafile.inputs));
}

/** The CLI is CommonJS, because only that format can start from V8's code cache on every Node version. */
async function writeProgram(shared, packages, edit) {
  const { plugins, rewrite = unchanged } = await packages.forProgram(MAIN);
  const result = await build({
    ...shared,
    entryPoints: { main: MAIN },
    format: 'cjs',
    outExtension: { '.js': '.cjs' },
    plugins: [ownModules((path, text) => edit(path, rewrite(path, text))), undiciSubset, ...plugins],
    define: { 'import.meta.url': 'bundledUrl' },
    supported: { 'dynamic-import': false },
    // The bundle is one function, which bin/vlog-dr.js calls. Its first line is replaced by its digest.
    banner: {
      js: `//${'0'.repeat(32)}
(function (module, exports, require, __filename, esModules) {
'use strict';
const bundledUrl = require('node:url').pathToFileURL(__filename).href;`,
    },
    footer: { js: '})' },
  });
  // The launcher reads the bundle as Latin-1, which is faster than UTF-8. The bundle must therefore be ASCII,
  // but esbuild does not escape other characters in regular expressions.
  const file = join(shared.outdir, 'main.cjs');
  const escaped = (letter) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, '0')}`;
  const code = readFileSync(file, 'utf8').replace(/[^\0-\x7f]/g, escaped);
  writeFileSync(file, code.replace(/0{32}/, createHash('sha256').update(code).digest('hex').slice(0, 32)));
  return result;
}

async function writeLibrary(shared, { forLibrary }, edit) {
  const result = await build({
    ...shared,
    ...forLibrary,
    entryPoints: {
      client: join(ROOT, 'src/connect.ts'),
      restateService: join(ROOT, 'src/lab/sandbox/restate/service.ts'),
    },
    format: 'esm',
    plugins: [ownModules(edit), undiciSubset, ...(forLibrary.plugins ?? [])],
    banner: {
      js: `import { createRequire as bundledRequire } from 'node:module';
const require = bundledRequire(import.meta.url);`,
    },
  });
  // This entry point serves CommonJS programs, because Node 20.18 cannot `require` an ES module.
  writeFileSync(
    join(shared.outdir, 'client.cjs'),
    "'use strict';\nexports.connect = async (options) => (await import('./client.js')).connect(options);\n",
  );
  return result;
}

/**
 * Rewrites `import.meta.url` to each module's unbundled location in `dist`, so that relative paths resolve as
 * they would without a bundle.
 */
function ownModules(rewrite) {
  return {
    name: 'own-modules',
    setup({ onLoad }) {
      onLoad({ filter: /[\\/]src[\\/].*\.ts$/ }, ({ path }) => {
        const unbundled = join(ROOT, 'dist', relative(join(ROOT, 'src'), path)).replace(/\.ts$/, '.js');
        const from = (target) => JSON.stringify(relative(DIST, target).replaceAll('\\', '/'));
        const contents = rewrite(path, readFileSync(path, 'utf8'))
          .replaceAll('import.meta.url', `new URL(${from(unbundled)}, import.meta.url).href`)
          .replaceAll('import.meta.dirname', `import.meta.dirname + '/' + ${from(dirname(unbundled))}`);
        return { contents, loader: 'ts' };
      });
    },
  };
}

const undiciSubset = {
  name: 'undici-subset',
  setup({ onResolve }) {
    onResolve({ filter: /^undici$/ }, () => ({ path: join(ROOT, '.build/undici.cjs') }));
  },
};

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  await writeBundles(DIST, process.argv.includes('--standalone') ? standalonePackages : installedPackages);
  copyFileSync(join(ROOT, 'dist/client/api.d.ts'), join(ROOT, 'dist/client/api.d.cts'));
}
