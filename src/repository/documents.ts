import { canonicalJson, sha256 } from '../core/canonical.ts';
import { DrError, isPortError } from '../core/errors.ts';
import { type Chain, chainDigest } from '../core/native/chain.ts';
import type { Generation } from '../core/native/generation.ts';
import type { Clock } from '../system/ports.ts';
import {
  documentKey,
  encodeDocument,
  type FenceDocument,
  type LogDocument,
  type OpeningDocument,
  type SnapshotDocument,
  type SnapshotRef,
  withDigest,
} from './native/snapshots/format.ts';
import { examine, type SnapshotStore, sound } from './native/snapshots/read.ts';
import type { Repository } from './repository.ts';

export interface SnapshotWriter extends SnapshotStore {
  readonly clock: Clock;
  /** Describes the writer to operators, such as `vlog-dr backup on host-1`. */
  readonly writtenBy: string;
}

/** Returns `undefined` if the document was written, and otherwise the document that already has its key. */
export async function putDocument(
  writer: SnapshotWriter,
  document: LogDocument,
  bytes = encodeDocument(document),
): Promise<LogDocument | undefined> {
  const key = documentKey(writer.clusterId, document);
  const created = await createObject(writer.repository, key, bytes);
  if (created.outcome === 'created') return undefined;
  return sound(writer, await examine(writer, document, created.bytes));
}

type Link = NonNullable<SnapshotDocument['previous']>;

/** Builds a snapshot in the plain form, which holds the whole chain. */
export function snapshotDocument(
  writer: SnapshotWriter,
  chain: Chain,
  previous: Link | undefined,
): SnapshotDocument {
  const document = { ...snapshotFields(writer, chain, previous), chain };
  // Unlike `withDigest`, this reuses the texts of the segments.
  return { ...document, digest: sha256(canonicalJson(document)) };
}

/** The fields that both forms of a snapshot have. */
export function snapshotFields(writer: SnapshotWriter, chain: Chain, previous: Link | undefined) {
  return {
    kind: 'snapshot' as const,
    ...stamp(writer, chain),
    version: chain.version,
    previous: previous
      ? { generation: previous.generation, version: previous.version, digest: previous.digest }
      : null,
    chainDigest: chainDigest(chain),
  };
}

export function openingDocument(writer: SnapshotWriter, chain: Chain): OpeningDocument {
  return withDigest({
    kind: 'opening' as const,
    ...stamp(writer, chain),
    version: 0 as const,
    generationStart: chain.generationStart,
  });
}

export function gapDocument(writer: SnapshotWriter, ref: SnapshotRef): LogDocument {
  return withDigest({ kind: 'gap' as const, ...stamp(writer, ref), version: ref.version });
}

export function fenceDocument(writer: SnapshotWriter, ref: SnapshotRef, recovery: Generation): FenceDocument {
  return withDigest({ kind: 'fence' as const, ...stamp(writer, ref), version: ref.version, recovery });
}

function stamp(writer: SnapshotWriter, { logId, generation }: Pick<SnapshotRef, 'logId' | 'generation'>) {
  return {
    schemaVersion: 1 as const,
    clusterId: writer.clusterId,
    logId,
    generation,
    takenAt: writer.clock.now(),
    writtenBy: writer.writtenBy,
  };
}

/** The number of tries of a write before an unknown outcome is reported. */
const TRIES = 3;

type Created =
  | { readonly outcome: 'created' }
  /** A different object already has the key. `bytes` is its content. */
  | { readonly outcome: 'exists'; readonly bytes: Uint8Array };

/**
 * A create-if-absent with a definite outcome: if the response is lost, it reads the object to find out who
 * wrote it. Throws `PortError` if the repository is unreachable.
 */
export async function createObject(repository: Repository, key: string, bytes: Uint8Array): Promise<Created> {
  for (let tries = 1; ; tries += 1) {
    try {
      if ((await repository.putIfAbsent(key, bytes)) === 'created') return { outcome: 'created' };
    } catch (error) {
      if (!isPortError(error, 'outcomeUnknown') || tries === TRIES) throw error;
    }
    const there = await repository.get(key);
    if (there !== undefined)
      return sameBytes(there, bytes) ? { outcome: 'created' } : { outcome: 'exists', bytes: there };
    if (tries === TRIES)
      throw new DrError('E_REPOSITORY_UNSAFE', {
        message:
          `${repository.url} refuses to create ${key} because it exists, ` +
          "but does not return it when it is read. The repository's listings cannot be trusted.",
        context: { key },
      });
  }
}

export function sameBytes(a: Uint8Array, b: Uint8Array): boolean {
  return Buffer.compare(a, b) === 0;
}
