import { createHash, createPrivateKey } from 'node:crypto';
import type { AgeKeys } from '../../../../../src/repository/signed/age.ts';
import { DAMAGED } from '../../../../../src/repository/signed/age.ts';
import { PrivateKey } from '../../../../../src/repository/signed/key.ts';

export interface SigningKey {
  readonly key: PrivateKey;
  readonly pem: string;
}

/** The keys of a machine. */
export interface Keyring {
  /** The machine signs with the last one. */
  readonly trusted: readonly SigningKey[];
  /** The machine has the identities from 1 to this one, and encrypts for this one. */
  readonly identity: number;
}

const ED25519_PKCS8_HEAD = Buffer.from('302e020100300506032b657004220420', 'hex');

/** The same text always gives the same key, because signatures are part of the objects' names. */
export function deriveSigningKey(text: string): SigningKey {
  const der = Buffer.concat([ED25519_PKCS8_HEAD, createHash('sha256').update(text).digest()]);
  const pem = createPrivateKey({ key: der, format: 'der', type: 'pkcs8' })
    .export({ format: 'pem', type: 'pkcs8' })
    .toString();
  const key = PrivateKey.fromPem(pem);
  // Every command signs and checks the same names again, which would take most of a run's time.
  key.sign = memoize(key.sign.bind(key));
  key.hasSigned = memoize(key.hasSigned.bind(key));
  return { key, pem };
}

function memoize<T>(compute: (...texts: string[]) => T): (...texts: string[]) => T {
  const results = new Map<string, T>();
  return (...texts) => {
    const name = texts.join('\n');
    if (!results.has(name)) results.set(name, compute(...texts));
    return results.get(name);
  };
}

const AGE_HEAD = Buffer.from('age-encryption.org/v1\n');
const DIGEST_BYTES = 20;

/**
 * Replaces age, whose file keys are random and whose cipher runs outside virtual time. Like age, it rejects an object
 * that was changed or is meant for another recipient.
 */
export function openAgeKeys({ identity }: Keyring): AgeKeys {
  const digest = (bytes: Uint8Array) => createHash('sha1').update(bytes).digest();
  return {
    encrypt: async (...pieces) => {
      const content = Buffer.concat(pieces);
      return Buffer.concat([AGE_HEAD, Buffer.of(identity), content, digest(content)]);
    },
    decrypt: async (bytes) => {
      if (bytes[AGE_HEAD.length] > identity) return "it is not encrypted for this machine's identity";
      const content = bytes.slice(AGE_HEAD.length + 1, -DIGEST_BYTES);
      return digest(content).equals(bytes.subarray(-DIGEST_BYTES)) ? content : DAMAGED;
    },
  };
}
