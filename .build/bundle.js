import { copyFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { collectLicenses } from './licenses.js';
import { COMMON_JS, ES_MODULE, ROOT } from './options.js';
import { ALWAYS_BUNDLED, bundleSdks } from './sdks.js';
import { standalonePackages } from './standalone.js';

const { plugin, writeSdks } = bundleSdks(ALWAYS_BUNDLED);

/** The npm package bundles our own code and a few SDKs, and loads every other library from `node_modules`. */
export const installedPackages = {
  options: { packages: 'external', sourcemap: 'linked', plugins: [plugin] },
  writeSdks,
};

/** Bundles the CLI and the client library, and returns the directories of the bundled packages, as the lock file names them. */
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
    ...writeSdks(outdir),
  ]);
  // This entry point serves CommonJS programs, because Node 20.18 cannot `require` an ES module.
  writeFileSync(
    join(outdir, 'client.cjs'),
    "'use strict';\nexports.connect = async (options) => (await import('./client.js')).connect(options);\n",
  );
  const inputs = builds.flatMap(({ metafile }) => Object.keys(metafile.inputs));
  return [
    ...new Set(inputs.flatMap((path) => /^(?:.*\/)?node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? [])),
  ];
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const packages = process.argv.includes('--standalone') ? standalonePackages : installedPackages;
  const bundled = await writeBundles(join(ROOT, 'dist/bundle'), packages);
  const licenses = collectLicenses(bundled.map((directory) => join(ROOT, directory)));
  writeFileSync(join(ROOT, 'dist/bundle/LICENSES.txt'), licenses);
  copyFileSync(join(ROOT, 'dist/client/api.d.ts'), join(ROOT, 'dist/client/api.d.cts'));
}
