import { copyFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { COMMON_JS, ES_MODULE, ROOT } from './options.js';
import { standalonePackages } from './standalone.js';

/** The npm package bundles only our own code, and loads every library from `node_modules`. */
export const installedPackages = { options: { packages: 'external', sourcemap: 'linked' } };

/** Bundles the CLI and the client library, and returns the paths of the bundled files. */
export async function writeBundles(outdir, { options, writeSdks }) {
  rmSync(outdir, { recursive: true, force: true });
  const builds = await Promise.all([
    // One file starts faster than hundreds of chunks, and an upgrade cannot remove a part that a running
    // follower has yet to load. It is CommonJS, because an ES module would import every library at its start.
    build({ ...COMMON_JS, ...options, outdir, entryPoints: ['src/main.ts'] }),
    build({
      ...ES_MODULE,
      ...options,
      outdir,
      entryPoints: { client: 'src/connect.ts', restateService: 'src/lab/sandbox/restate/service.ts' },
      // Splitting keeps the imports of libraries lazy.
      splitting: options.packages === 'external',
    }),
    ...(writeSdks?.(outdir) ?? []),
  ]);
  // This entry point serves CommonJS programs, because Node 20.18 cannot `require` an ES module.
  writeFileSync(
    join(outdir, 'client.cjs'),
    "'use strict';\nexports.connect = async (options) => (await import('./client.js')).connect(options);\n",
  );
  return builds.flatMap(({ metafile }) => Object.keys(metafile.inputs));
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const packages = process.argv.includes('--standalone') ? standalonePackages : installedPackages;
  await writeBundles(join(ROOT, 'dist/bundle'), packages);
  copyFileSync(join(ROOT, 'dist/client/api.d.ts'), join(ROOT, 'dist/client/api.d.cts'));
}
