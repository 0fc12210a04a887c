import { z } from 'zod';
import { sha256 } from '../../core/canonical.ts';
import type { Decoded } from '../../core/codec/chain.ts';
import { digestSchema } from '../../core/codec/common.ts';
import { PortError } from '../../core/errors.ts';
import { decodeSigned } from '../native/snapshots/format.ts';
import { type PrivateKey, type PublicKey, SIGNATURE_LENGTH } from './key.ts';

/**
 * The format of the name and the signature line of a signed object. `docs/internals/formats.md` specifies it
 * for other tools.
 */
const SIGNED_NAME = new RegExp(`^(.+)\\.([A-Za-z0-9_-]{${SIGNATURE_LENGTH}})$`);
const LINE = '\nsigned ';
const CLOSING_LENGTH = LINE.length + SIGNATURE_LENGTH + 1;

/** The location of a trusted object. */
export interface Held {
  readonly name: string;
  /** The key that signed the object. Absent if a later key vouches for it instead (see `RETAINED_PREFIX`). */
  readonly signer?: PublicKey;
  /** The later key whose list vouches for the object. */
  readonly keptBy?: PublicKey;
  /** The digest of the stored bytes, if a later key vouches for them. */
  readonly sha256?: string;
}

export function signedName(own: PrivateKey, key: string): string {
  return `${key}.${own.sign(nameStatement(key))}`;
}

/** Splits a name into key and signature. Returns `undefined` if it has no signature. */
export function splitName(name: string): { readonly key: string; readonly signature: string } | undefined {
  const [, key, signature] = SIGNED_NAME.exec(name) ?? [];
  return key === undefined || signature === undefined ? undefined : { key, signature };
}

export function keyOf(name: string): string {
  return splitName(name)?.key ?? name;
}

export function hasNamed(signer: PublicKey, name: string): boolean {
  const parts = splitName(name);
  return parts !== undefined && signer.hasSigned(nameStatement(parts.key), parts.signature);
}

/** Returns the pieces of the signed object: its content, and the signature line if it needs one. */
export function closed(own: PrivateKey, key: string, bytes: Uint8Array): Uint8Array[] {
  if (digestInKey(key) !== undefined) return [bytes];
  return [bytes, Buffer.from(`${LINE}${own.sign(contentStatement(key, bytes))}\n`)];
}

/** Returns the content without its signature line. Throws `corrupt` if the content is not what was signed. */
export function opened(key: string, { name, signer, sha256: digest }: Held, bytes: Uint8Array): Uint8Array {
  if (digestInKey(key) !== undefined) return bytes;
  if (digest !== undefined && sha256(bytes) !== digest) throw changed(key);
  if (name === key) return bytes;
  const end = bytes.length - CLOSING_LENGTH;
  const closing = Buffer.from(bytes.subarray(Math.max(end, 0))).toString('latin1');
  if (end < 0 || !closing.startsWith(LINE) || !closing.endsWith('\n')) throw changed(key);
  const content = bytes.subarray(0, end);
  const signature = closing.slice(LINE.length, -1);
  if (signer?.hasSignedInFull(contentStatement(key, content), signature) === false) throw changed(key);
  return content;
}

/**
 * Objects with entries have their SHA-256 in the key, and readers check it, so the name authenticates the
 * content.
 */
export function digestInKey(key: string): string | undefined {
  return /-([0-9a-f]{64})\.(?:entries|chunk)$/.exec(key)?.[1];
}

function nameStatement(key: string): string {
  return `vlog-dr name\n${key}`;
}

function contentStatement(key: string, bytes: Uint8Array): string {
  return `vlog-dr content\n${key}\n${sha256(bytes)}`;
}

function changed(key: string): PortError {
  const message = 'it does not match its signature, so it was modified or damaged';
  return new PortError('corrupt', { subject: `read ${key}`, message });
}

/**
 * The prefix of the lists of objects that stay trusted although no trusted key signed them: objects signed by
 * a revoked key, or written before signing was enabled. A list has the SHA-256 of each stored object, and is
 * signed by a currently trusted key. A cutoff date would not work, because the holder of an old key can write
 * any date.
 */
export const RETAINED_PREFIX = 'kept/';

const retainedSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('kept'),
  /** The revoked key, or `unsigned` for objects that had no signature. */
  revoked: z.string().max(64),
  writtenAt: z.number().int().min(0),
  writtenBy: z.string().max(256),
  /** The digest of each object, by its stored name. */
  objects: z.record(z.string().min(1).max(1024), digestSchema),
  digest: digestSchema,
});

export type RetainedDocument = z.infer<typeof retainedSchema>;

export function decodeRetained(bytes: Uint8Array): Decoded<RetainedDocument> {
  return decodeSigned(retainedSchema, bytes);
}
