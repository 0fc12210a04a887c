import { z } from 'zod';
import type { Decoded } from '../../core/codec/chain.ts';
import { digestSchema, fingerprintSchema } from '../../core/codec/common.ts';
import { type RegisterSet, registerSetDigest } from '../../core/registerSet.ts';
import { decodeSigned, encodeDocument, withDigest } from '../native/snapshots/format.ts';

export const registerSchema = z.strictObject({
  version: z.number().int().min(1).max(0xffff_ffff),
  /** The exact bytes that the engine stores, in Base64. */
  bytes: z.base64(),
});

/** All registers of a Restate cluster at one moment. */
const registerSetSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('register-set'),
  engine: z.literal('restate'),
  cluster: z.strictObject({ name: z.string(), fingerprint: fingerprintSchema }),
  /**
   * `store`: a consistent read of the MetaStore. `caches`: read from the nodes' caches while the store is
   * down. Such a set has the newest version of each register that any node has, and lacks the registers that
   * no node caches.
   */
  source: z.enum(['store', 'caches']),
  /** Covers names, versions and bytes, so equal sets have equal digests whenever they were taken. */
  setDigest: digestSchema,
  registers: z.record(z.string().min(1).max(512), registerSchema),
  takenAt: z.number().int().min(0),
  writtenBy: z.string().max(256),
  digest: digestSchema,
});

export interface RegisterSetDocument {
  readonly engine: 'restate';
  readonly cluster: { readonly name: string; readonly fingerprint: bigint };
  readonly source: 'store' | 'caches';
  readonly set: RegisterSet;
  /** Milliseconds since 1970, by the clock of the machine that took the backup. */
  readonly takenAt: number;
  readonly writtenBy: string;
}

export function encodeRegisterSet({ set, cluster, ...rest }: RegisterSetDocument): Uint8Array {
  const sorted = new Map([...set].sort(([one], [other]) => (one < other ? -1 : 1)));
  return encodeDocument(
    withDigest({
      schemaVersion: 1,
      kind: 'register-set',
      ...rest,
      cluster: { name: cluster.name, fingerprint: cluster.fingerprint.toString() },
      setDigest: registerSetDigest(set),
      registers: encodeRegisters(sorted),
    }),
  );
}

export function encodeRegisters(set: RegisterSet): Record<string, z.infer<typeof registerSchema>> {
  return Object.fromEntries(
    [...set].map(([key, { version, bytes }]) => [
      key,
      { version, bytes: Buffer.from(bytes).toString('base64') },
    ]),
  );
}

export function decodeRegisters(registers: ReturnType<typeof encodeRegisters>): RegisterSet {
  return new Map(
    Object.entries(registers).map(([key, { version, bytes }]) => [
      key,
      { version, bytes: new Uint8Array(Buffer.from(bytes, 'base64')) },
    ]),
  );
}

export function decodeRegisterSet(bytes: Uint8Array): Decoded<RegisterSetDocument> {
  const decoded = decodeSigned(registerSetSchema, bytes);
  if (!decoded.ok) return decoded;
  const { engine, cluster, source, registers, takenAt, writtenBy, setDigest } = decoded.value;
  const set = decodeRegisters(registers);
  if (registerSetDigest(set) !== setDigest)
    return { ok: false, problem: 'Its registers do not match their digest.' };
  const owner = { name: cluster.name, fingerprint: BigInt(cluster.fingerprint) };
  return { ok: true, value: { engine, source, set, takenAt, writtenBy, cluster: owner } };
}
