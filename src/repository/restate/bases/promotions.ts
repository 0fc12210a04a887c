import { z } from 'zod';
import { digestSchema, fingerprintSchema } from '../../../core/codec/common.ts';
import { createObject } from '../../documents.ts';
import { decodeSigned, encodeDocument, withDigest } from '../../native/snapshots/format.ts';
import { type Repository, readUnlessNewer } from '../../repository.ts';

/**
 * States that a standby has replaced a cluster. It is stored with the old cluster, whose follower looks for
 * it.
 */
const promotionSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('restate-promotion'),
  fingerprint: fingerprintSchema,
  successor: fingerprintSchema,
  promotedAt: z.number().int().min(0),
  digest: digestSchema,
});

export type Promotion = Pick<z.infer<typeof promotionSchema>, 'fingerprint' | 'successor' | 'promotedAt'>;

/**
 * States that the promotion of a standby was abandoned. The record of that promotion stays, because the
 * repository may forbid deletions.
 */
const withdrawalSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('restate-promotion-withdrawn'),
  successor: fingerprintSchema,
  digest: digestSchema,
});

/** A promotion takes the next number if all earlier ones of the cluster were withdrawn. */
function promotionKey(fingerprint: bigint | string, number: number): string {
  return `restate-bases/${fingerprint}/promotion${number === 1 ? '' : `-${number}`}.json`;
}

function withdrawalKey(successor: string): string {
  return `restate-bases/${successor}/withdrawn.json`;
}

/**
 * Idempotent. A promotion in force is never replaced, so two standbys can find out which of them came first.
 */
export async function writePromotion(
  repository: Repository,
  { fingerprint, successor, promotedAt }: Promotion,
): Promise<void> {
  if (await isWithdrawn(repository, successor)) return;
  const document = withDigest({
    schemaVersion: 1,
    kind: 'restate-promotion',
    fingerprint,
    successor,
    promotedAt,
  });
  const { key } = await findInForce(repository, fingerprint);
  await createObject(repository, key, encodeDocument(document));
}

/** Idempotent. The standby with this fingerprint can never be recorded as a successor again. */
export async function withdrawPromotion(repository: Repository, successor: string): Promise<void> {
  const document = withDigest({ schemaVersion: 1, kind: 'restate-promotion-withdrawn', successor });
  await createObject(repository, withdrawalKey(successor), encodeDocument(document));
}

/**
 * Returns the promotion in force. A damaged, forged or misplaced document is ignored, because it must not
 * stop the backups of a running cluster.
 */
export async function readPromotion(
  repository: Repository,
  fingerprint: bigint | string,
): Promise<Promotion | undefined> {
  return (await findInForce(repository, fingerprint)).promotion;
}

/** Finds the first key that does not hold a withdrawn promotion. */
async function findInForce(
  repository: Repository,
  fingerprint: bigint | string,
): Promise<{ readonly key: string; readonly promotion?: Promotion }> {
  for (let number = 1; ; number += 1) {
    const key = promotionKey(fingerprint, number);
    const found = await readUnlessNewer(repository, key, (bytes) => decodeSigned(promotionSchema, bytes));
    if (!found?.ok || found.value.fingerprint !== String(fingerprint)) return { key };
    if (!(await isWithdrawn(repository, found.value.successor))) return { key, promotion: found.value };
  }
}

async function isWithdrawn(repository: Repository, successor: string): Promise<boolean> {
  const found = await readUnlessNewer(repository, withdrawalKey(successor), (bytes) =>
    decodeSigned(withdrawalSchema, bytes),
  );
  return found?.ok === true && found.value.successor === successor;
}
