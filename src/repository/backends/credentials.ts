import { PortError } from '../../core/errors.ts';

/**
 * Selects credentials other than the default ones of the process, so that two stores can use different
 * accounts.
 */
export interface StoreCredentials {
  /** The usual environment variables are read with this prefix, and the ones without it are ignored. */
  readonly envPrefix?: string;
  /** A profile in the AWS configuration files. */
  readonly profile?: string;
}

export type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Returns the environment as one store sees it: with a prefix, only the variables that have it, without that
 * prefix.
 */
export function selectEnvironment({ envPrefix = '' }: StoreCredentials = {}): Environment {
  const own = Object.entries(process.env).filter(([name]) => name.startsWith(envPrefix));
  return Object.fromEntries(own.map(([name, value]) => [name.slice(envPrefix.length), value]));
}

/** The default credentials belong to the other store, so a store with a prefix never falls back to them. */
export function missingCredentials(url: string, envPrefix: string, names: readonly string[]): PortError {
  return new PortError('denied', {
    subject: `open ${url}`,
    message:
      '`credentials.envPrefix` is set, ' +
      `so this store needs ${names.map((name) => envPrefix + name).join(' and ')} in the environment`,
  });
}
