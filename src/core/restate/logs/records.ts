import { z } from 'zod';
import type { Frozen } from '../../codec/common.ts';
import type { RegisterValue } from '../../registerSet.ts';

/** A record as a log-server holds it. */
export interface StoredRecord {
  readonly offset: bigint;
  /** In milliseconds, by the clock of the node that appended it. */
  readonly createdAt: number;
  readonly createdAtNs: bigint;
  /** The keys as Restate encodes them. */
  readonly keys: Uint8Array;
  readonly body: Uint8Array;
}

/** A record to append. Only the partition that owns `partitionKey` applies it. */
export interface NewRecord {
  readonly partitionKey: bigint;
  readonly body: Uint8Array;
}

export const namedInvocationSchema = z.strictObject({
  id: z.string(),
  service: z.string().exactOptional(),
  /** The key of a virtual object or a workflow. */
  key: z.string().exactOptional(),
  handler: z.string().exactOptional(),
  idempotencyKey: z.string().exactOptional(),
});
export type NamedInvocation = Frozen<z.infer<typeof namedInvocationSchema>>;

/** The parts of a record that decide whether a cut is consistent, and which deployments it has. */
export interface RecordFacts {
  /** Present if another partition, or the same one, sent the record through its outbox. */
  readonly message?: { readonly sender: number; readonly sequenceNumber: bigint };
  /** The partition has sent all of its messages up to this sequence number. */
  readonly sentUpTo?: bigint;
  /** The partition adopts this version of the deployments or of the rules. */
  readonly register?: { readonly key: string; readonly value: RegisterValue };
  /** From here on, the invocation can continue only on this deployment. */
  readonly pin?: { readonly invocation: string; readonly deployment: string };
  /** The id of an invocation whose handler has ended. */
  readonly ended?: string;
}

/** The parts of a record that a recovery needs. */
export interface RecordContent extends RecordFacts {
  /** The record submits the first of its invocations. */
  readonly isCall?: true;
  /** The invocation that the record starts or advances comes first, then the others that it mentions. */
  readonly invocations: readonly NamedInvocation[];
}

/** The number that a leader gives to each record that it proposes to its own partition. */
export interface Proposal {
  readonly epoch: bigint;
  readonly sequenceNumber: bigint;
}

/** The parts of a record that show at which LSN it, or an earlier record, was committed. */
export interface RecordEvidence {
  readonly offset: bigint;
  readonly proposal?: Proposal;
  /** Identifies the call that the record submits. */
  readonly submits?: string;
  /** The calls that a decision of the scheduler runs, each with the LSN of the record that submitted it. */
  readonly schedules: readonly { readonly call: string; readonly lsn: bigint }[];
  /** The record may enable a feature of the partition, such as vqueues. */
  readonly changesFeatures?: true;
}

/**
 * A partition stops permanently at a record that it cannot decode, so records are written only to versions
 * known to read them.
 */
export function readsOurRecords(version: string | undefined): boolean {
  return version !== undefined && /^1\.[78]\./.test(version);
}
