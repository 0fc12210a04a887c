import { DrError, isPortError } from '../../../core/errors.ts';
import { unsignedText } from '../../../core/findings/checks/backups.ts';
import type { FindingCode } from '../../../core/findings/finding.ts';
import type { RegisterSet } from '../../../core/registerSet.ts';
import type { ClusterIdentity } from '../../../core/restate/nodeTable.ts';
import { CHAINS } from '../../../core/restate/values.ts';
import type { SetBackups } from '../../../repository/restate/registerSets.ts';
import type { Assessment } from '../result.ts';

/**
 * Compares the newest backup with the registers. `lastVersion` refers to the chains, and `behind` to all
 * registers.
 */
export interface RegistersBackupState extends Readonly<Assessment['backup']> {
  /** The registers whose newest value is not in the backup. */
  readonly without: readonly string[];
  /** A problem with the backup or the repository, if there is one. */
  readonly problem?: { readonly code: FindingCode; readonly message: string };
}

const NONE: RegistersBackupState = { lastVersion: null, behind: null, ageSeconds: null, without: [] };

export async function assessBackup(
  backups: SetBackups | undefined,
  identity: ClusterIdentity | undefined,
  registers: RegisterSet,
  now: number,
): Promise<RegistersBackupState> {
  if (backups === undefined || identity === undefined) return NONE;
  try {
    const newest = await backups.find(identity.fingerprint);
    if (newest === undefined) return NONE;
    const { set } = newest.document;
    const without = [...registers].flatMap(([key, { version }]) =>
      version > (set.get(key)?.version ?? 0) ? [key] : [],
    );
    const { signed, url } = backups.repository;
    const unsigned = signed?.passedOver ?? [];
    return {
      ...(unsigned.length > 0 && {
        problem: { code: 'UNSIGNED_OBJECTS', message: unsignedText(unsigned, url) },
      }),
      lastVersion: set.get(CHAINS)?.version ?? null,
      // Count registers, not versions, because a recovery raises versions by a billion.
      behind: registers.size === 0 ? null : without.length,
      ageSeconds: Math.max(0, Math.round((now - newest.ref.takenAt) / 1_000)),
      last: newest.ref.takenAt,
      without,
    };
  } catch (error) {
    const { url } = backups.repository;
    if (isPortError(error))
      return problem('REPOSITORY_UNREACHABLE', `The repository ${url} could not be read: ${error.message}`);
    if (error instanceof DrError && error.code === 'E_BAD_SNAPSHOT')
      return problem(
        'SNAPSHOT_BROKEN',
        `The newest backup in ${url} is damaged. Older backups were not checked.`,
      );
    throw error;
  }
}

function problem(code: FindingCode, message: string): RegistersBackupState {
  return { ...NONE, problem: { code, message } };
}
