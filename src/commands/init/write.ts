import { z } from 'zod';
import type { Files } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import type { AnyConfig } from '../../config/config.ts';
import { type ConfigEdit, editConfig } from '../../config/edits.ts';
import { parseConfigText } from '../../config/parse.ts';
import { omitUndefined } from '../../core/compare.ts';
import { existingFileError } from '../../system/files.ts';
import type { App } from '../shared/app.ts';
import { warnOfIgnoredFlags } from './flags.ts';
import { addKeys } from './keys.ts';
import { addMembers } from './members.ts';

export function outputFile(app: Files, options: Options<'init'>): string {
  return app.absolute(options.text('out') ?? options.text('config') ?? 'vlog-dr.yaml');
}

/** Fails before a question is asked or another file is created, if the configuration could not be written. */
export async function refuseExistingFile(app: Files, file: string): Promise<void> {
  if (await app.exists(file)) throw existingFileError(file);
}

/**
 * Files next to the configuration get relative paths, so that the directory can be copied to other machines.
 */
export function pathInConfig(app: Files, options: Options<'init'>, given: string): string {
  const directory = outputFile(app, options).replace(/[^/]*$/, '');
  const path = app.absolute(given);
  return path.startsWith(directory) ? path.slice(directory.length) : path;
}

/**
 * Adds the settings that flags give in every mode. Throws `E_CONFIG` if the next command would reject the
 * result.
 */
export function completeConfig(
  app: App,
  options: Options<'init'>,
  draft: string,
): { readonly text: string; readonly config: AnyConfig } {
  const file = outputFile(app, options);
  const { driver, repository } = parseConfigText(draft, file);
  warnOfIgnoredFlags(app, options, driver);
  const path = (name: 'stateDir' | 'chainCache') =>
    options.texts(name).map((given) => pathInConfig(app, options, given))[0];
  const store = omitUndefined({ endpoint: options.text('repoEndpoint'), region: options.text('repoRegion') });
  const snapshots = options.text('partitionSnapshots');
  const usesStore = (url: string | undefined): boolean => url !== undefined && !url.startsWith('file:');
  if (!usesStore(repository?.url) && !usesStore(snapshots))
    for (const key of Object.keys(store))
      app.reporter.warn(`--repo-${key} has no effect, because the configuration names no bucket.`);
  const edits: ConfigEdit[] = [
    [['stateDir'], path('stateDir')],
    [['chainCacheDir'], driver === 'native' ? path('chainCache') : undefined],
    [['timeouts', 'requestMs'], options.duration('requestTimeout', { bare: 1, least: 1 })],
    [['partitionSnapshots'], snapshots && { url: snapshots, ...(usesStore(snapshots) && store) }],
    ...Object.entries(usesStore(repository?.url) ? store : {}).map(
      ([key, value]): ConfigEdit => [['repository', key], value],
    ),
  ];
  const text = editConfig(
    draft,
    edits.filter(([, value]) => value !== undefined),
  );
  return { text, config: parseConfigText(text, file) };
}

/** Writes a new configuration file, and its key files if the operator wants keys. Returns their paths. */
export async function writeConfig(
  app: App,
  options: Options<'init'>,
  draft: string,
): Promise<{ readonly file: string; readonly keyFiles?: readonly string[] }> {
  const file = outputFile(app, options);
  const completed = completeConfig(app, options, draft);
  await refuseExistingFile(app, file);
  const text = await addMembers(app, options, completed);
  const encrypted = await addKeys(app, options, text, completed.config);
  await app.writeNewText(file, encrypted?.text ?? text);
  if (encrypted === undefined) return { file };
  // The advice goes to stderr, so that the operator also sees it with `--json`.
  app.reporter.text(encrypted.advice);
  return { file, keyFiles: encrypted.keyFiles };
}

export const initResultSchema = z.object({
  file: z.string(),
  /** The private keys that `init` has created. They must be copied to a place away from the site. */
  keyFiles: z.array(z.string()).optional(),
  cluster: z.object({ id: z.string(), name: z.string() }),
  logServers: z.array(z.object({ id: z.string(), url: z.string(), location: z.string() })),
});
