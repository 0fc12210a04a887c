import { isUtf8 } from 'node:buffer';
import { messageOf, PortError, refusal } from '../../../core/errors.ts';
import type { ObjectId, ObjectState } from '../../../core/restate/objectState.ts';
import { describeUnusable, usableAdmins } from '../client/adminApi.ts';
import type { RestateCluster } from '../cluster.ts';
import { parseJson } from '../format/flexbuffers.ts';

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

  constructor(cluster: Pick<RestateCluster, 'requestAdmin'>, addresses: readonly string[]) {
    this.#cluster = cluster;
    this.#addresses = addresses;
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
    const { status, text } = await this.#post('/query', { query: sql }, QUERY_MS);
    if (status !== 200) {
      const reason = readMessage(text);
      throw refusal('E_USAGE', {
        message: `Restate rejected the query: ${reason}.`,
        hint: '`SHOW TABLES` lists the tables, and `DESCRIBE state` lists the columns of one.',
        context: { reason },
      });
    }
    try {
      const reply: unknown = /[:,[]-?\d{16,}[,\]}]/.test(text) ? parseJson(text) : JSON.parse(text);
      return (reply as { rows: Row[] }).rows;
    } catch {
      // The parser's own message would quote the reply.
      throw adminUnavailable('the result of a query is incomplete');
    }
  }

  /**
   * Asks Restate to replace an object's state if it still has this version. `accepted` means only that the
   * request is in the partition's log. Sending it again is harmless.
   */
  async writeState(
    service: string,
    { key, scope }: ObjectId,
    { version, state }: { readonly version: string; readonly state: ObjectState },
  ): Promise<'accepted' | { readonly rejectedWith: number }> {
    // URLs resolve these two as paths, even if they are percent-encoded. No service can have such a name.
    if (service === '.' || service === '..') return { rejectedWith: 404 };
    const values = Object.fromEntries([...state].map(([name, value]) => [name, encodeBytes(value)]));
    const request = { object_key: key, scope, version, new_state: values };
    const { status } = await this.#post(`/services/${encodeURIComponent(service)}/state`, request, WRITE_MS);
    if (status >= 500) throw adminUnavailable(`a write was answered with status ${status}`);
    return status < 300 ? 'accepted' : { rejectedWith: status };
  }

  /** Tries the next admin API if one is unreachable or overloaded. */
  async #post(path: string, request: object, timeoutMs: number): ReturnType<RestateCluster['requestAdmin']> {
    const headers = { 'content-type': 'application/json', accept: 'application/json' };
    const call = { method: 'POST', path, headers, body: JSON.stringify(request), timeoutMs } as const;
    let failure = '';
    for (const address of this.#addresses) {
      try {
        const reply = await this.#cluster.requestAdmin(address, call);
        if (reply.status !== 429 && reply.status <= 500) return reply;
        failure = `${address} answered with status ${reply.status}`;
      } catch (error) {
        failure = `${address}: ${messageOf(error)}`;
      }
    }
    throw adminUnavailable(failure);
  }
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
    return String(JSON.parse(reply).message).replace(/\.?\s*$/, '');
  } catch {
    return 'it gave no reason';
  }
}

export function adminUnavailable(message: string): PortError {
  return new PortError('unavailable', { subject: 'restate admin API', message });
}
