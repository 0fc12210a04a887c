import { ArchivedObject, isPortError, type PortError, reasonOf, UnknownVersion } from '../../core/errors.ts';
import { reportUnreadableRepository } from '../../core/findings/backups.ts';
import type { Finding } from '../../core/findings/finding.ts';
import type { Repository } from '../../repository/repository.ts';
import { withMethods } from '../../system/ports.ts';

/**
 * An assessment continues if a read of the repository fails. This view records such a failure, so that the
 * missing part of the report is never taken for a missing backup.
 */
export class WatchedReads {
  readonly view: Repository;
  readonly #cluster: string;
  #failure: PortError | undefined;

  /** `cluster` is the id or the fingerprint that the keys of the assessed cluster contain. */
  constructor(repository: Repository, cluster: string) {
    this.#cluster = cluster;
    const record = (key: string, error: unknown): never => this.#record(key, error);
    this.view = withMethods(repository, {
      get: (key) => repository.get(key).catch((error: unknown) => record(key, error)),
      async *list(prefix, range) {
        try {
          yield* repository.list(prefix, range);
        } catch (error) {
          record(prefix, error);
        }
      },
    });
  }

  /** Returns a finding for the first failure, unless `findings` already report the repository. */
  report(findings: readonly Finding[]): Finding[] {
    if (this.#failure === undefined || findings.some(({ code }) => code === 'REPOSITORY_UNREACHABLE'))
      return [];
    const detail = `${reasonOf(this.#failure)} Some of the backups were not examined.`;
    return [reportUnreadableRepository(this.view.url, detail)];
  }

  #record(key: string, error: unknown): never {
    // Damage is reported by the checks. Other clusters in the repository may have permissions of their own.
    const isFailure =
      isPortError(error, 'unavailable') || (isPortError(error, 'denied') && key.includes(this.#cluster));
    if (isFailure && !(error instanceof UnknownVersion) && !(error instanceof ArchivedObject))
      this.#failure ??= error;
    throw error;
  }
}
