/** Saved plans contain these codes, so they are permanent. */
export const UNKNOWN_CODES = [
  'FEATURES',
  'PARTITION_TABLE',
  'SERVICES',
  'SERVICES_SINCE_BACKUP',
  'SERVICES_OWNER',
  'RULES',
  'PARTITION_HOLDERS',
  'RECORD_FORMAT',
  'LOG_SERVERS',
] as const;

/** A fact that the surviving evidence does not contain, with its consequence and a way to supply it. */
export interface Unknown {
  readonly code: (typeof UNKNOWN_CODES)[number];
  /** The value that is written in its place, if the plan shows one. */
  readonly guess?: string;
  readonly what: string;
  readonly consequence: string;
  readonly supply: string;
  /** True if a guess is written, which the operator must accept by name. */
  readonly guessed: boolean;
  /**
   * Present if something that users had may be missing. The verdict must then not suggest a complete
   * recovery.
   */
  readonly mayBeMissing?: true;
}
