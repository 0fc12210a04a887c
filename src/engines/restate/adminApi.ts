import { request } from 'undici';
import { messageOf, PortError } from '../../core/errors.ts';
import type { Value } from '../../core/restate/values.ts';
import { type Fields, listOf, parseJson, recordIn } from './format/flexbuffers.ts';

/** A query may scan every partition's invocations. */
const QUERY_MS = 120_000;

/** Queries the application's tables, such as `sys_invocation_status`, which only the admin API serves. Throws `PortError`. */
export async function queryAdmin(admins: readonly string[], query: string): Promise<readonly Fields[]> {
  let message = 'no node with the admin role is known';
  for (const admin of admins) {
    try {
      const { statusCode, body } = await request(new URL('/query', admin), {
        method: 'POST',
        headers: { 'content-type': 'application/json', accept: 'application/json' },
        body: JSON.stringify({ query }),
        signal: AbortSignal.timeout(QUERY_MS),
      });
      const text = await body.text();
      const rows: Value | undefined = statusCode === 200 ? recordIn(parseJson(text)).rows : undefined;
      if (rows !== undefined) return listOf(rows).map(recordIn);
      message = `${admin} answered ${statusCode}: ${text.slice(0, 200)}`;
    } catch (error) {
      message = `${admin}: ${messageOf(error)}`;
    }
  }
  throw new PortError('unavailable', { subject: 'restate admin API', message });
}
