import { z } from 'zod';
import { sha256 } from '../../core/canonical.ts';
import { digestSchema } from '../../core/codec/common.ts';
import { PortError } from '../../core/errors.ts';
import { decodeSigned } from '../snapshots/format.ts';
import { type PrivateKey, type PublicKey, SIGNATURE_LENGTH } from './key.ts';

/** How an object of a signed repository is named and closed. `docs/formats.md` has the same for other tools. */
const SIGNED_NAME = new RegExp(`^(.+)\\.([A-Za-z0-9_-]{${SIGNATURE_LENGTH}})$`);
const LINE = '\nsigned ';
const CLOSING_LENGTH = LINE.length + SIGNATURE_LENGTH + 1;

/** Where an object lies that is believed. */
export interface Held {
  readonly name: string;
  /** Who signed it; absent for what a later key vouches for (kept.ts). */
  readonly signer?: PublicKey;
  /** Of the bytes as they lie there, where a later key vouches for them. */
  readonly sha256?: string;
}

export function signedName(own: PrivateKey, key: string): string {
  return `${key}.${own.sign(nameStatement(key))}`;
}

/** A name taken apart; `undefined` where it has no signature. */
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

export function closed(own: PrivateKey, key: string, bytes: Uint8Array): Uint8Array {
  if (hasDigestInKey(key)) return bytes;
  return Buffer.concat([bytes, Buffer.from(`${LINE}${own.sign(contentStatement(key, bytes))}\n`)]);
}

/** The bytes that were signed. Throws `corrupt` where these are not they. */
export function opened(key: string, { name, signer, sha256: digest }: Held, bytes: Uint8Array): Uint8Array {
  if (hasDigestInKey(key)) return bytes;
  if (digest !== undefined && sha256(bytes) !== digest) throw changed(key);
  if (name === key) return bytes;
  const end = bytes.length - CLOSING_LENGTH;
  const closing = Buffer.from(bytes.subarray(Math.max(end, 0))).toString('latin1');
  if (end < 0 || !closing.startsWith(LINE) || !closing.endsWith('\n')) throw changed(key);
  const content = bytes.subarray(0, end);
  const signature = closing.slice(LINE.length, -1);
  if (signer?.hasSigned(contentStatement(key, content), signature) === false) throw changed(key);
  return content;
}

/** Entries are named by their SHA-256, and whoever reads them checks it: the name vouches for the content. */
function hasDigestInKey(key: string): boolean {
  return digestInKey(key) !== undefined;
}

export function digestInKey(key: string): string | undefined {
  return /-([0-9a-f]{64})\.entries$/.exec(key)?.[1];
}

function nameStatement(key: string): string {
  return `vlog-dr name\n${key}`;
}

function contentStatement(key: string, bytes: Uint8Array): string {
  return `vlog-dr content\n${key}\n${sha256(bytes)}`;
}

function changed(key: string): PortError {
  const message = 'it is not what its writer signed: it was changed, or damaged';
  return new PortError('corrupt', { subject: `read ${key}`, message });
}

/**
 * What stays believed though no trusted key signed it: of a key that was revoked, or from before there was one. It is a list, with
 * the SHA-256 of each object as it lies there, signed by a key that is trusted now. A date could not say it: whoever has an old
 * key can write any date.
 */
export const RETAINED_PREFIX = 'kept/';

const retainedSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('kept'),
  /** The key that is not trusted any more; `unsigned` for objects that had none. */
  revoked: z.string().max(64),
  writtenAt: z.number().int().min(0),
  writtenBy: z.string().max(256),
  /** By their names in the repository. */
  objects: z.record(z.string().min(1).max(1024), digestSchema),
  digest: digestSchema,
});

export type RetainedDocument = z.infer<typeof retainedSchema>;

/** Name and SHA-256 of each. Nothing of a list that cannot be read. */
export function parseRetained(bytes: Uint8Array): (readonly [name: string, sha256: string])[] {
  const decoded = decodeSigned(retainedSchema, bytes);
  return decoded.ok ? Object.entries(decoded.value.objects) : [];
}
