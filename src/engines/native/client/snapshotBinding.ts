import type { Config } from '../../../config/config.ts';
import { reasonOf } from '../../../core/errors.ts';
import type { SnapshotPolicy } from '../../../core/native/chain.ts';
import { MissingKey, NoAccess } from '../../../repository/optionalAccess.ts';
import type { Reporter } from '../../../system/ports.ts';

interface Deps {
  readonly repository: Config['repository'];
  readonly readId: () => Promise<string | undefined>;
  readonly reporter: Reporter;
  /** True for a client that may work without the repository. */
  readonly isOptional: boolean;
}

/**
 * The snapshot policy for the loglets that one connection creates. The policy names the repository by its
 * identity, because an address can be reused for another repository.
 */
export class SnapshotBinding {
  readonly #deps: Deps;
  #policy: SnapshotPolicy = { mode: 'off' };
  /** The reason why new loglets cannot be bound to the configured repository. */
  #problem: string | undefined;
  #isUnusable = false;
  #hasWarned = false;
  #renewing: Promise<void> | undefined;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /**
   * This property is read when a loglet is created, so the warning appears only then. At other times, `assess`
   * and `doctor` report the problem.
   */
  get policy(): SnapshotPolicy {
    if (this.#problem !== undefined) this.#warnOnce(this.#problem);
    return this.#policy;
  }

  get isInherited(): boolean {
    return this.#deps.isOptional && this.#isUnusable;
  }

  renew(): Promise<void> {
    this.#renewing ??= this.#bind().finally(() => {
      this.#renewing = undefined;
    });
    return this.#renewing;
  }

  /** A host without keys is the recommended setup, but credentials may have expired unnoticed. */
  reportNoAccess(error: NoAccess): void {
    if (error instanceof MissingKey) return;
    this.#warnOnce(`This client relies on the follower to save its chains (${error.message}).`);
  }

  async #bind(): Promise<void> {
    const { repository, readId } = this.#deps;
    if (repository === undefined || repository.mode === this.#policy.mode) return;
    try {
      const repositoryId = await readId();
      this.#isUnusable = false;
      this.#problem = undefined;
      if (repositoryId !== undefined) this.#policy = { mode: repository.mode, repositoryId };
      else this.#problem = `${repository.url} is not initialized: run \`vlog-dr backup\` once.`;
    } catch (error) {
      // A broken repository must not block a recovery. A loglet is still bound by its predecessor's requirement.
      this.#isUnusable = true;
      this.#problem =
        error instanceof NoAccess
          ? undefined
          : `New loglets are not bound to the repository ${repository.url}, because it cannot be used: ${reasonOf(error)}`;
    }
  }

  #warnOnce(message: string): void {
    if (!this.#hasWarned) this.#deps.reporter.warn(message);
    this.#hasWarned = true;
  }
}
