import { cp, mkdir, mkdtemp, readFile, rm } from 'node:fs/promises';
import { join, relative } from 'node:path';
import type { Plugin } from 'esbuild';
import { onTestFinished } from 'vitest';
import { installedPackages, writeBundles } from '../../../.build/bundle.js';

const ROOT = new URL('../../..', import.meta.url).pathname;

type Constants = Readonly<Record<string, Readonly<Record<string, number>>>>;

/** The intervals and cache sizes that no flag sets, by source file, with their values in the soak test. */
const SHORTENED: Constants = {
  'core/codec/chain.ts': { SEGMENTS_REMEMBERED: 8 },
  'core/codec/descriptor.ts': { NEIGHBOURS: 8 },
  'core/codec/remembered.ts': { REMEMBERED: 8, USES_BEFORE_COMPILING: 1 },
  'log/http/httpLogServer.ts': { LOGLETS_REMEMBERED: 8 },
  'log/http/sharedReplies.ts': { DESCRIPTORS_REMEMBERED: 8 },
  'engines/common/follow/checks/testRestorer.ts': { RETRY_MS: 20_000 },
  'engines/restate/archive/compactor.ts': { COMPACT_EVERY_MS: 10_000 },
  'engines/restate/follow/restoreForecast.ts': { REFRESH_MS: 10_000 },
  'engines/restate/follow/setFollower.ts': { SETTINGS_CHECK_MS: 20_000 },
  'repository/native/moments/periods.ts': { PERIOD_MS: 10_000 },
  'repository/restate/records/expiredSets.ts': { SETS_KEPT: 3 },
  'repository/restate/records/historyWriter.ts': { KEEP_REPLACED_MS: 30_000 },
  'repository/restate/records/prune.ts': { ORPHAN_AFTER_MS: 90_000 },
  'repository/restate/records/retention.ts': { GRACE_MS: 60_000 },
  'repository/signed/signedRepository.ts': { PLACES: 256 },
};

/** Builds vlog-dr with other values for some constants, and returns its launcher. The build ends with the test. */
export async function buildShortened(constants = SHORTENED): Promise<string> {
  // Inside the checkout, the bundle finds the libraries.
  await mkdir(join(ROOT, '.cache'), { recursive: true });
  const dir = await mkdtemp(join(ROOT, '.cache', 'soak-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  for (const part of ['bin', 'dist', 'playbooks', 'package.json'])
    await cp(join(ROOT, part), join(dir, part), { recursive: true });
  const { options } = installedPackages;
  const plugins = [...options.plugins, shortening(constants)];
  await writeBundles(join(dir, 'dist/bundle'), { ...installedPackages, options: { ...options, plugins } });
  return join(dir, 'bin/vlog-dr.js');
}

const shortening = (constants: Constants): Plugin => ({
  name: 'shortening',
  setup: ({ onLoad }) =>
    onLoad({ filter: /\.ts$/ }, async ({ path }) => ({
      contents: shorten(constants, path, await readFile(path, 'utf8')),
      loader: 'ts',
    })),
});

function shorten(constants: Constants, path: string, source: string): string {
  return Object.entries(constants[relative(join(ROOT, 'src'), path)] ?? {}).reduce((text, [name, value]) => {
    const definition = new RegExp(`(?<=const ${name} = ).*(?=;)`);
    if (!definition.test(text)) throw new Error(`${path} no longer defines ${name}`);
    return text.replace(definition, String(value));
  }, source);
}
