import { z } from 'zod';
import type { Decoded } from '../../../core/codec/chain.ts';
import { firstProblem } from '../../../core/codec/common.ts';
import type { Value } from '../../../core/restate/values.ts';
import { formatJson, parseJson } from './flexbuffers.ts';

/** A snapshot of a partition in Restate's own repository. It covers the partition's log at least up to `lsn`. */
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
  const latest = read(bytes);
  if (!latest.ok) return latest;
  const { snapshot_id: id, min_applied_lsn: lsn, path } = latest.value;
  return { ok: true, value: { id, lsn, path } };
}

/** Rewrites `latest.json` to what it was when this snapshot was the newest. */
export function encodeAsNewest(bytes: Uint8Array, { id }: PartitionSnapshot): Decoded<Uint8Array> {
  const latest = read(bytes);
  if (!latest.ok) return latest;
  const { retained_snapshots: retained } = latest.value;
  const from = retained.findIndex((one) => one.snapshot_id === id);
  const newest = from < 0 ? latest.value : retained[from];
  if (newest?.snapshot_id !== id)
    return { ok: false, problem: `It does not retain snapshot ${id} any more.` };
  const changed = { ...latest.value, ...newest, retained_snapshots: from < 0 ? [] : retained.slice(from) };
  return { ok: true, value: new TextEncoder().encode(formatJson(changed as unknown as Value)) };
}

function read(bytes: Uint8Array): Decoded<z.infer<typeof latestSchema>> {
  try {
    const parsed = latestSchema.safeParse(parseJson(new TextDecoder('utf-8', { fatal: true }).decode(bytes)));
    return parsed.success
      ? { ok: true, value: parsed.data }
      : { ok: false, problem: firstProblem(parsed.error) };
  } catch {
    return { ok: false, problem: 'It is no JSON.' };
  }
}
