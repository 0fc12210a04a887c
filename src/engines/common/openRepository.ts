import type { Config, RepositoryConfig, RestateConfig } from '../../config/config.ts';
import { DrError, isPortError, type PortError } from '../../core/errors.ts';
import { type BackendOptions, openBackend, repositoryScheme } from '../../repository/backends/schemes.ts';
import { requireConditionalWrites } from '../../repository/conditionalWrites.ts';
import { openAtFirstUse } from '../../repository/deferred.ts';
import { withoutForeignNames } from '../../repository/layout.ts';
import type { Repository } from '../../repository/repository.ts';
import { keyless } from '../../repository/signed/keyless.ts';
import { from } from '../../system/origin.ts';
import type { Prompter, Random, Reporter, Runtime } from '../../system/ports.ts';

export interface ConnectOptions extends Runtime {
  readonly random: Random;
  readonly prompter: Prompter;
  readonly version: string;
  /** True if the command creates things. An unused repository is then given an identity. */
  readonly create: boolean;
  /** True for the library and the commands of an application, which work without access to the repository. */
  readonly isClient?: boolean;
  /** True for a short command of an application, which usually does not need the repository. */
  readonly opensBucketLater?: boolean;
  /** A restore may create things, but must also work with a store that can only be read. */
  readonly isRestore?: boolean;
  /** Aborted when the process is asked to end. */
  readonly interrupt?: AbortSignal;
}

/**
 * With `create`, a missing repository is created. Without it, a forgotten mount is an error and does not
 * become a new repository.
 */
export async function openConfiguredRepository(
  {
    repository,
    timeouts,
    stateDir,
    source,
  }: Pick<Config, 'repository' | 'stateDir' | 'source'> & Pick<RestateConfig, 'timeouts'>,
  create: boolean,
  context: Omit<ConnectOptions, 'random' | 'prompter' | 'version'>,
): Promise<Repository | undefined> {
  if (repository === undefined) return undefined;
  const { reporter, interrupt, clock } = context;
  const isForBackup = context.create && context.isClient !== true && context.isRestore !== true;
  // Whether a repository has locks must be known at once.
  const opensLater = context.opensBucketLater === true && repository.retention === undefined;
  const request = {
    ...repository,
    firstAnswerMs: timeouts.requestMs,
    stateDir,
    interrupt,
    isForBackup,
    opensLater,
  };
  const { url, keys } = repository;
  if (keys === undefined || source === undefined)
    return keyless(await openRepositoryAt(request, create, reporter));
  const { openWithCurrentKeys } = await import('./keyWatch.ts');
  const backend = await openRepositoryStore(request, create, reporter);
  return await openWithCurrentKeys({ backend, url, keys, source, clock, reporter });
}

export type RepositoryToOpen = RepositoryConfig &
  Pick<BackendOptions, 'firstAnswerMs' | 'stateDir' | 'isReadOnly' | 'interrupt'> & {
    /** An unsuitable store is then refused at once, because a backup of an idle cluster may write nothing. */
    readonly isForBackup?: boolean;
    readonly opensLater?: boolean;
  };

export async function openRepositoryAt(
  config: RepositoryToOpen,
  create: boolean,
  reporter?: Reporter,
): Promise<Repository> {
  const repository = await openRepositoryStore(config, create, reporter);
  if (config.keys === undefined) return repository;
  const { signedRepository } = await import('./signing.ts');
  return await signedRepository(repository, config.keys, reporter);
}

async function openRepositoryStore(
  config: RepositoryToOpen,
  create: boolean,
  reporter?: Reporter,
): Promise<Repository> {
  const open = (): Promise<Repository> => openStore(config, create, reporter);
  // A directory needs no test, because a hard link never replaces a file.
  if (repositoryScheme(config.url) === 'file') return withoutForeignNames(await open());
  const store = config.opensLater ? openAtFirstUse(config.url, open) : await open();
  const tested = await requireConditionalWrites(store, { testsNow: config.isForBackup === true });
  return withoutForeignNames(from('repository', tested));
}

/** Opens a place for any objects, such as Restate's snapshot destination, without signing or encryption. */
export async function openStore(
  repository: RepositoryToOpen,
  create: boolean,
  reporter?: Reporter,
): Promise<Repository> {
  const warn = (message: string) => reporter?.warn(`${repository.url}: ${message}`);
  try {
    return from('repository', await openBackend({ ...repository, create, warn }));
  } catch (error) {
    if (!isPortError(error, 'unavailable', 'denied')) throw error;
    return from('repository', absentRepository(repository.url, error));
  }
}

/**
 * Stands in for a configured repository that could not be opened, for example on an unmounted disk. A
 * recovery must be possible without it, so only requests to it fail. It never appears to be empty.
 */
export function absentRepository(url: string, error: PortError): Repository {
  const fail = () => Promise.reject(error);
  return {
    url,
    putIfAbsent: fail,
    put: fail,
    get: fail,
    list: () => ({ [Symbol.asyncIterator]: () => ({ next: fail }) }),
    delete: fail,
    probe: fail,
    close: async () => {},
  };
}

export function noRepository(file: string): DrError {
  return new DrError('E_CONFIG', {
    message: `${file} does not configure a repository. Nothing was read or written.`,
    hint: 'Add `repository: {url: s3://bucket/prefix}` (or file:///dir), or pass `--repository URL`.',
    context: { file },
  });
}
