import type { ArchivedRecord } from '../../../core/restate/restore/history.ts';
import { ByteReader, ByteWriter, measureVarint } from './bilrost.ts';

/** The keys of fields whose tag is one above the previous field's. */
const NEXT = { number: 4, bytes: 5 } as const;
/** Three keys, a time and three lengths. */
const MAX_OVERHEAD_BYTES = 3 + 4 * 9;

/**
 * Encodes the records of a log-server's `Store` request: each is a length-prefixed message of its creation
 * time, keys and body. A restore stores millions of them, so they are written straight into one buffer.
 */
export function encodeStoredRecords(records: readonly Omit<ArchivedRecord, 'lsn'>[]): Uint8Array {
  const writer = new ByteWriter(
    records.reduce((sum, { keys, body }) => sum + MAX_OVERHEAD_BYTES + keys.length + body.length, 0),
  );
  for (const { createdAt, keys, body } of records) {
    writer.smallVarint(1 + measureVarint(createdAt) + measureField(keys) + measureField(body));
    writer.smallVarint(NEXT.number);
    writer.varint(createdAt);
    writer.smallVarint(NEXT.bytes);
    writer.lengthPrefixed(keys);
    writer.smallVarint(NEXT.bytes);
    writer.lengthPrefixed(body);
  }
  return writer.written;
}

/** Returns the encoded records without the first `count` of them. */
export function skipStoredRecords(encoded: Uint8Array, count: number): Uint8Array {
  const reader = new ByteReader(encoded);
  for (let skipped = 0; skipped < count && reader.remaining > 0; skipped += 1) reader.lengthPrefixed();
  return reader.take(reader.remaining);
}

function measureField({ length }: Uint8Array): number {
  return 1 + measureVarint(length) + length;
}
