import type { Options } from '../../cli/options.ts';
import type { AnyConfig } from '../../config/config.ts';
import { listNativeAddresses, listRestateAddresses } from '../../config/describe.ts';
import { findSettingsToReview } from '../../config/harmless.ts';
import { shellText } from '../../core/commandLine.ts';
import { DrError } from '../../core/errors.ts';
import { escapeText } from '../../core/restate/objects/objectText.ts';
import { listOf } from '../../core/text.ts';
import { findEnvironmentEndpoint } from '../../repository/backends/s3/environment.ts';
import type { Repository } from '../../repository/repository.ts';
import type { App } from '../shared/app.ts';
import { pathInConfig } from './write.ts';

/** A recovered configuration with the flags applied, as it would be written. */
interface Recovered {
  readonly text: string;
  readonly config: AnyConfig;
}

/**
 * Returns only if the operator accepts a recovered configuration. `--yes` accepts its addresses, and all of a
 * signed one. `repository` was opened with `--repo-key` alone, so a key that only the saved file names does
 * not make it signed.
 */
export async function reviewRecovered(
  app: App,
  options: Options<'init'>,
  recovered: Recovered,
  { url, signed }: Repository,
): Promise<void> {
  const unsigned = signed
    ? ''
    : ' The repository is unsigned, so anyone with write access could have written them.';
  const addresses = `These addresses come from ${url}.${unsigned}${indent(listAddresses(recovered.config))}`;
  const settings = signed ? [] : listSettingsToReview(app, options, recovered);
  if (settings.length === 0) {
    if (app.flags.yes) return app.reporter.text(addresses);
    return await confirm(app, `${addresses}\nDo these addresses belong to the cluster?`);
  }
  const shown =
    `${addresses}\nThese settings can run programs as your user, or give away your credentials or data:` +
    indent(settings);
  if (!app.prompter.interactive) throw await saveForReview(app, recovered, shown);
  // The list is not a part of the question, because a prompt redraws itself and may not fit the screen.
  app.reporter.text(shown);
  await confirm(app, 'Do you recognize all of these addresses and settings as your own?');
}

/** The name under which a configuration waits for its review. No command looks for a file of this name. */
export function unconfirmedFile(file: string): string {
  return `${file}.unconfirmed`;
}

function listAddresses(config: AnyConfig): string[] {
  return listOf(
    ...(config.driver === 'native' ? listNativeAddresses(config) : listRestateAddresses(config)),
    config.repository?.endpoint && `repository endpoint ${config.repository.endpoint}`,
  );
}

function listSettingsToReview(app: App, options: Options<'init'>, { text, config }: Recovered): string[] {
  const directories = [...options.texts('stateDir'), ...options.texts('chainCache')];
  const settings = findSettingsToReview(text, {
    repositoryUrl: options.required('fromRepository'),
    endpoints: listOf(options.text('repoEndpoint'), findEnvironmentEndpoint()),
    directories: directories.map((given) => pathInConfig(app, options, given)),
  });
  // The operator's own credentials count too, because the saved file chooses the servers that receive them.
  const { tokenFile, certFile } = config.driver === 'native' ? app.givenCredentials : {};
  const inherited = Object.entries({ tokenFile, certFile }).filter(
    ([name, file]) => file !== undefined && settings.every(({ path }) => path !== name),
  );
  return [
    ...settings.map(({ path, value }) => `${path}: ${JSON.stringify(value)}`),
    ...inherited.map(([name, file]) => `${name}: ${JSON.stringify(file)} (from the environment)`),
  ];
}

/** Control characters are escaped, because a saved value could otherwise hide the lines that follow it. */
function indent(lines: readonly string[]): string {
  return lines.map((line) => `\n  ${escapeText(line)}`).join('');
}

async function confirm({ prompter }: App, message: string): Promise<void> {
  if (await prompter.confirm({ message, flag: '--yes' })) return;
  throw new DrError('E_CONSENT_MISSING', {
    message:
      'The configuration was not confirmed. No file was written, and its addresses were not contacted.',
    hint:
      'To write a new configuration from a server that you know, pass its `--address`, ' +
      'and `--repository` instead of `--from-repository`.',
  });
}

/**
 * The operator installs the very file that was reviewed. A consent flag would need a second run, which could
 * read a different configuration from the repository.
 */
async function saveForReview(
  app: App,
  { text, config: { file } }: Recovered,
  shown: string,
): Promise<DrError> {
  const unconfirmed = unconfirmedFile(file);
  const isSaved = (await app.exists(unconfirmed)) && (await app.readText(unconfirmed)) === text;
  if (!isSaved) await app.writeNewText(unconfirmed, text);
  return new DrError('E_CONSENT_MISSING', {
    message:
      `${shown}\n--yes does not accept such settings from an unsigned repository. ` +
      `${file} was not written, and nothing was run.`,
    hint:
      `Read ${unconfirmed}, and correct or delete every address and setting that you do not recognize. ` +
      `Then make it the configuration:\n  $ ${shellText(['mv', '-n', unconfirmed, file])}`,
    context: { file, unconfirmed },
  });
}
