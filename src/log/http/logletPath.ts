import { omitUndefined } from '../../core/compare.ts';
import type { LogletId } from '../../core/ids.ts';

/** Parameters that are `undefined` are left out. */
export function logletPath(logletId: LogletId, call: string, query: object): string {
  const parameters = new URLSearchParams(omitUndefined(query) as Record<string, string>);
  return `/v1/loglets/${logletId}/${call}${parameters.size > 0 ? `?${parameters}` : ''}`;
}
