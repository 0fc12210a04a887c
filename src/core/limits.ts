/** Limits on all external input. A value that exceeds a limit is rejected, never truncated. */
export const LIMITS = {
  nodesetSize: 64,
  segmentsPerChain: 1_000_000,
  lineageLength: 8,
  stripes: 16,
  descriptorBytes: 256 * 1024,
  entryBytes: 8 * 1024 * 1024,
  batchBytes: 16 * 1024 * 1024,
  batchEntries: 16_384,
  idLength: 128,
  rulesPerDescriptor: 16,
  quorumsPerPolicy: 256,
  /** The number of damaged ranges that a store lists for one copy. */
  corruptPerCopy: 1_000,
} as const;
