import type { ConfigProblem } from './config.ts';
import { describeValue } from './problems.ts';

/**
 * Whether a text begins like a URL. Taken for a relative path, `etcd://host` would become a new, empty
 * directory named `etcd:`. A path that really begins like that can be written as `./etcd:/host`.
 */
export function hasScheme(text: string): boolean {
  return /^[^/]*:\//.test(text);
}

export const PATH_FORM = 'a local path without a scheme';

/** The keys whose values are files or directories. */
const PATH_KEY = /(File|Dir)$|^(dir|file|identity|kubeconfig|playbooks|standby)$/;

/** Finds the paths in a configuration, or in its overrides, that are written as URLs. */
export function findPathsWithScheme(value: unknown, at = ''): ConfigProblem[] {
  if (Array.isArray(value))
    return value.flatMap((item, index) => findPathsWithScheme(item, `${at}[${index}]`));
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap(([key, item]) => {
    const path = at === '' ? key : `${at}.${key}`;
    if (typeof item !== 'string') return findPathsWithScheme(item, path);
    return PATH_KEY.test(key) && hasScheme(item)
      ? { path, expected: PATH_FORM, received: describeValue(item) }
      : [];
  });
}

/** Returns those of the given properties that are set, resolved to absolute paths. */
export function pathsIn<Key extends string>(
  all: { readonly [K in Key]?: string },
  keys: readonly Key[],
  resolve: (path: string) => string,
): { readonly [K in Key]?: string } {
  const there = keys.flatMap((key) => (all[key] === undefined ? [] : [[key, resolve(all[key])]]));
  return Object.fromEntries(there);
}
