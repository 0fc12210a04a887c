import type { Cli, Files } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import type { AnyConfig } from '../../config/config.ts';
import { editConfig } from '../../config/edits.ts';
import { inlineCommand, nextCommand } from '../../core/commandLine.ts';
import { listOf } from '../../core/text.ts';
import { makeIdentity, makeKey } from '../shared/keyFiles.ts';

const QUESTION =
  'Create keys that sign and encrypt the backups? You must then keep a copy of them away from this site. ' +
  'Answer no if this cluster already has keys.';

interface Encrypted {
  /** The configuration with its keys. */
  readonly text: string;
  readonly keyFiles: readonly string[];
  readonly advice: string;
}

/**
 * Creates the keys if the operator wants them, and adds them to a new configuration. `--yes` does not ask for
 * keys, because a key without a copy would be lost with the site, and the backups with it.
 */
export async function addKeys(
  app: Cli & Files,
  options: Options<'init'>,
  text: string,
  { file, repository }: AnyConfig,
): Promise<Encrypted | undefined> {
  if (repository === undefined) return undefined;
  const canAsk = app.prompter.interactive && !app.flags.yes;
  const isWanted =
    options.flag('encrypt') ||
    (canAsk && (await app.prompter.confirm({ message: QUESTION, flag: '--encrypt' })));
  if (!isWanted) return undefined;

  const signing = await makeKey(app, { configFile: file });
  const identity = await makeIdentity(app, { configFile: file });
  const keys = {
    trusted: [signing.key],
    file: signing.configured,
    recipients: [identity.key],
    identity: identity.configured,
  };
  const recovery = nextCommand(
    'init',
    ...['--from-repository', repository.url],
    ...(repository.endpoint === undefined ? [] : ['--repo-endpoint', repository.endpoint]),
    ...(repository.region === undefined ? [] : ['--repo-region', repository.region]),
    ...['--repo-key', signing.configured, '--repo-identity', identity.configured],
  );
  const advice = listOf(
    'The backups will be signed and encrypted. Copy these two files now to a safe place away from this ' +
      'site and its repository, because the backups cannot be restored without them:',
    `  ${signing.file}`,
    `  ${identity.file}`,
    'Keep this command with them. After a total loss, run it in the directory of the copies:',
    `  $ ${recovery}`,
    !options.flag('new') &&
      'If the repository already has unsigned backups of this cluster, keep them usable with ' +
        `${inlineCommand('keys revoke', 'unsigned', '--apply', '--config', file)}. They stay unencrypted.`,
  ).join('\n');
  return {
    text: editConfig(text, [[['repository', 'keys'], keys]]),
    keyFiles: [signing.file, identity.file],
    advice,
  };
}
