import type { ConfigSource, KeysConfig } from '../../config/config.ts';
import { PortError } from '../../core/errors.ts';
import { listOf } from '../../core/text.ts';
import type { Repository } from '../../repository/repository.ts';
import { type KeySource, RekeyedRepository } from '../../repository/signed/rekeyedRepository.ts';
import type { SignedRepository } from '../../repository/signed/signedRepository.ts';
import { stateOfFile } from '../../system/files.ts';
import type { Clock, Reporter } from '../../system/ports.ts';
import { describeFailedRenewal } from './credentials.ts';
import { signedRepository } from './signing.ts';

interface Deps {
  readonly backend: Repository;
  /** The repository's URL and keys when the process read its configuration. */
  readonly url: string;
  readonly keys: KeysConfig;
  readonly source: ConfigSource;
  readonly clock: Clock;
  readonly reporter: Reporter;
}

/** Unusable keys are tried again even if no file has changed, because the cause may be a permission. */
const RETRY_MS = 1_000;

/**
 * Opens a signed repository that follows the edits of `repository.keys`. A process that kept its first keys
 * would continue to write after a rotation, but no restore would trust those backups.
 */
export async function openWithCurrentKeys(deps: Deps): Promise<Repository> {
  const seen = stateOfFile(deps.source.file);
  // A library client also opens the repository long after it has read the configuration.
  const keys = await rereadKeys(deps, deps.keys).catch(() => deps.keys);
  const files = describeKeys(keys);
  const repository = await signedRepository(deps.backend, keys, deps.reporter);
  return new RekeyedRepository(new KeyWatch(deps, seen, { keys, files, repository }));
}

interface KeyState {
  readonly keys: KeysConfig;
  /** The result of `describeKeys` before the files were read. */
  readonly files: string;
  readonly repository: SignedRepository;
}

class KeyWatch implements KeySource {
  readonly #deps: Deps;
  /** The state of the configuration file when it was last read. */
  #seen: string;
  #loaded: KeyState;
  /** The keys that the configuration trusts, even if its key files are unusable. */
  #trusted: readonly string[];
  #failure: { readonly cause: string; readonly at: number } | undefined;
  #reloading: Promise<void> | undefined;

  constructor(deps: Deps, seen: string, loaded: KeyState) {
    this.#deps = deps;
    this.#seen = seen;
    this.#loaded = loaded;
    this.#trusted = loaded.keys.trusted;
  }

  get latest(): SignedRepository {
    return this.#loaded.repository;
  }

  async forReading(): Promise<SignedRepository> {
    if (this.#reloading === undefined && this.#isOutdated())
      this.#reloading = this.#reload().finally(() => {
        this.#reloading = undefined;
      });
    await this.#reloading;
    return this.latest;
  }

  async forWriting(key: string): Promise<SignedRepository> {
    const repository = await this.forReading();
    const { signer } = repository;
    if (this.#failure === undefined || signer === undefined || this.#trusted.includes(signer))
      return repository;
    const message = `the previous signing key is no longer trusted. ${this.#failure.cause}`;
    throw new PortError('denied', { subject: `write ${key}`, message });
  }

  #isOutdated(): boolean {
    const { source, clock } = this.#deps;
    if (stateOfFile(source.file) !== this.#seen) return true;
    if (this.#failure !== undefined) return Math.abs(clock.now() - this.#failure.at) >= RETRY_MS;
    return describeKeys(this.#loaded.keys) !== this.#loaded.files;
  }

  async #reload(): Promise<void> {
    const { source, backend, clock, reporter } = this.#deps;
    this.#seen = stateOfFile(source.file);
    try {
      const keys = await rereadKeys(this.#deps, this.#loaded.keys);
      this.#trusted = keys.trusted;
      const files = describeKeys(keys);
      if (files !== this.#loaded.files)
        this.#loaded = { keys, files, repository: await signedRepository(backend, keys, reporter) };
      this.#failure = undefined;
    } catch (error) {
      const cause = describeFailedRenewal(error);
      if (cause !== this.#failure?.cause) reporter.warn(`The repository's keys were not reloaded: ${cause}`);
      this.#failure = { cause, at: clock.now() };
    }
  }
}

/** A file that is only half saved must not turn off signing or encryption, so that takes a restart. */
async function rereadKeys({ source, url }: Deps, before: KeysConfig): Promise<KeysConfig> {
  const { repository } = await source.reread();
  const keys = repository?.url === url ? repository.keys : undefined;
  if (keys !== undefined && (before.recipients === undefined || keys.recipients !== undefined)) return keys;
  throw new Error(
    `${source.file} names another repository, or no longer signs or encrypts it. That change needs a restart.`,
  );
}

/** The result changes whenever a setting or a key file does. */
function describeKeys(keys: KeysConfig): string {
  return JSON.stringify([keys, listOf(keys.file, keys.identity).map(stateOfFile)]);
}
