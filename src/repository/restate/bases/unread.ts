import { z } from 'zod';
import { digestSchema, type Frozen, fingerprintSchema } from '../../../core/codec/common.ts';
import { createObject } from '../../documents.ts';
import { decodeSigned, encodeDocument, withDigest } from '../../native/snapshots/format.ts';
import { listed, type Repository, readUnlessNewer } from '../../repository.ts';

/** States that `empty-nodes` has set records aside that the archive lacks, so that a restore can report them. */
const unreadSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('restate-unread'),
  fingerprint: fingerprintSchema,
  /** The run, which also names the subdirectory that holds the data. */
  runId: z.string(),
  at: z.number().int().min(0),
  nodes: z.array(z.string()),
  /** Full sentences about the records that were not archived. */
  reasons: z.array(z.string()),
  digest: digestSchema,
});

export type UnreadData = Omit<Frozen<z.infer<typeof unreadSchema>>, 'schemaVersion' | 'kind' | 'digest'>;

function unreadPrefix(fingerprint: string): string {
  return `restate-bases/${fingerprint}/unread/`;
}

/** Idempotent: the first document of a run stays. */
export async function writeUnread(repository: Repository, unread: UnreadData): Promise<void> {
  const document = withDigest({ schemaVersion: 1, kind: 'restate-unread', ...unread });
  const key = `${unreadPrefix(unread.fingerprint)}${unread.runId}.json`;
  await createObject(repository, key, encodeDocument(document));
}

/** A damaged document yields only its run, because it still shows that data was set aside unread. */
export async function listUnread(
  repository: Repository,
  fingerprint: string,
): Promise<(Pick<UnreadData, 'runId'> & Partial<UnreadData>)[]> {
  const prefix = unreadPrefix(fingerprint);
  const runIds = await listed(repository, prefix, (key) => /\/([0-9A-Z]{26})\.json$/.exec(key)?.[1]);
  return await Promise.all(
    runIds.map(async (runId) => {
      const key = `${prefix}${runId}.json`;
      const found = await readUnlessNewer(repository, key, (bytes) => decodeSigned(unreadSchema, bytes));
      return found?.ok ? found.value : { runId };
    }),
  );
}
