import { z } from 'zod';
import { sha256 } from '../../../core/canonical.ts';
import type { Decoded } from '../../../core/codec/chain.ts';
import { firstProblem, UNTIL_FIRST_PROBLEM } from '../../../core/codec/common.ts';
import { omitUndefined } from '../../../core/compare.ts';
import type { Value } from '../../../core/restate/values.ts';
import type { SetOwner } from '../../../repository/restate/registerSets.ts';
import { formatJson, parseExactJson, recordIn } from './flexbuffers.ts';

/**
 * A snapshot of a partition in Restate's own repository. It covers the partition's log at least up to `lsn`.
 */
export interface PartitionSnapshot {
  readonly id: string;
  readonly lsn: bigint;
  /** The path of the snapshot's directory, which is next to `latest.json`. */
  readonly path: string;
}

const snapshot = z.looseObject({ snapshot_id: z.string(), min_applied_lsn: z.bigint(), path: z.string() });
const latestSchema = z.looseObject({
  ...snapshot.shape,
  retained_snapshots: z.array(snapshot).default([]),
});

/** Decodes a partition's `latest.json`, which names the snapshot that Restate starts the partition from. */
export function decodeNewest(bytes: Uint8Array): Decoded<PartitionSnapshot> {
  const latest = read(latestSchema, bytes);
  if (!latest.ok) return latest;
  const { snapshot_id: id, min_applied_lsn: lsn, path } = latest.value;
  return { ok: true, value: { id, lsn, path } };
}

/** Rewrites `latest.json` to what it was when this snapshot was the newest. */
export function encodeAsNewest(bytes: Uint8Array, { id }: PartitionSnapshot): Decoded<Uint8Array> {
  const latest = read(latestSchema, bytes);
  if (!latest.ok) return latest;
  const { retained_snapshots: retained } = latest.value;
  const from = retained.findIndex((one) => one.snapshot_id === id);
  const newest = from < 0 ? latest.value : retained[from];
  if (newest?.snapshot_id !== id) return { ok: false, problem: `It no longer retains snapshot ${id}.` };
  const changed = { ...latest.value, ...newest, retained_snapshots: from < 0 ? [] : retained.slice(from) };
  return { ok: true, value: new TextEncoder().encode(formatJson(changed as unknown as Value)) };
}

/** A data file of a snapshot. */
export interface SnapshotFile {
  readonly name: string;
  readonly bytes: number;
  /**
   * Equal for the same file in two snapshots. It covers the node, and the file's name, size, keys and
   * sequence numbers.
   */
  readonly identity: string;
  /**
   * Set for an incremental snapshot, which shares its files with others. It is relative to the partition's
   * directory.
   */
  readonly sharedKey?: string;
}

const metadataSchema = z.looseObject({
  node_name: z.string(),
  file_keys: z
    .record(
      z.string(),
      z.string().regex(/^\w[\w.-]*(\/\w[\w.-]*)*$/, 'unknown layout of an incremental snapshot'),
    )
    .default({}),
  files: z.array(
    z.looseObject({ name: z.string().regex(/^\/?[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$/), size: z.bigint() }),
  ),
});

/** Lists the files that a snapshot's `metadata.json` names. */
export function decodeSnapshotFiles(bytes: Uint8Array): Decoded<SnapshotFile[]> {
  const metadata = read(metadataSchema, bytes);
  if (!metadata.ok) return metadata;
  // The directory changes with every snapshot, and the level changes when RocksDB moves a file without
  // rewriting it.
  const value = metadata.value.files.map(({ directory: _directory, level: _level, ...file }) => ({
    name: file.name.replace(/^\//, ''),
    bytes: Number(file.size),
    identity: sha256(Buffer.from(formatJson([metadata.value.node_name, file as Value]))),
    ...omitUndefined({ sharedKey: metadata.value.file_keys[file.name] }),
  }));
  return { ok: true, value };
}

/**
 * Returns the `metadata.json` and the `latest.json` under which another cluster accepts a copy of a snapshot.
 */
export function encodeAdopted(
  original: string,
  { id, lsn, path }: PartitionSnapshot,
  owner: SetOwner,
): { readonly metadata: Uint8Array; readonly latest: Uint8Array } {
  // The copy has all files in its own directory, even if the original was incremental.
  const { file_keys: _shared, ...fields } = recordIn(parseExactJson(original));
  const identity = { cluster_name: owner.name, cluster_fingerprint: owner.fingerprint, snapshot_id: id };
  const reference = { snapshot_id: id, min_applied_lsn: lsn, created_at: fields.created_at ?? null, path };
  const latest = {
    version: 'V2',
    partition_id: fields.partition_id ?? null,
    log_id: fields.log_id ?? fields.partition_id ?? null,
    node_name: fields.node_name ?? null,
    ...identity,
    ...reference,
    retained_snapshots: [reference],
  };
  return {
    metadata: Buffer.from(formatJson({ ...fields, ...identity })),
    latest: Buffer.from(formatJson(latest)),
  };
}

/** The fingerprint of the cluster that wrote a `latest.json`, if it names one. */
export function decodeOwner(bytes: Uint8Array): bigint | undefined {
  const latest = read(z.looseObject({ cluster_fingerprint: z.bigint() }), bytes);
  return latest.ok ? latest.value.cluster_fingerprint : undefined;
}

function read<T>(schema: z.ZodType<T>, bytes: Uint8Array): Decoded<T> {
  try {
    const parsed = schema.safeParse(
      parseExactJson(new TextDecoder('utf-8', { fatal: true }).decode(bytes)),
      UNTIL_FIRST_PROBLEM,
    );
    return parsed.success
      ? { ok: true, value: parsed.data }
      : { ok: false, problem: firstProblem(parsed.error) };
  } catch {
    return { ok: false, problem: 'It is not valid JSON.' };
  }
}
