import { fileURLToPath } from 'node:url';

export const ROOT = fileURLToPath(new URL('..', import.meta.url));

const SHARED = {
  absWorkingDir: ROOT,
  bundle: true,
  platform: 'node',
  target: 'node20.18',
  // Without the `module` condition, packages resolve to the same files as they do in Node.
  conditions: ['node'],
  minifyWhitespace: true,
  minifySyntax: true,
  // Node prints the whole source line of an uncaught error.
  lineLimit: 200,
  sourcesContent: false,
  legalComments: 'none',
  logLevel: 'warning',
  metafile: true,
};

/** esbuild's options for a CommonJS bundle, whose modules may use `import.meta.url`. */
export const COMMON_JS = {
  ...SHARED,
  format: 'cjs',
  outExtension: { '.js': '.cjs' },
  define: { 'import.meta.url': 'bundledUrl' },
  banner: { js: "'use strict';\nconst bundledUrl = require('node:url').pathToFileURL(__filename).href;" },
};

/** esbuild's options for an ES module, whose bundled libraries may use `require`. */
export const ES_MODULE = {
  ...SHARED,
  format: 'esm',
  banner: {
    js: `import { createRequire as bundledRequire } from 'node:module';
const require = bundledRequire(import.meta.url);`,
  },
};
