import type { MemberConfig } from '../../config/members.ts';
import { DrError, isPortError } from '../../core/errors.ts';
import type { MetaStoreAdmin, SurvivorContents, SurvivorSource } from './admin.ts';
import { ChangingData } from './hosts/fetch.ts';
import { RejectedCopy } from './privateProcess.ts';

/** A survivor that was found, with its contents or the reason why it cannot be read. */
export interface FoundSurvivor<Contents = SurvivorContents> extends SurvivorSource {
  readonly contents?: Contents;
  readonly problem?: string;
  /** Set if the data was copied, and the engine rejects the copy. */
  readonly isDamaged?: true;
  /** Set if the member wrote to its data while it was copied. */
  readonly isChanging?: true;
  /** Set if the operator passed it, and it has keys of other applications that the serving cluster lacks. */
  readonly isNotRestored?: true;
}

export function isOwnedBy({ origin, name }: SurvivorSource, member: MemberConfig): boolean {
  return name === (origin === 'member' ? member.name : member.dataDir);
}

/**
 * `isUnnamed` means that the source was found by the admin, not named by the operator. An unreachable member
 * may hold its lock while it waits for a majority; that is reported as a problem, not thrown.
 */
export async function readSurvivor<Contents>(
  admin: Pick<MetaStoreAdmin<unknown, Contents>, 'read'>,
  source: SurvivorSource,
  isUnnamed = false,
): Promise<FoundSurvivor<Contents>> {
  try {
    return { ...source, contents: await admin.read(source) };
  } catch (error) {
    // A wrong password must fail the command, not lead to a recovery from nothing.
    if (isPortError(error, 'denied')) throw error;
    if (error instanceof ChangingData) return { ...source, problem: error.message, isChanging: true };
    if (isPortError(error))
      return { ...source, problem: error.message, ...(error instanceof RejectedCopy && { isDamaged: true }) };
    if (!(error instanceof DrError)) throw error;
    const problem = `${error.message} ${error.hint}`;
    if (error.code === 'E_BAD_SNAPSHOT') return { ...source, problem, isDamaged: true };
    if (error.code === 'E_STORE_LOCKED' && isUnnamed) return { ...source, problem };
    throw error;
  }
}
