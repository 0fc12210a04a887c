import { chunked } from '../../../core/compare.ts';
import { DrError, refusal } from '../../../core/errors.ts';
import type { Call } from '../../../core/restate/objects/objectCalls.ts';
import {
  labelObject,
  type ObjectId,
  type ServiceState,
  toObjectId,
} from '../../../core/restate/objects/objectState.ts';
import { type AdminClient, adminUnavailable, quoteSql, type Row } from './adminClient.ts';

/** Some of a service's objects: those that are listed, otherwise those of one scope, otherwise all. */
export interface ObjectSelection {
  readonly service: string;
  readonly objects?: readonly ObjectId[] | undefined;
  readonly scope?: string | undefined;
}

/** Keeps each query far below the size limit of a request. */
const MOST_KEYS_IN_QUERY = 500;

export function matchSelection({ objects, scope }: ObjectSelection): (id: ObjectId) => boolean {
  const labels = objects && new Set(objects.map(labelObject));
  return (id) => labels?.has(labelObject(id)) ?? (scope === undefined || id.scope === scope);
}

/**
 * Reads the state of the selected objects. Each object is read at one instant, but different partitions are
 * not.
 */
export async function readServiceState(
  admin: AdminClient,
  { service, objects, scope }: ObjectSelection,
): Promise<ServiceState> {
  if (objects?.length === 0) return new Map();
  const conditions = [`service_name = ${quoteSql(service)}`];
  if (scope !== undefined) conditions.push(`scope = ${quoteSql(scope)}`);
  if (objects?.every((one) => one.scope === undefined)) conditions.push('scope IS NULL');
  const sql = `SELECT scope, service_key, key, value FROM state WHERE ${conditions.join(' AND ')}`;
  const rows =
    objects === undefined
      ? await queryTables(admin, sql)
      : await queryEach(
          admin,
          `${sql} AND service_key`,
          objects.map(({ key }) => key),
        );
  const wanted = objects && new Set(objects.map(labelObject));
  const found = new Map<string, { id: ObjectId; state: Map<string, Uint8Array> }>();
  for (const row of rows) {
    const id = toObjectId(String(row.service_key), row.scope);
    const label = labelObject(id);
    if (wanted?.has(label) === false) continue;
    if (typeof row.key !== 'string' || typeof row.value !== 'string')
      throw refusal('E_BAD_DATA', {
        message:
          `Object ${label} has a value whose name is not UTF-8, ` +
          "so Restate's admin API can neither read nor write it.",
        hint: 'Select the other objects with --key or --keys-from.',
      });
    const object = found.get(label) ?? { id, state: new Map() };
    object.state.set(row.key, Buffer.from(row.value, 'hex'));
    found.set(label, object);
  }
  return found;
}

/** Lists the objects that have state, without reading their values. */
export async function listObjectIds(admin: AdminClient, service: string): Promise<ObjectId[]> {
  const sql = `SELECT DISTINCT scope, service_key FROM state WHERE service_name = ${quoteSql(service)}`;
  return (await queryTables(admin, sql)).map((row) => toObjectId(String(row.service_key), row.scope));
}

/** Lists the unfinished invocations of a service, including those that are queued or scheduled. */
export async function listOpenCalls(admin: AdminClient, service: string): Promise<Call[]> {
  return (await queryTables(admin, `${selectCalls(service)} AND status != 'completed'`)).map(toCall);
}

/** Looks up invocations of a service, whether or not they have finished. */
export async function findCalls(
  admin: AdminClient,
  service: string,
  ids: readonly string[],
): Promise<Call[]> {
  return (await queryEach(admin, `${selectCalls(service)} AND id`, ids)).map(toCall);
}

function selectCalls(service: string): string {
  return (
    'SELECT id, status, scope, target_service_key, target_service_ty, target_handler_name, ' +
    `pinned_deployment_id FROM sys_invocation_status WHERE target_service_name = ${quoteSql(service)}`
  );
}

function toCall(row: Row): Call {
  const { status, pinned_deployment_id: deployment } = row;
  return {
    invocation: String(row.id),
    object: toObjectId(String(row.target_service_key), row.scope),
    handler: String(row.target_handler_name),
    queuedAt: status === 'scheduled' ? undefined : 0n,
    isWorkflow: row.target_service_ty === 'workflow',
    isPaused: status === 'paused',
    isFinished: status === 'completed',
    ...(typeof deployment === 'string' && { deployment, wasRunning: true }),
  };
}

/** Completes a query that ends with a column, so that it selects the rows with these values. */
async function queryEach(admin: AdminClient, sql: string, values: readonly string[]): Promise<Row[]> {
  const results: (readonly Row[])[] = [];
  for (const batch of chunked([...new Set(values)], MOST_KEYS_IN_QUERY))
    results.push(await queryTables(admin, `${sql} IN (${batch.map(quoteSql).join(', ')})`));
  return results.flat();
}

/**
 * Lists the objects with an edit that is queued but not applied. With its experimental `vqueues`, Restate 1.7
 * gives each edit a random id on each replica, so a node that replays the log never applies it.
 */
export async function listQueuedEdits(admin: AdminClient): Promise<{ service: string; object: ObjectId }[]> {
  const rows = await queryTables(
    admin,
    'SELECT DISTINCT m.service_name, m.scope, m.lock_name FROM sys_vqueues q JOIN sys_vqueue_meta ' +
      "m ON q.id = m.id WHERE q.stage = 'inbox' AND q.entry_kind = 'state-mutation'",
  );
  return rows.map(({ service_name: name, scope, lock_name: lock }) => ({
    service: String(name),
    object: toObjectId(String(lock).slice(`${name}/`.length), scope),
  }));
}

/** Lists the registered services that can have state. */
export async function listKeyedServices(admin: AdminClient): Promise<string[]> {
  const rows = await queryTables(admin, "SELECT name FROM sys_service WHERE ty != 'service' ORDER BY name");
  return rows.map(({ name }) => String(name));
}

/** Lists the services that have state, whether or not they are registered. */
export async function listServicesWithState(admin: AdminClient): Promise<string[]> {
  const rows = await queryTables(admin, 'SELECT DISTINCT service_name FROM state ORDER BY service_name');
  return rows.map(({ service_name: name }) => String(name));
}

/** These queries are valid, so Restate rejects one only if it cannot read a partition. */
async function queryTables(admin: AdminClient, sql: string): Promise<readonly Row[]> {
  try {
    return await admin.query(sql);
  } catch (error) {
    if (!(error instanceof DrError && error.code === 'E_USAGE')) throw error;
    throw adminUnavailable(String(error.context.reason));
  }
}
