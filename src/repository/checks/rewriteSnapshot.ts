import { createObject, openingDocument, type SnapshotWriter } from '../documents.ts';
import {
  decodeLogDocument,
  documentKey,
  encodeDocument,
  type SnapshotDocument,
} from '../native/snapshots/format.ts';
import { compactChain, restoreParts } from '../native/snapshots/writeParts.ts';

/**
 * Writes the missing objects of a snapshot again: its parts, the opening of its generation, and the document.
 * The caller must have read the snapshot from this repository, or written it there. The document keeps its
 * digest, so the link from the next snapshot holds.
 */
export async function rewriteSnapshot(writer: SnapshotWriter, snapshot: SnapshotDocument): Promise<void> {
  const { repository, clusterId } = writer;
  await restoreParts(writer, snapshot.chain, snapshot.parts ?? []);
  const opening = openingDocument(writer, snapshot.chain);
  await createObject(repository, documentKey(clusterId, opening), encodeDocument(opening));
  const bytes = encodeDocument(toStoredForm(snapshot));
  // Another version of the compression library may pack the segments differently, which changes the digest.
  if (decodeLogDocument(bytes).ok) await createObject(repository, documentKey(clusterId, snapshot), bytes);
}

function toStoredForm({ damagedCopies: _, ...snapshot }: SnapshotDocument): object {
  if (snapshot.parts === undefined) return snapshot;
  const { chain, ...fields } = snapshot;
  return { ...fields, ...compactChain(chain, snapshot.parts) };
}
