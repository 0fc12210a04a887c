import { createHash } from 'node:crypto';
import { copyFileSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { separateSdks, writeSdks } from './sdks.js';

/**
 * Bundles the CLI and most of its dependencies into one file under `dist/bundle`, and the client library into another.
 * A command starts much faster if Node does not have to find and read five hundred files. A bundled module runs only if
 * the command uses it.
 */
const ROOT = fileURLToPath(new URL('..', import.meta.url));
const OUT = join(ROOT, 'dist', 'bundle');

/**
 * This package loads a native addon relative to its own directory, so it cannot be bundled. The other dependencies are
 * bundled, so users do not have to install them.
 */
const EXTERNAL = ['@node-rs/crc32'];

/**
 * Rewrites `import.meta.url` and `import.meta.dirname` to each module's unbundled location in `dist`, so that relative
 * paths resolve as they would without a bundle.
 */
const ownModules = {
  name: 'own-modules',
  setup({ onLoad }) {
    onLoad({ filter: /[\\/]src[\\/].*\.ts$/ }, ({ path }) => {
      const text = readFileSync(path, 'utf8');
      const place = join(ROOT, 'dist', relative(join(ROOT, 'src'), path)).replace(/\.ts$/, '.js');
      const from = (target) => JSON.stringify(relative(OUT, target).replaceAll('\\', '/'));
      const contents = text
        .replaceAll('import.meta.url', `new URL(${from(place)}, import.meta.url).href`)
        .replaceAll('import.meta.dirname', `import.meta.dirname + '/' + ${from(dirname(place))}`);
      return { contents, loader: 'ts' };
    });
  },
};

/** Maps a package to the file that is bundled in its place. The files in `.build` explain why they are needed. */
const REPLACED = {
  undici: '.build/undici.cjs',
  'node-gyp-build-optional-packages': '.build/lmdbAddon.js',
  // This package uses `eval` on a module variable. Its CommonJS build keeps its own scope in the bundle, so the
  // variable is not renamed.
  'ordered-binary': 'node_modules/ordered-binary/dist/index.cjs',
};

const replacements = {
  name: 'replacements',
  setup({ onResolve }) {
    onResolve({ filter: new RegExp(`^(${Object.keys(REPLACED).join('|')})$`) }, ({ path }) => ({
      path: join(ROOT, REPLACED[path]),
    }));
  },
};

rmSync(OUT, { recursive: true, force: true });
const shared = {
  outdir: OUT,
  bundle: true,
  platform: 'node',
  target: 'node20.18',
  external: EXTERNAL,
  plugins: [ownModules, replacements, separateSdks],
  // Omitting the `module` condition selects the CommonJS builds of packages that require each other. A CommonJS module
  // costs nothing until it runs.
  conditions: ['node'],
  minifyWhitespace: true,
  minifySyntax: true,
  sourcemap: 'linked',
  sourcesContent: false,
  legalComments: 'none',
  logLevel: 'warning',
  metafile: true,
};
// The CLI is built as CommonJS, because only that format can start from V8's code cache on every Node version (see
// bin/vlog-dr.js).
const program = await build({
  ...shared,
  entryPoints: { main: join(ROOT, 'src/main.ts') },
  format: 'cjs',
  outExtension: { '.js': '.cjs' },
  define: { 'import.meta.url': 'bundledUrl' },
  supported: { 'dynamic-import': false },
  // Wraps the bundle in one function, whose parameters are the variables that Node provides to a CommonJS module.
  banner: {
    js: `//${'0'.repeat(32)}
(function (module, exports, require, __filename) {
'use strict';
const bundledUrl = require('node:url').pathToFileURL(__filename).href;`,
  },
  footer: { js: '})' },
});
const library = await build({
  ...shared,
  entryPoints: {
    client: join(ROOT, 'src/connect.ts'),
    restateService: join(ROOT, 'src/lab/sandbox/restate/service.ts'),
  },
  format: 'esm',
  banner: {
    js: "import { createRequire as bundledRequire } from 'node:module'; const require = bundledRequire(import.meta.url);",
  },
});
const sdks = await writeSdks(OUT);
// This entry point serves CommonJS programs, because older Node versions cannot `require` an ES module.
writeFileSync(
  join(OUT, 'client.cjs'),
  "'use strict';\nexports.connect = async (options) => (await import('./client.js')).connect(options);\n",
);
copyFileSync(join(ROOT, 'dist/client/api.d.ts'), join(ROOT, 'dist/client/api.d.cts'));
const main = join(OUT, 'main.cjs');
// The launcher reads the bundle as Latin-1, which saves a tenth of the run time of the shortest commands. The bundle
// must therefore be ASCII, but esbuild does not escape non-ASCII characters in regular expressions.
const escaped = (letter) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, '0')}`;
const code = readFileSync(main, 'utf8').replace(/[^\0-\x7f]/g, escaped);
writeFileSync(main, code.replace(/0{32}/, createHash('sha256').update(code).digest('hex').slice(0, 32)));

// `contents.json` lists the source files in each bundle. It is used for audits, and by the test that checks that short
// commands load little code.
const outputs = { ...program.metafile.outputs, ...library.metafile.outputs };
const contents = Object.entries(outputs)
  .filter(([path]) => !path.endsWith('.map'))
  .map(([path, { inputs }]) => [basename(path), Object.keys(inputs).sort()])
  .concat(Object.entries(sdks));
writeFileSync(join(OUT, 'contents.json'), `${JSON.stringify(Object.fromEntries(contents), undefined, 1)}\n`);

// Licenses require that their text is distributed with the code. Packages with the same license text are listed
// together.
const users = new Map();
const bundled = Object.keys({ ...program.metafile.inputs, ...library.metafile.inputs }).concat(
  ...Object.values(sdks),
);
const packageDirectory = (path) => /^(?:.*\/)?node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? [];
for (const directory of new Set(bundled.flatMap(packageDirectory))) {
  const { name, version, license } = JSON.parse(readFileSync(join(ROOT, directory, 'package.json'), 'utf8'));
  const files = readdirSync(join(ROOT, directory)).filter((file) => /^(licen[cs]e|notice)/i.test(file));
  const text = files.map((file) => readFileSync(join(ROOT, directory, file), 'utf8').trim()).join('\n\n');
  users.set(text, (users.get(text) ?? new Set()).add(`${name} ${version} (${license})`));
}
const licenses = [...users].map(([text, names]) => [...[...names].sort(), '', text].join('\n'));
writeFileSync(join(OUT, 'LICENSES.txt'), `${licenses.sort().join(`\n\n${'-'.repeat(80)}\n\n`)}\n`);
