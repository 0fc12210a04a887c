import { z } from 'zod';
import type { Decoded } from '../../../core/codec/chain.ts';
import {
  digestSchema,
  type Frozen,
  logIdSchema,
  logletIdSchema,
  spanSchema,
} from '../../../core/codec/common.ts';
import type { ClusterId } from '../../../core/ids.ts';
import { logletSpanSchema } from '../moments/format.ts';
import { decodeSigned, encodeDocument, padded, withDigest } from '../snapshots/format.ts';

/** Consecutive positions of a loglet that its objects covered. No object crossed either end. */
const dataPageSchema = spanSchema.extend({
  /** The digest of the manifest that lists the covering objects. It is stored only if a restore point needs it. */
  digest: digestSchema,
  /** Whether there were more objects than the positions need. */
  hasSurplus: z.boolean(),
});

const timeSchema = z.number().int().min(0);
const idPrefixSchema = z.string().regex(/^[0-9A-Z]{1,26}$/);

/** The closed periods whose ids sort between `from` and `to`. */
const periodPageSchema = z.strictObject({
  from: idPrefixSchema,
  to: idPrefixSchema,
  /** The digest of the keys of their indexes. */
  digest: digestSchema,
  /** Whether a prune would delete something of them even before they expire. */
  hasSurplus: z.boolean(),
  /** The ranges of their moments. */
  times: z.array(z.strictObject({ from: timeSchema, until: timeSchema })),
  /** The entries that their moments need, except for the spans that a later page includes. */
  needs: z.array(logletSpanSchema),
});

const catalogueSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('catalogue'),
  key: z.string(),
  /** The repository's URL. A copy of the repository may lack objects that the original has. */
  repository: z.string(),
  /** When the listing began that the catalogue summarises. */
  listedAt: timeSchema,
  periods: z.array(periodPageSchema),
  loglets: z.array(
    z.strictObject({ logId: logIdSchema, logletId: logletIdSchema, pages: z.array(dataPageSchema) }),
  ),
  digest: digestSchema,
});

/**
 * Summarises the older objects of a cluster's archive in *pages*, so that routine work can leave them out of its
 * listings (protocol §9). Nothing refers to a catalogue, so deleting it costs only time.
 */
export type Catalogue = Omit<
  Frozen<z.infer<typeof catalogueSchema>>,
  'schemaVersion' | 'kind' | 'key' | 'digest'
>;
export type CataloguedLoglet = Catalogue['loglets'][number];
export type PeriodPage = Catalogue['periods'][number];
export type DataPage = CataloguedLoglet['pages'][number];

const NUMBER_DIGITS = 15;

export const cataloguePrefix = (cluster: ClusterId) => `clusters/${cluster}/catalogue/`;

export function parseCatalogueNumber(key: string): number | undefined {
  const digits = /\/catalogue\/(\d{15})\.json$/.exec(key)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

/**
 * The numbers count down, so the newest catalogue is listed first, however many Object Lock has preserved. They
 * follow the time, so a key is not used again after the catalogues were deleted.
 */
export function nextCatalogueKey(cluster: ClusterId, listedAt: number, newestKey = ''): string {
  const number = Math.min(10 ** NUMBER_DIGITS - listedAt, parseCatalogueNumber(newestKey) ?? Infinity) - 1;
  return `${cataloguePrefix(cluster)}${padded(number, NUMBER_DIGITS)}.json`;
}

export function encodeCatalogue(key: string, catalogue: Catalogue): Uint8Array {
  return encodeDocument(withDigest({ schemaVersion: 1, kind: 'catalogue', key, ...catalogue }));
}

export function decodeCatalogue(key: string, bytes: Uint8Array): Decoded<Catalogue> {
  const decoded = decodeSigned(catalogueSchema, bytes);
  if (!decoded.ok || decoded.value.key === key) return decoded;
  return { ok: false, problem: 'Its contents do not match its name.' };
}
