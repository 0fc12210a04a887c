import { DrError } from '../../core/errors.ts';
import type { Repository } from '../repository.ts';
import type { S3Options } from './s3/bucket.ts';

/**
 * The address of a repository, and the settings that its backend may need. Each backend ignores the others.
 */
export interface BackendOptions extends S3Options {
  readonly url: string;
  /** Whether to create the directory of a `file://` repository. Buckets are never created. */
  readonly create?: boolean;
  /** The directory in which this machine records the `file://` repositories that it has used. */
  readonly stateDir?: string;
  /** Opening a `file://` repository creates nothing, so that an empty mount point stays recognizable. */
  readonly isReadOnly?: boolean;
}

interface Backend {
  /** The form of the address, for messages. */
  readonly form: string;
  /** Loads the backend's code, which most commands do not need. It does not contact a server. */
  open(options: BackendOptions): Promise<Repository>;
}

/** The backends, by URL scheme. */
const BACKENDS = {
  s3: {
    form: 's3://bucket/prefix',
    open: async (options) => (await import('./s3/s3.ts')).openS3Repository(options.url, options),
  },
  gs: {
    form: 'gs://bucket/prefix',
    open: async (options) => (await import('./gcs/gcs.ts')).openGcsRepository(options.url, options),
  },
  az: {
    form: 'az://container/prefix',
    open: async (options) => (await import('./azure.ts')).openAzureRepository(options.url, options),
  },
  file: {
    form: 'file:///dir',
    open: async (options) => (await import('./file.ts')).openFileRepository(options.url, options),
  },
} as const satisfies Readonly<Record<string, Backend>>;

export type Scheme = keyof typeof BACKENDS;

const FORMS: readonly string[] = Object.values(BACKENDS).map(({ form }) => form);

/** The accepted forms of an address, for messages. */
export const REPOSITORY_FORMS: string = `${FORMS.slice(0, -1).join(', ')} or ${FORMS.at(-1)}`;

/** Returns the scheme of the address in lower case, or `undefined` if no backend handles it. */
export function repositoryScheme(url: string): Scheme | undefined {
  const scheme = /^([a-z0-9]+):\//i.exec(url)?.[1]?.toLowerCase();
  return scheme !== undefined && Object.hasOwn(BACKENDS, scheme) ? (scheme as Scheme) : undefined;
}

/**
 * Opens the storage at an address, without signing or encryption. It serves both the backup repository and
 * Restate's snapshot destination. Throws `E_CONFIG` if the address is invalid.
 */
export async function openBackend(options: BackendOptions): Promise<Repository> {
  const scheme = repositoryScheme(options.url);
  if (scheme === undefined)
    // The address is not printed, because it may contain a secret.
    throw new DrError('E_CONFIG', {
      message: 'The address of the repository has an unsupported scheme.',
      hint: `Write it as ${REPOSITORY_FORMS}.`,
    });
  return await BACKENDS[scheme].open({ ...options, url: scheme + options.url.slice(scheme.length) });
}
