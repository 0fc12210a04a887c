import { z } from 'zod';
import { type Frozen, positionSchema, UNTIL_FIRST_PROBLEM } from '../../../core/codec/common.ts';
import { parseJson } from '../../../core/codec/json.ts';
import type { RegisterSet, RegisterValue } from '../../../core/registerSet.ts';
import { frozenElectionsSchema, unknownSchema } from '../../../core/restate/rebuild/rebuildPlan.ts';
import { CHAINS, PARTITIONS } from '../../../core/restate/values.ts';
import { decodeChains, decodedOrUndefined, decodePartitionTable, requireDecoded } from './decode.ts';
import { encodeChains, encodePartitionTable } from './encode.ts';
import { decodeValue, encodeValue, recordIn } from './flexbuffers.ts';

/**
 * Log-servers return records only after their node has joined, and it joins only if the store has chains and a
 * partition table. Placeholders without logs and partitions let the nodes join while nothing reads the logs.
 *
 * A rebuild may stop in that state, and the next one may run on another machine, without the etcd snapshot or the
 * caches from which the first one was planned. The placeholder of the partition table therefore carries a
 * *handover* in a field that Restate ignores.
 */

/** Every chains register with a log is newer, so a plan that is made meanwhile prefers it. */
export const PLACEHOLDER_VERSION = 1;
/** The name of that field, and of the entry among a run's saved registers that holds its value. */
export const HANDOVER = 'vlog_dr_handover';

const handoverSchema = z.object({
  /** The partition table, and the newest copy of the chains without any calculated segment. */
  registers: z.array(z.object({ key: z.string(), version: z.number().int(), base64: z.base64() })),
  /** The written registers no longer show which of their values were guessed or changed. */
  unknowns: z.array(unknownSchema),
  guessedFeatures: z.array(z.string()).exactOptional(),
  frozenElections: frozenElectionsSchema.exactOptional(),
  /** The tails that too few nodes had reached. */
  seenTails: z.array(z.object({ logletId: z.string(), tail: positionSchema })).default([]),
});

export type Handover = Omit<Frozen<z.infer<typeof handoverSchema>>, 'registers'> & {
  readonly registers: RegisterSet;
};

export function encodeHandover({ registers, seenTails, ...rest }: Handover): RegisterValue {
  const listed = [...registers].map(([key, { version, bytes }]) => ({
    key,
    version,
    base64: Buffer.from(bytes).toString('base64'),
  }));
  const tails = seenTails.map(({ logletId, tail }) => ({ logletId, tail: String(tail) }));
  const text = JSON.stringify({ ...rest, registers: listed, seenTails: tails });
  return { version: PLACEHOLDER_VERSION, bytes: Buffer.from(text) };
}

/** Returns `undefined` unless the store holds the placeholders of a rebuild. */
export function readHandover(store: RegisterSet): Handover | undefined {
  const text = recordIn(decodedOrUndefined(store.get(PARTITIONS), decodeValue))[HANDOVER];
  if (typeof text !== 'string') return undefined;
  const { registers, ...rest } = handoverSchema.parse(parseJson(text), UNTIL_FIRST_PROBLEM);
  const values = registers.map(
    ({ key, version, base64 }) => [key, { version, bytes: Buffer.from(base64, 'base64') }] as const,
  );
  return { ...rest, registers: new Map(values) };
}

export function withPlaceholders(values: RegisterSet): RegisterSet {
  const version = PLACEHOLDER_VERSION;
  const chains = requireDecoded(CHAINS, decodeChains(requireValue(values, CHAINS).bytes));
  const table = requireDecoded(PARTITIONS, decodePartitionTable(requireValue(values, PARTITIONS).bytes));
  const empty = encodePartitionTable({ ...table, version, partitions: [] });
  const handover = values.get(HANDOVER);
  const fields = recordIn(requireDecoded(PARTITIONS, decodeValue(empty)));
  const bytes = handover
    ? encodeValue({ ...fields, [HANDOVER]: Buffer.from(handover.bytes).toString() })
    : empty;
  return new Map([
    ...[...values].filter(([key]) => key !== HANDOVER),
    [CHAINS, { version, bytes: encodeChains({ ...chains, version, logs: new Map() }) }],
    [PARTITIONS, { version, bytes }],
  ]);
}

export function requireValue(values: RegisterSet, key: string): RegisterValue {
  const value = values.get(key);
  if (value === undefined) throw new Error(`the run has no ${key}`);
  return value;
}
