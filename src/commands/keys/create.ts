import { z } from 'zod';
import type { Command } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import { draftKeys } from '../../config/draft.ts';
import { shellText } from '../../core/commandLine.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { usageError } from '../../core/errors.ts';
import type { App } from '../shared/app.ts';
import { type KeyTarget, makeIdentity, makeKey } from '../shared/keyFiles.ts';

type KeyOptions = Options<'keys create' | 'keys rotate'>;

/** `init --from-repository` would otherwise recover a configuration that names the old key. */
const SAVE_CONFIG = 'Run `vlog-dr backup`, which saves the new configuration in the repository.';

const KEY_HOLDERS = 'every machine that uses the repository (LogServers do not)';

/** The printed result. A key is identified by its public key, `ed25519:…`. */
export const keyMadeSchema = z.object({
  key: z.string(),
  /** The file that holds the private key. */
  file: z.string(),
});

/**
 * `keys create`: creates a cluster's first key. It only writes the key file, because the configuration
 * decides which keys are trusted.
 */
export const keysCreateCommand: Command<App, 'keys create'> = async (app, _, options) => {
  if (options.flag('encryption')) return createIdentity(app, options);
  const config = await app.anyConfig();
  if (config.repository?.keys !== undefined)
    throw usageError('The configuration already has keys. Use `vlog-dr keys rotate` to create the next one.');
  const { key, file, configured } = await makeKey(app, await findTarget(app, options));
  return print(app, { key, file }, [
    `Wrote the private key to ${file}. Keep a copy outside this cluster and its repository.`,
    '',
    'Add these lines under `repository:` in the configuration of every machine, starting with this one:',
    ...draftKeys({ trusted: [key], file: configured }, { isNew: true }),
    '',
    'From then on, only signed objects are trusted. ' +
      'To keep existing backups, run `vlog-dr keys revoke unsigned --apply`.',
    'Run it again when the last machine has the key, and every follower and client has been restarted.',
  ]);
};

/** `keys rotate`: creates the next key. Every reader must trust it before any machine signs with it. */
export const keysRotateCommand: Command<App, 'keys rotate'> = async (app, _, options) => {
  if (options.flag('encryption')) return rotateIdentity(app, options);
  const config = await app.anyConfig();
  const trusted = config.repository?.keys?.trusted;
  if (trusted === undefined)
    throw usageError('The configuration has no key. Use `vlog-dr keys create` to create the first one.');
  const { key, file, configured } = await makeKey(app, await findTarget(app, options));
  const old = trusted.map((one) => `  \`vlog-dr keys revoke ${shellText([one])} --apply\``);
  return print(app, { key, file }, [
    `Wrote the next private key to ${file}. Follow these steps in order:`,
    '1. Add the new file to your off-site copy of the keys. A recovery with the old key cannot use later backups.',
    `2. Add '${key}' to \`repository.keys.trusted\` on every machine.`,
    `3. Set \`repository.keys.file\` to ${configured} on every machine that writes.`,
    '4. On one of those machines, keep the objects that the old key has signed:',
    ...old,
    '5. Remove the old key from `trusted` on every machine, and delete its file.',
    `6. ${SAVE_CONFIG}`,
    'While two keys are trusted, a recovery cannot use the repository to prove where a log ends.',
  ]);
};

async function createIdentity(app: App, options: KeyOptions): Promise<ExitCode> {
  const config = await app.anyConfig();
  const keys = config.repository?.keys;
  if (keys === undefined)
    throw usageError(
      'Encryption requires a signing key. ' +
        'Run `vlog-dr keys create` first, and add the lines that it prints to the configuration.',
    );
  if (keys.recipients !== undefined)
    throw usageError(
      'The configuration already has recipients. ' +
        'Use `vlog-dr keys rotate --encryption` to create the next one.',
    );
  const { key, file, configured } = await makeIdentity(app, await findTarget(app, options));
  return print(app, { key, file }, [
    `Wrote the identity to ${file}. Encrypted backups cannot be read without it, ` +
      'so keep a copy outside this cluster and its repository.',
    '',
    `Copy the file to ${KEY_HOLDERS}. Then add these lines under \`keys:\` in each configuration:`,
    ...draftKeys({ recipients: [key], identity: configured }, { isNew: false }),
    '',
    'Existing backups stay unencrypted.',
  ]);
}

/** An identity file can hold several identities, so older backups stay readable after a rotation. */
async function rotateIdentity(app: App, options: KeyOptions): Promise<ExitCode> {
  const config = await app.anyConfig();
  const { identity, recipients } = config.repository?.keys ?? {};
  if (identity === undefined || recipients === undefined)
    throw usageError(
      'The configuration has no recipients. Use `vlog-dr keys create --encryption` to create the first one.',
    );
  const { key, file } = await makeIdentity(app, await findTarget(app, options));
  return print(app, { key, file }, [
    `Wrote the next identity to ${file}. Follow these steps in order:`,
    `1. Copy it to ${KEY_HOLDERS}, and append it to the old identity file: ` +
      `\`cat ${shellText([file])} >> ${shellText([identity])}\``,
    `2. Renew your off-site copy of ${identity}. A recovery with the old copy cannot read later backups.`,
    `3. Replace the old key with '${key}' in \`repository.keys.recipients\` on every machine.`,
    `4. ${SAVE_CONFIG}`,
    'Keep the old identity: existing backups cannot be read without it.',
  ]);
}

async function findTarget(app: App, options: KeyOptions): Promise<KeyTarget> {
  return { configFile: (await app.anyConfig()).file, out: options.text('out') };
}

function print({ out }: App, made: z.infer<typeof keyMadeSchema>, lines: readonly string[]): ExitCode {
  out.result(made, () => lines.join('\n'));
  return EXIT.done;
}
