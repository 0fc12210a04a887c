import { DrError, refusal } from '../../core/errors.ts';
import { listOf, plural } from '../../core/text.ts';

/** The part of an admin that tests the restore on this machine. None of these calls changes a member. */
export interface PrivateRestore<Registers, Contents> {
  /**
   * Names the programs that would run the private server. Throws `E_PROGRAM_MISSING` if this machine has none
   * that fit the members.
   */
  checkPrograms(): Promise<string>;

  /**
   * Returns a sentence for everything that a new cluster would lose or change, apart from the registers.
   * `chosen` is a result of `read`, or `undefined` for a cluster that starts empty. Throws like `checkPrograms`.
   */
  checkRestore(chosen: Contents | undefined): Promise<string[]>;

  /**
   * Copies a serving member and restores it as `isolated` does. It then starts a server on the saved result, and
   * deletes all copies.
   */
  rehearse(member: string, use: (registers: Registers) => Promise<void>): Promise<RehearsedRestore>;
}

export interface RehearsedRestore {
  /** The number of keys that were restored. */
  readonly keys: number;
  /** The size of the data that each host would receive. */
  readonly sizeBytes: number;
  /** Sentences about the problems that a recovery would have on this site. */
  readonly warnings: readonly string[];
}

const NAMED_KEYS = 3;

/** Names the first few keys. They are quoted, because they may contain control characters. */
export function nameKeys(keys: readonly string[]): string {
  const named = keys.slice(0, NAMED_KEYS).map((key) => JSON.stringify(key.slice(0, 100)));
  return listOf(...named, keys.length > NAMED_KEYS && '…').join(', ');
}

/** Throws if the private server has lost or changed anything of the survivor. */
export function assertCarriedOver(product: string, differing: readonly string[]): void {
  if (differing.length === 0) return;
  throw new DrError('E_VERIFY_FAILED', {
    message:
      `The restored ${product} differs from the member's data in ${plural(differing.length, 'key')} ` +
      `(${nameKeys(differing)}). No member was changed.`,
    hint: `Install the members' release of ${product} on this machine, and run the command again.`,
  });
}

/** Throws if a recovery would refuse to restore this copy. */
export function assertSound(
  name: string,
  { sound, problems }: { readonly sound: boolean; readonly problems: readonly string[] },
): void {
  if (sound) return;
  throw refusal('E_VERIFY_FAILED', {
    message: `A recovery would not restore the data of ${name}. ${problems.join(' ')}`,
    hint: 'It would start an empty MetaStore, and rebuild only the registers.',
  });
}
