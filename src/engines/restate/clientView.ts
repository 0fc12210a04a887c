import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { request } from 'undici';
import { ignorePortError } from '../../core/errors.ts';
import type { PartitionAnswer } from '../../core/restate/evidence.ts';
import { formatInvocationId } from '../../core/restate/invocationId.ts';
import { errorCode } from '../../system/files.ts';
import type { RestateClient } from './client.ts';
import { askTables } from './sql.ts';

/** The default port of the admin API. */
const ADMIN_PORT = 9070;
/** A node under load, or a partition that is changing its leader, is retried before it counts as unresponsive. */
const TRIES = 3;
const PAUSE_MS = 1_000;

/** The information needed to call a partition. It is shared by all partitions. */
interface ClientView {
  /** The rows of the `partitions` table; `undefined` if no node returns it. */
  readonly partitions: Awaited<ReturnType<typeof askTables>>;
  readonly admins: readonly string[];
}

export async function viewOfClients(
  client: RestateClient,
  addresses: readonly string[],
): Promise<ClientView> {
  const [partitions, admins] = await Promise.all([
    askTables(client, addresses, 'SELECT * FROM partitions'),
    adminAddresses(client, addresses),
  ]);
  return { partitions, admins };
}

/**
 * Tests whether a partition serves its clients, by asking it to kill an invocation that never existed. The leader
 * writes a record for the request and applies it before it replies "not found". The tables are not enough: a leader
 * whose own records are ignored is still listed as active, and still applies its log.
 */
export async function askAsClient(
  { partitions, admins }: ClientView,
  { partitionId, timeoutMs }: { partitionId: number; timeoutMs: number },
): Promise<PartitionAnswer> {
  if (partitions === undefined) return { state: 'unknown', detail: 'no node reports the partitions' };
  const row = partitions.find((one) => Number(one.partition_id) === partitionId);
  if (row === undefined) return { state: 'no', detail: 'no node knows the partition' };
  if (typeof row.start_key !== 'bigint')
    return {
      state: 'unknown',
      detail: 'this version of Restate does not report the key range of the partition',
    };
  const path = `/invocations/${formatInvocationId(row.start_key, randomUnique())}/kill`;
  let last: PartitionAnswer = { state: 'unknown', detail: 'no node with the admin role answers' };
  for (let tries = 1; tries <= TRIES; tries += 1) {
    for (const admin of admins) {
      const answer = await askAt(new URL(path, admin), timeoutMs);
      if (answer?.state === 'yes') return answer;
      if (answer === undefined) continue;
      last = answer;
      break;
    }
    if (last.state !== 'no' || tries === TRIES) break;
    await sleep(PAUSE_MS);
  }
  return last;
}

const UNREACHABLE =
  /^(ECONNREFUSED|ECONNRESET|UND_ERR_SOCKET|UND_ERR_CONNECT_TIMEOUT|EHOSTUNREACH|ENOTFOUND)$/;

/** Returns `undefined` if this node is unreachable, so that the caller can try another one. */
async function askAt(url: URL, timeoutMs: number): Promise<PartitionAnswer | undefined> {
  try {
    const timeouts = {
      headersTimeout: timeoutMs,
      bodyTimeout: timeoutMs,
      signal: AbortSignal.timeout(timeoutMs),
    };
    const { statusCode, body } = await request(url, { method: 'PATCH', ...timeouts });
    const text = await body.text();
    if (statusCode < 300 || (statusCode === 404 && text.includes('inv_'))) return { state: 'yes' };
    if (statusCode >= 500) return { state: 'no', wasCalled: true, detail: messageIn(text) };
    return { state: 'unknown', detail: `the admin API returned status ${statusCode} for a client call` };
  } catch (error) {
    if (UNREACHABLE.test(errorCode(error) ?? '')) return undefined;
    return { state: 'no', wasCalled: true, detail: `calls time out after ${timeoutMs} ms` };
  }
}

function messageIn(text: string): string {
  return /"message":"([^"]*)"/.exec(text)?.[1] ?? text.slice(0, 200);
}

/**
 * Returns the admin API addresses from the `config` table. If there is no such table, as in Restate 1.6, each node is
 * asked for its own address. A node that reports none is assumed to use the default port.
 */
export async function adminAddresses(client: RestateClient, addresses: readonly string[]): Promise<string[]> {
  const rows = await askTables(
    client,
    addresses,
    "SELECT * FROM config WHERE key = 'admin.advertised-address'",
  );
  const reported = (rows ?? []).flatMap(({ value }) =>
    typeof value === 'string' && URL.canParse(value) ? [value] : [],
  );
  if (reported.length > 0) return reported;
  return await Promise.all(addresses.map((address) => findAdminUrl(client, address)));
}

interface Served {
  readonly advertised_addresses?: readonly { readonly name: string; readonly address: string }[];
}

async function findAdminUrl(client: RestateClient, address: string): Promise<string> {
  const url = new URL(address);
  url.port = String(ADMIN_PORT);
  const call = { method: 'node_ctl_svc.NodeCtlSvc/GetIdent' };
  const served = await ignorePortError(() => client.ask<Served>(address, call));
  const admin = served?.advertised_addresses?.find(({ name }) => name === 'admin-api-server')?.address;
  return admin !== undefined && URL.canParse(admin) ? admin : url.origin;
}

function randomUnique(): bigint {
  return BigInt(`0x${randomBytes(16).toString('hex')}`);
}
