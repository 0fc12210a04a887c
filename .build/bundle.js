import { createHash } from 'node:crypto';
import { copyFileSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { separateSdks, writeSdks } from './sdks.js';

/**
 * Puts the program and most of its packages into one file under `dist/bundle`, the client library into another: a command
 * starts in a fraction of the time when Node need not find and read five hundred. Of the file, only what is used is run.
 */
const ROOT = fileURLToPath(new URL('..', import.meta.url));
const OUT = join(ROOT, 'dist', 'bundle');

/** Has a compiled part, and finds it from its own directory. All else is in the bundle: whoever installs it installs no more. */
const EXTERNAL = ['@node-rs/crc32'];

/** A bundled module that asks for its own location gets its place in `dist`, so that it finds files as it would without a bundle. */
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

/** What is bundled for a package; a file of ours says why. */
const REPLACED = {
  undici: '.build/undici.cjs',
  'node-gyp-build-optional-packages': '.build/lmdbAddon.js',
  // Its `eval` uses a variable of the module. As a CommonJS module it keeps its scope, and the variable its name.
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
  // Without `module`: packages that require each other come as CommonJS, which costs nothing until it is run.
  conditions: ['node'],
  minifyWhitespace: true,
  minifySyntax: true,
  sourcemap: 'linked',
  sourcesContent: false,
  legalComments: 'none',
  logLevel: 'warning',
  metafile: true,
};
// A module of CommonJS: only these can be started from compiled code on every Node (bin/vlog-dr.js).
const program = await build({
  ...shared,
  entryPoints: { main: join(ROOT, 'src/main.ts') },
  format: 'cjs',
  outExtension: { '.js': '.cjs' },
  define: { 'import.meta.url': 'bundledUrl' },
  supported: { 'dynamic-import': false },
  // One function, which is called with what a module of CommonJS finds in its scope.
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
// For programs that still `require`: older releases of Node do not take a module this way.
writeFileSync(
  join(OUT, 'client.cjs'),
  "'use strict';\nexports.connect = async (options) => (await import('./client.js')).connect(options);\n",
);
copyFileSync(join(ROOT, 'dist/client/api.d.ts'), join(ROOT, 'dist/client/api.d.cts'));
const main = join(OUT, 'main.cjs');
// The launcher reads the bundle as Latin-1, which saves a tenth of the shortest commands. esbuild does not escape regular expressions.
const escaped = (letter) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, '0')}`;
const code = readFileSync(main, 'utf8').replace(/[^\0-\x7f]/g, escaped);
writeFileSync(main, code.replace(/0{32}/, createHash('sha256').update(code).digest('hex').slice(0, 32)));

// What lies in which file: for whoever audits the bundle, and for the test that a short command loads little.
const outputs = { ...program.metafile.outputs, ...library.metafile.outputs };
const contents = Object.entries(outputs)
  .filter(([path]) => !path.endsWith('.map'))
  .map(([path, { inputs }]) => [basename(path), Object.keys(inputs).sort()])
  .concat(Object.entries(sdks));
writeFileSync(join(OUT, 'contents.json'), `${JSON.stringify(Object.fromEntries(contents), undefined, 1)}\n`);

// Licenses ask that their text goes where the code goes. Many packages share one.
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
