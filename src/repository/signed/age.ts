import { webcrypto } from 'node:crypto';
import type { Decrypter } from 'age-encryption';
import { toBuffer } from '../../core/codec/common.ts';
import { joinBuffers } from '../../system/buffers.ts';
import { decryptPayload, encryptPayload, hasNativeCipher } from './agePayload.ts';

/** The functions with which one machine encrypts and decrypts objects. */
export interface AgeKeys {
  /** Encrypts the pieces as one object. Absent if this machine only reads. */
  readonly encrypt?: (...pieces: Uint8Array[]) => Promise<Uint8Array>;
  /** Returns the plaintext, or one sentence that explains why decryption failed. It may overwrite `bytes`. */
  readonly decrypt: (bytes: Uint8Array) => Promise<Uint8Array | string>;
}

/** An identity that decrypts files, and the recipient that those files are encrypted for. */
export interface AgeIdentity {
  readonly identity: string;
  readonly recipient: string;
}

export async function newIdentity(): Promise<AgeIdentity> {
  const { generateIdentity, identityToRecipient } = await import('age-encryption');
  const identity = await generateIdentity();
  return { identity, recipient: await identityToRecipient(identity) };
}

/** Parses an identity file as `age-keygen` writes it. Returns `undefined` if the text is not such a file. */
export async function identitiesIn(text: string): Promise<AgeIdentity[] | undefined> {
  const { identityToRecipient } = await import('age-encryption');
  const lines = text.split(/\r?\n/).filter((line) => line.trim() !== '' && !line.startsWith('#'));
  try {
    const found = lines.map(async (identity) => ({
      identity,
      recipient: await identityToRecipient(identity),
    }));
    return lines.length === 0 ? undefined : await Promise.all(found);
  } catch {
    // Drop the parser's error, because it may quote the secret file.
    return undefined;
  }
}

export async function isRecipient(text: string): Promise<boolean> {
  const { Encrypter } = await import('age-encryption');
  try {
    new Encrypter().addRecipient(text);
    return true;
  } catch {
    return false;
  }
}

async function createDecrypter(identities: readonly AgeIdentity[]): Promise<Decrypter> {
  const decrypter = new (await import('age-encryption')).Decrypter();
  for (const { identity } of identities) decrypter.addIdentity(await importIdentity(identity));
  return decrypter;
}

/** RFC 8410's encoding of an X25519 private key, without the key's 32 bytes. */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b656e04220420', 'hex');

/** Given the text of an X25519 identity, the library would import the key again for every object. */
async function importIdentity(identity: string): Promise<webcrypto.CryptoKey | string> {
  if (!identity.startsWith('AGE-SECRET-KEY-1')) return identity;
  const { bytes } = (await import('@scure/base')).bech32.decodeToBytes(identity);
  return await webcrypto.subtle.importKey('pkcs8', Buffer.concat([PKCS8_PREFIX, bytes]), 'X25519', false, [
    'deriveBits',
  ]);
}

export const DAMAGED = 'it cannot be decrypted, because it was modified or damaged';

export function ageKeys(recipients: readonly string[], identities: readonly AgeIdentity[]): AgeKeys {
  let created: Promise<Decrypter> | undefined;
  return {
    ...(recipients.length > 0 && { encrypt: (...pieces) => encrypt(recipients, pieces) }),
    decrypt: async (bytes) => {
      created ??= createDecrypter(identities);
      const decrypter = await created;
      try {
        if (!hasNativeCipher) return await decrypter.decrypt(bytes);
        const header = findHeader(bytes);
        return await decryptPayload(await decrypter.decryptHeader(header), bytes.subarray(header.length));
      } catch (error) {
        const isForOthers = error instanceof Error && error.message.startsWith('no identity matched');
        return isForOthers
          ? "it is not encrypted for this machine's identity (`repository.keys.identity`)"
          : DAMAGED;
      }
    },
  };
}

/** The library chooses the file key and writes the header. A recipient without a stanza receives the key. */
async function encrypt(recipients: readonly string[], pieces: readonly Uint8Array[]): Promise<Uint8Array> {
  const { Encrypter } = await import('age-encryption');
  const encrypter = new Encrypter();
  for (const recipient of recipients) encrypter.addRecipient(recipient);
  if (!hasNativeCipher) return await encrypter.encrypt(joinBuffers(pieces));
  let fileKey: Uint8Array | undefined;
  encrypter.addRecipient({
    wrapFileKey: (key) => {
      fileKey = Uint8Array.from(key);
      return [];
    },
  });
  const header = findHeader(await encrypter.encrypt(''));
  if (fileKey === undefined) throw new Error('the age library did not pass on the file key');
  return await encryptPayload(fileKey, header, pieces);
}

/** The header of a file for 1 to 16 X25519 recipients has 70 bytes, and 98 more for each of them. */
const USUAL_HEADERS = Array.from({ length: 16 }, (_, index) => 70 + 98 * (index + 1));

/** Lists the likely sizes of a file's header. The file may be older than the current recipients. */
export async function listHeaderSizes(keys: AgeKeys): Promise<number[]> {
  const sample = await keys.encrypt?.(new Uint8Array());
  return sample === undefined ? USUAL_HEADERS : [findHeader(sample).length, ...USUAL_HEADERS];
}

/** The header ends with the line of its MAC. */
function findHeader(file: Uint8Array): Uint8Array {
  const bytes = toBuffer(file);
  const mac = bytes.indexOf('\n--- ');
  return file.subarray(0, mac < 0 ? 0 : bytes.indexOf('\n', mac + 1) + 1);
}
