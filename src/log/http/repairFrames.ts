import type { Entry } from '../../core/native/chain.ts';
import { compress } from '../../system/compression.ts';
import { encodeFrame } from '../wire/frames.ts';

interface RepairFrame {
  readonly plain: Buffer;
  /** Resolves to `undefined` if the frame does not shrink enough. */
  compress(): Promise<Buffer | undefined>;
}

const frames = new Map<readonly Entry[], RepairFrame>();

/**
 * Encodes a list of entries once for all the servers that are sent it at the same time. The frame is forgotten
 * before any of those calls resolves, so the caller may then reuse the list.
 */
export function encodeRepair(entries: readonly Entry[]): RepairFrame {
  const shared = frames.get(entries);
  if (shared !== undefined) return shared;
  const plain = encodeFrame({ mark: 0n, entries });
  let compressed: Promise<Buffer | undefined> | undefined;
  const frame: RepairFrame = {
    plain,
    compress() {
      compressed ??= compress(plain);
      return compressed;
    },
  };
  frames.set(entries, frame);
  queueMicrotask(() => frames.delete(entries));
  return frame;
}
