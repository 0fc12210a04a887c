import { z } from 'zod';

/**
 * The backups that a Restate cluster wrote under one fingerprint. Each restore from the repository begins a
 * branch.
 */
export const branchReportSchema = z.object({
  fingerprint: z.string(),
  /**
   * - `current`: the configuration names this branch.
   * - `replaced`: a restore has ended it. The retention of the current branch applies to it.
   * - `separate`: it was backed up after the restore that replaced it, or was restored with another
   *   configuration. It is pruned only through a configuration that names it.
   */
  state: z.enum(['current', 'replaced', 'separate']),
  /** The restore that began this branch. `source` is the branch and the moment that it restored. */
  origin: z
    .object({
      replaces: z.string(),
      source: z.object({ fingerprint: z.string(), at: z.number() }),
      restoredAt: z.number(),
    })
    .exactOptional(),
  restorePoints: z.number(),
});

export type BranchReport = z.output<typeof branchReportSchema>;

/**
 * A backup of a Restate cluster's registers. They are only useful together, so a backup holds all of them.
 */
export const registersBackupSchema = z.object({
  id: z.string(),
  cluster: z.object({ name: z.string(), fingerprint: z.string() }),
  outcome: z.enum(['written', 'there']),
  /** `caches` means the nodes' cached copies. Registers that no node caches are then missing. */
  source: z.enum(['store', 'caches']),
  /** The reason why the registers were not read from the store. */
  because: z.string().exactOptional(),
  takenAt: z.number(),
  /** Keyed by Restate's own register names. */
  versions: z.record(z.string(), z.number()),
});

export type RegistersBackup = z.output<typeof registersBackupSchema>;
