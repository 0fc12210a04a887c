import { createHash } from 'node:crypto';
import { DrError, reasonOf } from '../../core/errors.ts';
import { listOf } from '../../core/text.ts';
import { filesNow } from '../../system/files.ts';
import { readSecretFile } from '../../system/input.ts';

/** The credentials for ZooKeeper's `digest` authentication scheme. */
export interface DigestAuth {
  readonly username: string;
  readonly password: string;
}

/** Returns the id by which ACLs name a user, on a server that hashes passwords with `algorithm`. */
export function formatDigestId({ username, password }: DigestAuth, algorithm: string): string {
  return `${username}:${createHash(algorithm).update(`${username}:${password}`).digest('base64')}`;
}

const VARIABLE = 'VLOG_DR_ZOOKEEPER_AUTH';

/**
 * Reads `user:password` from VLOG_DR_ZOOKEEPER_AUTH, or from the file that VLOG_DR_ZOOKEEPER_AUTH_FILE names.
 * Returns `undefined` if neither is set.
 */
export function readDigestAuth(env: NodeJS.ProcessEnv): DigestAuth | undefined {
  const file = env[`${VARIABLE}_FILE`];
  const text = env[VARIABLE] || (file ? readAuthFile(file) : undefined);
  if (text === undefined) return undefined;
  const colon = text.indexOf(':');
  if (colon > 0) return { username: text.slice(0, colon), password: text.slice(colon + 1) };
  throw new DrError('E_USAGE', {
    message:
      `The ZooKeeper credentials in ${env[VARIABLE] ? VARIABLE : file} are not in the form user:password. ` +
      'Nothing was done.',
    hint: `Correct them, or unset ${VARIABLE} and ${VARIABLE}_FILE to connect without authentication.`,
  });
}

/** Like `readDigestAuth`, but follows changes of the file. */
export function digestAuthNow(env: NodeJS.ProcessEnv): () => DigestAuth | undefined {
  const files = listOf(env[`${VARIABLE}_FILE`]);
  // If the file becomes unusable and the previous password stops working, the failed calls report that.
  return filesNow(
    files,
    () => readDigestAuth(env),
    () => {},
  );
}

function readAuthFile(file: string): string {
  try {
    return readSecretFile(file).replace(/\r?\n$/, '');
  } catch (cause) {
    throw new DrError('E_USAGE', {
      message: `Cannot read the file that ${VARIABLE}_FILE names: ${reasonOf(cause)} Nothing was done.`,
      hint: 'The file must contain one line, user:password.',
      cause,
    });
  }
}
