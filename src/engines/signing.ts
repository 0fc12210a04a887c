import { stat } from 'node:fs/promises';
import { DrError } from '../core/errors.ts';
import type { Repository } from '../repository/Repository.ts';
import { EncryptedRepository } from '../repository/signed/EncryptedRepository.ts';
import { PrivateKey, PublicKey } from '../repository/signed/key.ts';
import { type RepositoryKeys, SignedRepository } from '../repository/signed/SignedRepository.ts';
import type { Reporter } from '../system/ports.ts';
import type { RepositoryConfig } from './config/config.ts';
import { readCredential } from './credentials.ts';

type KeysConfig = NonNullable<RepositoryConfig['keys']>;

/** Wraps a repository so that only objects signed by the configured keys are trusted. */
export async function signedRepository(
  repository: Repository,
  keys: KeysConfig,
  reporter?: Reporter,
): Promise<Repository> {
  const readable = await decryptedRepository(repository, keys, reporter);
  return new SignedRepository(readable, await readKeys(keys), ({ name, problem }) =>
    reporter?.warn(`${name} in ${repository.url} is not used. ${problem}`),
  );
}

/** Wraps a repository so that callers read and write plaintext, whether or not it is encrypted. */
export async function decryptedRepository(
  repository: Repository,
  { file, recipients, identity }: Pick<KeysConfig, 'file' | 'recipients' | 'identity'>,
  reporter?: Reporter,
): Promise<Repository> {
  const tell = (problem: string) =>
    reporter?.warn(
      `An object in ${repository.url} cannot be read: ${problem}. Copy \`recipients\`, \`identity\` and the file that it names from a machine that reads it. \`vlog-dr backups verify\` says what can be read. If no copy of that identity is left: docs/operations/backup.md, "A key was lost".`,
    );
  if (recipients === undefined && identity === undefined)
    return new EncryptedRepository(repository, undefined, tell);
  if (identity === undefined || (recipients === undefined && file !== undefined))
    throw new DrError('E_CONFIG', {
      message: `The configuration names \`repository.keys.${identity === undefined ? 'recipients' : 'identity'}\` alone, and whoever writes to an encrypted repository must read it, too. Nothing was asked of the cluster.`,
      hint: 'Copy both `recipients` and `identity` from another machine. `vlog-dr keys create --encryption` makes the first ones.',
    });
  const { ageKeys, identitiesIn, isRecipient } = await import('../repository/signed/age.ts');
  const mistyped = recipients?.find((one) => !isRecipient(one));
  if (mistyped !== undefined)
    throw new DrError('E_CONFIG', {
      message: `${mistyped} is no recipient of age. Nothing was asked of the cluster.`,
    });
  const identities = await identitiesIn(await readSecret(identity, 'identity'));
  if (identities === undefined)
    throw new DrError('E_CONFIG', {
      message: `${identity} holds no age identity (\`AGE-SECRET-KEY-1…\`). Nothing was asked of the cluster.`,
    });
  if (recipients !== undefined && !identities.some(({ recipient }) => recipients.includes(recipient)))
    throw new DrError('E_CONFIG', {
      message: `${identity} opens what is encrypted for ${identities.map((one) => one.recipient).join(', ')}, and \`repository.keys.recipients\` does not name it: this machine could not read what it writes. Nothing was asked of the cluster.`,
      hint: 'Add it to `recipients` on every machine, or name the file of an identity that is there.',
    });
  return new EncryptedRepository(repository, ageKeys(recipients ?? [], identities), tell);
}

export async function readKeys({ trusted, file }: KeysConfig): Promise<RepositoryKeys> {
  const keys = trusted.map(publicKey);
  if (file === undefined) return { trusted: keys };
  const own = await readPrivateKey(file);
  if (keys.some(({ text }) => text === own.text)) return { trusted: keys, own };
  throw new DrError('E_CONFIG', {
    message: `The key in ${file} is ${own.text}, and \`repository.keys.trusted\` does not name it: nobody would believe what this machine writes. Nothing was asked of the cluster.`,
    hint: 'Add it to `repository.keys.trusted` on every machine, or name the file of a key that is there.',
  });
}

function publicKey(text: string): PublicKey {
  const key = PublicKey.parse(text);
  if (key !== undefined) return key;
  throw new DrError('E_CONFIG', { message: `${text} is no public key. Nothing was asked of the cluster.` });
}

/** Errors never reveal the content of the file. */
export async function readPrivateKey(file: string): Promise<PrivateKey> {
  const key = PrivateKey.fromPem(await readSecret(file, 'private key'));
  if (key !== undefined) return key;
  throw new DrError('E_CONFIG', {
    message: `${file} holds no Ed25519 key in PEM. Nothing was asked of the cluster.`,
  });
}

/** The hint for a missing key. A recovery must be possible without the key. */
const LOST =
  'Put a copy of it there. If there is none: docs/operations/backup.md, "A key was lost". Servers can be recovered from without the repository.';

async function readSecret(file: string, what: string): Promise<string> {
  const text = readCredential(file, what, LOST);
  const { mode } = await stat(file);
  if ((mode & 0o077) === 0) return text;
  throw new DrError('E_CONFIG', {
    message: `Others on this machine may read the ${what} ${file}. Nothing was asked of the cluster.`,
    hint: `\`chmod 600 ${file}\`. If somebody may have read it: docs/operations/backup.md, "A key was stolen".`,
  });
}
