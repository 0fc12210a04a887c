import { stat } from 'node:fs/promises';
import type { KeysConfig } from '../../config/config.ts';
import { shellText } from '../../core/commandLine.ts';
import { omitUndefined } from '../../core/compare.ts';
import { DrError } from '../../core/errors.ts';
import type { Repository } from '../../repository/repository.ts';
import { DAMAGED } from '../../repository/signed/age.ts';
import { EncryptedRepository } from '../../repository/signed/encryptedRepository.ts';
import { PrivateKey, PublicKey } from '../../repository/signed/key.ts';
import { type RepositoryKeys, SignedRepository } from '../../repository/signed/signedRepository.ts';
import type { Reporter } from '../../system/ports.ts';
import { NOT_CONTACTED, readCredential } from './credentials.ts';

/** Wraps a repository so that only objects signed by the configured keys are trusted. */
export async function signedRepository(
  repository: Repository,
  keys: KeysConfig,
  reporter?: Reporter,
): Promise<SignedRepository> {
  const readable = await decryptedRepository(repository, keys, reporter);
  let ignored = 0;
  return new SignedRepository(readable, await readKeys(keys), ({ name, problem }) => {
    ignored += 1;
    if (ignored <= NAMED) reporter?.warn(`${name} in ${repository.url} is not used. ${problem}`);
    if (ignored === NAMED + 1)
      reporter?.warn(`More objects in ${repository.url} are not used. \`vlog-dr keys list\` shows them.`);
  });
}

/** A stale key leaves every later object untrusted, and their names would bury the command's result. */
const NAMED = 5;

const FIND_DAMAGE = '`vlog-dr backups verify` lists the damaged objects.';
const COPY_IDENTITY =
  'Copy `recipients`, `identity` and the identity file from a machine that can read it. ' +
  '`vlog-dr backups verify` shows which objects are readable. ' +
  'If no copy of the identity is left, see "A key was lost" in docs/reference/repository.md.';

/** Wraps a repository so that callers read and write plaintext, whether or not it is encrypted. */
export async function decryptedRepository(
  repository: Repository,
  { file, recipients, identity }: Pick<KeysConfig, 'file' | 'recipients' | 'identity'>,
  reporter?: Reporter,
): Promise<Repository> {
  const tell = (problem: string) =>
    reporter?.warn(
      `Cannot read an object in ${repository.url}: ${problem}. ${problem === DAMAGED ? FIND_DAMAGE : COPY_IDENTITY}`,
    );
  if (recipients === undefined && identity === undefined)
    return new EncryptedRepository(repository, undefined, tell);
  if (identity === undefined || (recipients === undefined && file !== undefined))
    throw badCredential(
      'The configuration sets only ' +
        `\`repository.keys.${identity === undefined ? 'recipients' : 'identity'}\`, ` +
        'but a machine that writes to an encrypted repository must also be able to read it.',
      'Copy both `recipients` and `identity` from another machine. ' +
        '`vlog-dr keys create --encryption` creates them for a new repository.',
    );
  const { ageKeys, identitiesIn, isRecipient } = await import('../../repository/signed/age.ts');
  for (const recipient of recipients ?? [])
    if (!(await isRecipient(recipient))) throw badCredential(`${recipient} is not a valid age recipient.`);
  const identities = await identitiesIn(await readSecret(identity, 'identity'));
  if (identities === undefined)
    throw badCredential(`${identity} does not contain an age identity (\`AGE-SECRET-KEY-1…\`).`);
  if (recipients !== undefined && !identities.some(({ recipient }) => recipients.includes(recipient)))
    throw badCredential(
      `The identity in ${identity} belongs to recipient ` +
        `${identities.map((one) => one.recipient).join(', ')}, which is not in ` +
        '`repository.keys.recipients`. This machine would be unable to read its own backups.',
      'Add the recipient to `recipients` on every machine, ' +
        'or use the identity file of a recipient that is already listed.',
    );
  return new EncryptedRepository(repository, ageKeys(recipients ?? [], identities), tell);
}

export async function readKeys({ trusted, file }: KeysConfig): Promise<RepositoryKeys> {
  const keys = trusted.map(publicKey);
  if (file === undefined) return { trusted: keys };
  const own = await readPrivateKey(file);
  if (keys.some(({ text }) => text === own.text)) return { trusted: keys, own };
  throw badCredential(
    `The key in ${file} is ${own.text}, which is not in \`repository.keys.trusted\`. ` +
      'Backups written by this machine would not be trusted.',
    'Add the key to `repository.keys.trusted` on every machine, ' +
      'or use the file of a key that is already listed.',
  );
}

function publicKey(text: string): PublicKey {
  const key = PublicKey.parse(text);
  if (key !== undefined) return key;
  throw badCredential(`${text} is not a valid public key.`);
}

/** Errors never reveal the content of the file. */
export async function readPrivateKey(file: string): Promise<PrivateKey> {
  const key = PrivateKey.fromPem(await readSecret(file, 'private key'));
  if (key !== undefined) return key;
  throw badCredential(`${file} does not contain an Ed25519 key in PEM format.`);
}

/** The hint for a missing key. A recovery must be possible without the key. */
const LOST =
  'Restore the file from a copy. If there is no copy, see "A key was lost" in docs/reference/repository.md. ' +
  'Recovery from the servers works without the repository.';

async function readSecret(file: string, what: string): Promise<string> {
  const text = readCredential(file, what, LOST);
  if (isPrivate(await stat(file))) return text;
  throw badCredential(
    `Other users of this machine can read the ${what} ${file}.`,
    `Run \`chmod 600 ${shellText([file])}\`. If the file may have been read already, ` +
      'see "A key was stolen" in docs/reference/repository.md.',
  );
}

/**
 * A file that root owns may also be readable by its group. That is how root gives a key to a service:
 * Kubernetes does it with `fsGroup`, and systemd with `LoadCredential`.
 */
export function isPrivate({ mode, uid }: { readonly mode: number; readonly uid: number }): boolean {
  return (mode & (uid === 0 ? 0o037 : 0o077)) === 0;
}

/** The error for a credential or key that cannot be used. `problem` is a sentence. */
function badCredential(problem: string, hint?: string): DrError {
  const message = `${problem} ${NOT_CONTACTED}`;
  return new DrError('E_CONFIG', { message, ...omitUndefined({ hint }) });
}
