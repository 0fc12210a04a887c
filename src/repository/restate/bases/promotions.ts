import { z } from 'zod';
import { digestSchema, fingerprintSchema } from '../../../core/codec/common.ts';
import { createObject } from '../../documents.ts';
import { decodeSigned, encodeDocument, withDigest } from '../../native/snapshots/format.ts';
import { type Repository, readObject } from '../../repository.ts';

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

function promotionKey(fingerprint: bigint | string): string {
  return `restate-bases/${fingerprint}/promotion.json`;
}

/**
 * Idempotent. The first promotion is never replaced, so two standbys can find out which of them came first.
 */
export async function writePromotion(
  repository: Repository,
  { fingerprint, successor, promotedAt }: Promotion,
): Promise<void> {
  const document = withDigest({
    schemaVersion: 1,
    kind: 'restate-promotion',
    fingerprint,
    successor,
    promotedAt,
  });
  await createObject(repository, promotionKey(fingerprint), encodeDocument(document));
}

/**
 * A damaged, forged or misplaced document is ignored, because it must not stop the backups of a running
 * cluster.
 */
export async function readPromotion(
  repository: Repository,
  fingerprint: bigint | string,
): Promise<Promotion | undefined> {
  const found = await readObject(repository, promotionKey(fingerprint), (bytes) =>
    decodeSigned(promotionSchema, bytes),
  );
  return found?.ok && found.value.fingerprint === String(fingerprint) ? found.value : undefined;
}
