import type { AnyConfig } from '../../config/config.ts';
import { isPortError } from '../../core/errors.ts';
import { repositoryScheme } from '../../repository/backends/schemes.ts';
import { findExemption, findProxy, hasProxyVariable } from '../../system/proxy.ts';
import { type DoctorCheck, passed, warned } from './result.ts';

const CHECK = 'Proxy';

/** If a proxy variable is set, says how the repository is reached. The proxy's password is never shown. */
export function checkProxy({ repository }: AnyConfig): DoctorCheck[] {
  if (!hasProxyVariable() || repository === undefined || repositoryScheme(repository.url) === 'file')
    return [];
  const { endpoint } = repository;
  try {
    const route =
      endpoint === undefined
        ? 'the repository is reached through HTTPS_PROXY, unless that is unset or NO_PROXY lists its host.'
        : describeRoute(endpoint);
    return [passed(CHECK, `${route} The cluster is contacted directly.`)];
  } catch (error) {
    if (!isPortError(error)) throw error;
    return [warned(CHECK, error.message)];
  }
}

function describeRoute(endpoint: string): string {
  const proxy = findProxy(endpoint);
  if (proxy !== undefined) return `${endpoint} is reached through the proxy ${proxy.host}.`;
  const exemption = findExemption(endpoint);
  if (exemption === undefined) return `the variable for the scheme of ${endpoint} is not set.`;
  const reason = exemption === 'loopback' ? 'that is a loopback address' : 'NO_PROXY lists its host';
  return `the proxy is not used for ${endpoint}, because ${reason}.`;
}
