import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  Decrypter,
  Encrypter,
  generateIdentity,
  identityToRecipient,
  type ReadableStreamWithSize,
} from 'age-encryption';
import { sumBy } from '../../core/compare.ts';
import { allocateBuffer } from '../../system/garbage.ts';

const SLICE_BYTES = 1024 * 1024;

/** The functions with which one machine encrypts and decrypts objects. */
export interface AgeKeys {
  /** Encrypts the pieces as one object. Absent if this machine only reads. */
  readonly encrypt?: (...pieces: Uint8Array[]) => Promise<Uint8Array>;
  /** Returns the plaintext, or one sentence that explains why decryption failed. */
  readonly decrypt: (bytes: Uint8Array) => Promise<Uint8Array | string>;
}

/** An identity that decrypts files, and the recipient that those files are encrypted for. */
export interface AgeIdentity {
  readonly identity: string;
  readonly recipient: string;
}

export async function newIdentity(): Promise<AgeIdentity> {
  const identity = await generateIdentity();
  return { identity, recipient: await identityToRecipient(identity) };
}

/** Parses an identity file as `age-keygen` writes it. Returns `undefined` if the text is not such a file. */
export async function identitiesIn(text: string): Promise<AgeIdentity[] | undefined> {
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

export function isRecipient(text: string): boolean {
  try {
    new Encrypter().addRecipient(text);
    return true;
  } catch {
    return false;
  }
}

export function ageKeys(recipients: readonly string[], identities: readonly AgeIdentity[]): AgeKeys {
  const encrypter = new Encrypter();
  for (const recipient of recipients) encrypter.addRecipient(recipient);
  const decrypter = new Decrypter();
  for (const { identity } of identities) decrypter.addIdentity(identity);
  return {
    ...(recipients.length > 0 && {
      encrypt: (...pieces) => convertInSlices(pieces, (input) => encrypter.encrypt(input)),
    }),
    decrypt: async (bytes) => {
      try {
        return await convertInSlices([bytes], (input) => decrypter.decrypt(input));
      } catch (error) {
        const isForOthers = error instanceof Error && error.message.startsWith('no identity matched');
        return isForOthers
          ? "it is not encrypted for this machine's identity (`repository.keys.identity`)"
          : 'it cannot be decrypted, because it was modified or damaged';
      }
    },
  };
}

/** Given a whole object, the library holds its result several times over, and blocks the event loop. */
async function convertInSlices(
  pieces: readonly Uint8Array[],
  convert: (input: ReadableStream<Uint8Array>) => Promise<ReadableStreamWithSize>,
): Promise<Uint8Array> {
  async function* slices(): AsyncIterable<Uint8Array> {
    for (const piece of pieces)
      for (let from = 0; from < piece.length; from += SLICE_BYTES) {
        if (from > 0) await nextTurn();
        yield piece.subarray(from, from + SLICE_BYTES);
      }
  }
  const output = await convert(ReadableStream.from(slices()));
  const result = allocateBuffer(output.size(sumBy(pieces, ({ length }) => length)));
  let end = 0;
  for await (const piece of output) {
    result.set(piece, end);
    end += piece.length;
  }
  return new Uint8Array(result.buffer, result.byteOffset, end);
}
