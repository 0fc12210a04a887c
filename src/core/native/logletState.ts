import type { z } from 'zod';
import type { Frozen } from '../codec/common.ts';
import type {
  closeRecordSchema,
  damagedRecordSchema,
  logletStateSchema,
  logTrimSchema,
  serverStatusSchema,
} from '../codec/shapes.ts';
import type { Descriptor } from './descriptor.ts';

/** Written on a loglet once its successor is active on a commit quorum: the loglet's end is final. */
export type CloseRecord = Frozen<z.infer<typeof closeRecordSchema>>;
/** What one store knows about one loglet. */
export type LogletState = Frozen<z.infer<typeof logletStateSchema>> & {
  /**
   * Marks the `known` state of a damaged record in an observation. Everything that it shows is true, but it may
   * show too little, so it counts toward no quorum.
   */
  readonly partial?: true;
};
/** A stored record that failed its digest check. It is reported as present, but is not used. */
export type DamagedRecord = Frozen<z.infer<typeof damagedRecordSchema>>;
/** What one store knows about one log, regardless of which of the log's loglets it still holds. */
export type LogTrim = Frozen<z.infer<typeof logTrimSchema>>;
/** A server's identity and its current generation. */
export type ServerStatus = Frozen<z.infer<typeof serverStatusSchema>>;
export type Room = NonNullable<ServerStatus['room']>;

export function toCloseRecord(
  ended: { readonly loss?: unknown } | undefined,
  {
    start: end,
    logletId,
    nodeset,
    chainVersion,
  }: Pick<Descriptor, 'start' | 'logletId' | 'nodeset' | 'chainVersion'>,
): CloseRecord {
  const successor = { logletId, nodeset, chainVersion };
  return { end, successor, ...(ended?.loss !== undefined && { lossAccepted: true }) };
}

/** Whether a copy gets its entries only from repairs, so that it may skip lost ones, or start again after a trim. */
export function isRefillable({
  later,
  close,
  descriptor,
}: Pick<LogletState, 'later' | 'close' | 'descriptor'>): boolean {
  return later === true || (descriptor.restored !== undefined && close !== undefined);
}
