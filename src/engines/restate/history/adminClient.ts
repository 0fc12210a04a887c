import { isUtf8 } from 'node:buffer';
import { parseJson } from '../../../core/codec/json.ts';
import { messageOf, PortError, refusal } from '../../../core/errors.ts';
import { OverLimit } from '../../../core/limits.ts';
import {
  hashState,
  NO_STATE,
  type ObjectId,
  type ObjectState,
} from '../../../core/restate/objects/objectState.ts';
import { describeUnusable, usableAdmins } from '../client/adminApi.ts';
import type { RestateCluster } from '../cluster.ts';
import { parseExactJson } from '../format/flexbuffers.ts';

/** Restate leaves a column out of a row if its value is NULL. */
export type Row = Readonly<Record<string, unknown>>;

/** Quotes text as a SQL string. A backslash has no special meaning in Restate's dialect. */
export function quoteSql(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}

/** A query may scan the state of every partition. */
const QUERY_MS = 600_000;
const WRITE_MS = 30_000;

/** Reads and writes the application's data through the admin API. Its errors never quote a stored value. */
export class AdminClient {
  readonly #cluster: Pick<RestateCluster, 'requestAdmin'>;
  readonly #addresses: readonly string[];
  /** The index of the address that receives the writes. */
  #writer = 0;

  constructor(cluster: Pick<RestateCluster, 'requestAdmin'>, addresses: readonly string[]) {
    this.#cluster = cluster;
    this.#addresses = addresses;
  }

  get addressCount(): number {
    return this.#addresses.length;
  }

  /** Throws `PortError` if no admin API of the cluster is reachable. */
  static async open(cluster: RestateCluster): Promise<AdminClient> {
    const admins = await cluster.admins();
    const addresses = usableAdmins(admins);
    if (addresses.length === 0) throw adminUnavailable(describeUnusable(admins));
    return new AdminClient(cluster, addresses);
  }

  /**
   * Throws `E_USAGE` if the query is invalid. If a result has integers that a number cannot hold, all are
   * `bigint`.
   */
  async query(sql: string): Promise<readonly Row[]> {
    const { status, text } = await this.#post(
      this.#addresses,
      '/query',
      JSON.stringify({ query: sql }),
      QUERY_MS,
    );
    if ([401, 403, 404].includes(status))
      throw adminUnavailable(`a query was answered with status ${status}`);
    if (status !== 200) {
      const reason = readMessage(text);
      throw refusal('E_USAGE', {
        message: `Restate rejected the query: ${reason}.`,
        hint: '`SHOW TABLES` lists the tables, and `DESCRIBE state` lists the columns of one.',
        context: { reason },
      });
    }
    const rows = parseRows(text);
    if (rows === undefined)
      throw adminUnavailable('the result of a query is incomplete, or has no list of rows');
    return rows;
  }

  /**
   * Asks Restate to replace an object's state if it still has this version. `accepted` means only that the
   * request is in the partition's log. A request that fails may be there too, so it is never repeated here.
   */
  async writeState(
    service: string,
    id: ObjectId,
    write: StateWrite,
  ): Promise<'accepted' | { readonly rejectedWith: number }> {
    // URLs resolve these two as paths, even if they are percent-encoded. No service can have such a name.
    if (service === '.' || service === '..') return { rejectedWith: 404 };
    const path = `/services/${encodeURIComponent(service)}/state`;
    const body = encodeWrite(id, write);
    const writer = this.#writer;
    try {
      const { status } = await this.#post(this.#addresses.slice(writer, writer + 1), path, body, WRITE_MS);
      if (status >= 500) throw adminUnavailable(`a write was answered with status ${status}`);
      return status < 300 ? 'accepted' : { rejectedWith: status };
    } catch (error) {
      this.#writer = (writer + 1) % this.#addresses.length;
      throw error;
    }
  }

  /** Tries the next admin API if one is unreachable or overloaded. */
  async #post(
    addresses: readonly string[],
    path: string,
    body: string,
    timeoutMs: number,
  ): ReturnType<RestateCluster['requestAdmin']> {
    const headers = { 'content-type': 'application/json', accept: 'application/json' };
    const call = { method: 'POST', path, headers, body, timeoutMs } as const;
    let failure = '';
    for (const address of addresses) {
      try {
        const reply = await this.#cluster.requestAdmin(address, call);
        if (reply.status !== 429 && reply.status <= 500) return reply;
        failure = `${address} answered with status ${reply.status} (${readMessage(reply.text)})`;
      } catch (error) {
        failure = `${address}: ${messageOf(error)}`;
      }
    }
    throw adminUnavailable(failure);
  }
}

/** Does not pass on the parser's error, because that would quote the reply. */
function parseRows(text: string): Row[] | undefined {
  try {
    const reply: unknown = /[:,[]-?\d{16,}[,\]}]/.test(text) ? parseExactJson(text) : parseJson(text);
    const { rows } = reply as { rows: unknown };
    return Array.isArray(rows) ? rows : undefined;
  } catch (error) {
    if (error instanceof OverLimit)
      throw adminUnavailable(`the result of a query was refused. ${error.message}`);
    return undefined;
  }
}

interface StateWrite {
  readonly version: string;
  readonly state: ObjectState;
}

function encodeWrite({ key, scope }: ObjectId, { version, state }: StateWrite): string {
  const values = Object.fromEntries([...state].map(([name, value]) => [name, encodeBytes(value)]));
  return JSON.stringify({ object_key: key, scope, version, new_state: values });
}

const MOST_REQUEST_BYTES = 2 * 1024 * 1024;

/** Whether the request that writes this state is within the size limit of the admin API. */
export function isWritable(id: ObjectId, state: ObjectState): boolean {
  // All versions have the same length.
  return Buffer.byteLength(encodeWrite(id, { version: hashState(NO_STATE), state })) <= MOST_REQUEST_BYTES;
}

/**
 * Restate limits the size of a request. It takes bytes as a list of numbers or, in a third of the space, as a
 * string.
 */
function encodeBytes(value: Uint8Array): string | number[] {
  return isUtf8(value) ? Buffer.from(value).toString() : [...value];
}

function readMessage(reply: string): string {
  try {
    return String((parseJson(reply) as { message?: unknown }).message).replace(/\.?\s*$/, '');
  } catch {
    return 'it gave no reason';
  }
}

export function adminUnavailable(message: string): PortError {
  return new PortError('unavailable', { subject: 'restate admin API', message });
}
