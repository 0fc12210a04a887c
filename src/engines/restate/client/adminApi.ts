import { setTimeout as sleep } from 'node:timers/promises';
import { hostName, normalAddress, socketPath } from '../../../config/restateAddresses.ts';
import { ignorePortError, messageOf, PortError } from '../../../core/errors.ts';
import type { AdminStatus, RestateCluster } from '../cluster.ts';
import { type Fields, listOf, parseExactJson, recordIn } from '../format/flexbuffers.ts';
import type { RestateClient } from './client.ts';
import type { Dialer } from './dialer.ts';
import { readIdent } from './nodes.ts';
import { askTables } from './sql.ts';

/** The default port of the admin API. */
const ADMIN_PORT = 9070;
/** A query may scan every partition's invocations. */
const QUERY_MS = 120_000;
/** How long to wait for the other admin APIs once one has answered. */
const LATER_MS = 250;

/**
 * Returns the advertised addresses of the admin API from the `config` table. If that has none, as in Restate
 * 1.6 or with default settings, each node is asked for its own address. A node that reports none is assumed
 * to use the default port.
 */
export async function adminAddresses(client: RestateClient, addresses: readonly string[]): Promise<string[]> {
  const rows = await askTables(
    client,
    addresses,
    "SELECT * FROM config WHERE key = 'admin.advertised-address'",
  );
  const reported = (rows ?? []).flatMap(({ value }) =>
    typeof value === 'string' && (hostName(value) ?? socketPath(value)) !== undefined ? [value] : [],
  );
  const found =
    reported.length > 0
      ? reported
      : (await Promise.all(addresses.map((address) => askAdminAddress(client, address)))).flat();
  return [...new Set(found.map(normalAddress))];
}

async function askAdminAddress(client: RestateClient, address: string): Promise<string[]> {
  const ident = await ignorePortError(() => readIdent(client, address));
  if (ident === undefined || !ident.roles.includes('admin')) return [];
  if (ident.advertised?.admin !== undefined) return [ident.advertised.admin];
  if (hostName(address) === undefined) return [];
  const url = new URL(address);
  url.port = String(ADMIN_PORT);
  return [url.origin];
}

/** Checks that Restate itself answers, because a proxy without a working backend also sends responses. */
export async function checkAdmin(dialer: Dialer, address: string, timeoutMs: number): Promise<AdminStatus> {
  try {
    const { status, text } = await dialer.request(address, { method: 'GET', path: '/version', timeoutMs });
    if (status === 200 && text.includes('admin_api_version')) return { address };
    return { address, problem: `the response (HTTP ${status}) is not from Restate's admin API` };
  } catch (error) {
    return { address, problem: messageOf(error) };
  }
}

/**
 * Checks the addresses concurrently and keeps their order. Once one has answered, it leaves out those that
 * are slow, so that a frozen node delays no call.
 */
export async function checkAdmins(
  dialer: Dialer,
  addresses: readonly string[],
  timeoutMs: number,
): Promise<AdminStatus[]> {
  const checks = addresses.map((address) => checkAdmin(dialer, address, timeoutMs));
  const usable = checks.map(async (check) =>
    (await check).problem === undefined ? check : Promise.reject(),
  );
  const late = Promise.any(usable).then(
    () => sleep(LATER_MS, undefined, { ref: false }),
    () => undefined,
  );
  const statuses = await Promise.all(checks.map((check) => Promise.race([check, late])));
  return statuses.flatMap((status) => status ?? []);
}

export function usableAdmins(admins: readonly AdminStatus[]): string[] {
  return admins.flatMap(({ address, problem }) => (problem === undefined ? address : []));
}

/** Explains why none of these admin APIs can be used. */
export function describeUnusable(admins: readonly AdminStatus[]): string {
  if (admins.length === 0) return 'no node with the admin role is reachable';
  const problems = admins.map(({ address, problem }) => `${address}: ${problem}`);
  return `the admin API is unreachable from this machine (${problems.join('; ')})`;
}

/**
 * Queries the application's tables, such as `sys_invocation_status`, which only the admin API serves. Throws
 * `PortError`.
 */
export function queryAdmin(
  dialer: Dialer,
  admins: readonly AdminStatus[],
  query: string,
): Promise<readonly Fields[]> {
  const request = { method: 'POST', path: '/query', body: JSON.stringify({ query }) } as const;
  return askAdmins(dialer, admins, request, ({ rows }) =>
    Array.isArray(rows) ? listOf(rows).map(recordIn) : undefined,
  );
}

/** Throws `PortError`. */
export function readSubscription(
  dialer: Dialer,
  admins: readonly AdminStatus[],
  id: string,
): ReturnType<RestateCluster['describeSubscription']> {
  return askAdmins(
    dialer,
    admins,
    { method: 'GET', path: `/subscriptions/${id}` },
    ({ source, sink }, admin) =>
      typeof source === 'string' && typeof sink === 'string' ? { admin, source, sink } : undefined,
  );
}

/** Asks one admin API after another, until `decode` accepts a reply. */
async function askAdmins<T>(
  dialer: Dialer,
  admins: readonly AdminStatus[],
  request: { readonly method: 'GET' | 'POST'; readonly path: string; readonly body?: string },
  decode: (reply: Fields, admin: string) => T | undefined,
): Promise<T> {
  let message = describeUnusable(admins);
  for (const admin of usableAdmins(admins)) {
    try {
      const { status, text } = await dialer.request(admin, {
        ...request,
        headers: { 'content-type': 'application/json', accept: 'application/json' },
        timeoutMs: QUERY_MS,
      });
      const decoded = status === 200 ? decode(recordIn(parseExactJson(text)), admin) : undefined;
      if (decoded !== undefined) return decoded;
      message = `${admin} answered ${status}: ${text.slice(0, 200)}`;
    } catch (error) {
      message = `${admin}: ${messageOf(error)}`;
    }
  }
  throw new PortError('unavailable', { subject: 'restate admin API', message });
}
