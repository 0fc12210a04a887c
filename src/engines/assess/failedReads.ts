import {
  ArchivedObject,
  ignorePortError,
  isPortError,
  type PortError,
  reasonOf,
  UnknownVersion,
} from '../../core/errors.ts';
import { reportDamagedObject, reportUnreadableRepository } from '../../core/findings/backups.ts';
import type { Finding } from '../../core/findings/finding.ts';
import { findUnreadable } from '../../repository/checks/content.ts';
import type { CheckedCluster } from '../../repository/checks/documents.ts';
import { KnownDamage } from '../../repository/checks/knownDamage.ts';
import type { Repository } from '../../repository/repository.ts';
import { withMethods } from '../../system/ports.ts';

const DATA_PREFIX = /^(?:restate-(?:bases|records)|clusters\/[^/]+\/data)\//;
const DATA_OBJECT = /\.(?:chunk|records|entries)$/;

/**
 * An assessment continues if a read of the repository fails. This view records such a failure, so that the
 * missing part of the report is never taken for a missing backup.
 */
export class WatchedReads {
  readonly view: Repository;
  readonly #cluster: string;
  #failure: PortError | undefined;
  /** The objects that a listing has shown to be empty, or that a read has found damaged. */
  readonly #suspects = new Set<string>();

  /** `cluster` is the id or the fingerprint that the keys of the assessed cluster contain. */
  constructor(repository: Repository, cluster: string) {
    this.#cluster = cluster;
    const record = (key: string, error: unknown): never => this.#record(key, error);
    const suspects = this.#suspects;
    this.view = withMethods(repository, {
      get: (key) => repository.get(key).catch((error: unknown) => record(key, error)),
      onDamage: async (key, problem) => {
        suspects.add(key);
        await repository.onDamage?.(key, problem);
      },
      async *list(prefix, range) {
        const onSize = (key: string, sizes: readonly number[]): void => {
          if (DATA_OBJECT.test(key) && sizes.every((size) => size <= 0)) suspects.add(key);
          range?.onSize?.(key, sizes);
        };
        try {
          yield* repository.list(prefix, DATA_PREFIX.test(prefix) ? { ...range, onSize } : range);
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

  /** Returns a finding for damage that is not recorded yet. The other findings account for recorded damage. */
  async reportDamage(cluster: CheckedCluster | undefined, findings: readonly Finding[]): Promise<Finding[]> {
    if (this.#suspects.size === 0 || cluster === undefined) return [];
    if (findings.some(({ code }) => code === 'ARCHIVE_DAMAGED')) return [];
    const found = await ignorePortError(() => this.#findNewDamage(cluster));
    return found === undefined ? [] : [reportDamagedObject(found)];
  }

  async #findNewDamage(cluster: CheckedCluster): Promise<string | undefined> {
    const { problems } = await KnownDamage.read(this.view, cluster);
    const known = new Set(problems.map(({ key }) => key));
    // This cluster may have its own copy of an object that is damaged in the cluster from which it was restored.
    for (const key of [...this.#suspects].filter((one) => one.includes(this.#cluster)))
      if (!known.has(key) && (await findUnreadable(this.view, key)) !== undefined) {
        await this.view.onDamage?.(key, 'It cannot be read.');
        return key;
      }
    return undefined;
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
