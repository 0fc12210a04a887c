import type { Files } from '../../cli/app.ts';
import { PrivateKey } from '../../repository/signed/key.ts';

/** A new key file is written next to the configuration, unless `out` gives another path. */
export interface KeyTarget {
  readonly configFile: string;
  readonly out?: string | undefined;
}

export interface KeyFile {
  /** The public key or the recipient. */
  readonly key: string;
  readonly file: string;
  /** The path of the file as the configuration should give it. */
  readonly configured: string;
}

/** Creates a signing key. It never overwrites a file. */
export async function makeKey(app: Files, target: KeyTarget): Promise<KeyFile> {
  const { key, pem } = PrivateKey.generate();
  const id = key.text.slice('ed25519:'.length, 'ed25519:'.length + 8);
  return { key: key.text, ...(await writeSecret(app, target, `repository-key-${id}.pem`, pem)) };
}

/** Creates an identity in the same file format as `age-keygen`. It never overwrites a file. */
export async function makeIdentity(app: Files, target: KeyTarget): Promise<KeyFile> {
  const { identity, recipient } = await (await import('../../repository/signed/age.ts')).newIdentity();
  const name = `repository-identity-${recipient.slice('age1'.length, 'age1'.length + 8)}.txt`;
  const text = `# public key: ${recipient}\n${identity}\n`;
  return { key: recipient, ...(await writeSecret(app, target, name, text)) };
}

async function writeSecret(app: Files, { configFile, out }: KeyTarget, name: string, text: string) {
  const directory = app.absolute(configFile).replace(/[^/]*$/, '');
  const file = app.absolute(out ?? directory + name);
  await app.writeNewText(file, text);
  // The configuration should give a relative path if the file is inside its directory.
  return { file, configured: file.startsWith(directory) ? file.slice(directory.length) : file };
}
