import type { Entry } from '../../core/chain.ts';
import { encodeFrame } from '../wire/frames.ts';

const frames = new Map<readonly Entry[], Buffer>();

/**
 * Encodes a list of entries once for all the servers that are sent it at the same time. The frame is forgotten
 * before any of those calls resolves, so the caller may then reuse the list.
 */
export function encodeRepair(entries: readonly Entry[]): Buffer {
  const shared = frames.get(entries);
  if (shared !== undefined) return shared;
  const frame = encodeFrame({ mark: 0n, entries });
  frames.set(entries, frame);
  queueMicrotask(() => frames.delete(entries));
  return frame;
}
