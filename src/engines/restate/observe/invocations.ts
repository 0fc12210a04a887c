import { chunked } from '../../../core/compare.ts';
import type { ForgottenCall } from '../../../core/restate/application/application.ts';
import { isInvocationId } from '../../../core/restate/application/invocationId.ts';
import type { RestateCluster } from '../cluster.ts';
import { PROBE_SERVICE } from '../format/commands.ts';
import { type Fields, parseExactJson, recordIn } from '../format/flexbuffers.ts';

/**
 * Queries about the invocations of an application. Each throws `PortError` if the admin API cannot answer.
 */
type Tables = Pick<RestateCluster, 'queryApplication'>;

/** An invocation that waits for the result of another one. */
export interface PendingCall {
  readonly callerId: string;
  /** The caller's `service/key/handler`. */
  readonly callerTarget: string;
  readonly calleeId: string;
  readonly completionId: number;
}

const OPEN = "FROM sys_invocation_status WHERE status <> 'completed'";
const WAITING_ENTRIES = ['Call', 'AttachInvocation'].flatMap((name) => [
  `'Command: ${name}'`,
  `'Notification: ${name}'`,
]);

export async function listPendingCalls(tables: Tables): Promise<PendingCall[]> {
  const open = await tables.queryApplication(`SELECT id, target ${OPEN}`);
  if (open.length === 0) return [];
  const targets = new Map(open.map(({ id, target }) => [String(id), String(target)]));
  const rows = await tables.queryApplication(
    `SELECT id, entry_lite_json FROM sys_journal WHERE entry_type IN (${WAITING_ENTRIES.join(', ')}) ` +
      `AND id IN (SELECT id ${OPEN})`,
  );
  const calls = new Map<string, PendingCall>();
  const answered = new Set<string>();
  for (const { id, entry_lite_json: json } of rows) {
    const callerId = String(id);
    const callerTarget = targets.get(callerId);
    if (typeof json !== 'string' || callerTarget === undefined) continue;
    const entry = recordIn(parseExactJson(json));
    const { Notification: notification } = entry;
    if (notification !== undefined)
      answered.add(`${callerId} ${recordIn(recordIn(notification).id).CompletionId}`);
    const { invocation_id: called, target, result_completion_id: completion } = readCommand(entry);
    const calleeId = called ?? recordIn(target).InvocationId;
    if (isInvocationId(calleeId))
      calls.set(`${callerId} ${completion}`, {
        callerId,
        callerTarget,
        calleeId,
        completionId: Number(completion),
      });
  }
  return [...calls].flatMap(([key, call]) => (answered.has(key) ? [] : [call]));
}

const STARTING_ENTRIES = ['Input', 'Call', 'OneWayCall'].map((name) => `'Command: ${name}'`);

/**
 * Lists the open invocations that are missing from the journal of their open caller. The journals are read last, so
 * live traffic is never listed. The tables do not distinguish a call from a send, except that only a send is scheduled.
 */
export async function listForgottenCalls(tables: Tables): Promise<ForgottenCall[]> {
  const callees = await tables.queryApplication(
    `SELECT id, invoked_by_id, invoked_by_target ${OPEN} AND status <> 'scheduled' AND invoked_by_id IS NOT NULL`,
  );
  if (callees.length === 0) return [];
  const entries = await tables.queryApplication(
    `SELECT id, entry_lite_json FROM sys_journal WHERE entry_type IN (${STARTING_ENTRIES.join(', ')}) ` +
      `AND id IN (SELECT id ${OPEN})`,
  );
  const callers = new Set(entries.map(({ id }) => id));
  const remembered = new Set<unknown>(
    entries.map(
      ({ entry_lite_json: json }) => readCommand(recordIn(parseExactJson(String(json)))).invocation_id,
    ),
  );
  return callees
    .filter((row) => callers.has(row.invoked_by_id) && !remembered.has(row.id))
    .map((row) => ({
      callerId: String(row.invoked_by_id),
      callerTarget: String(row.invoked_by_target),
      calleeId: String(row.id),
    }));
}

/** Returns the fields of a journal entry's command, or none if the entry is a notification. */
function readCommand({ Command: command }: Fields): Fields {
  return recordIn(Object.values(recordIn(command))[0]);
}

const IDS_PER_QUERY = 500;

/** The status of each of these invocations that exists. */
export async function readStatuses(tables: Tables, ids: readonly string[]): Promise<Map<string, string>> {
  const statuses = new Map<string, string>();
  for (const some of chunked(ids, IDS_PER_QUERY)) {
    const list = some.map((id) => `'${id}'`);
    const query = `SELECT id, status FROM sys_invocation_status WHERE id IN (${list.join(', ')})`;
    for (const { id, status } of await tables.queryApplication(query))
      statuses.set(String(id), String(status));
  }
  return statuses;
}

export interface PinnedInvocation {
  readonly id: string;
  readonly target: string;
  readonly deployment: string;
}

/**
 * Open invocations that are pinned to a deployment which is not registered. Registering it again gives it
 * another id.
 */
export async function listPinnedToLostDeployments(tables: Tables): Promise<PinnedInvocation[]> {
  const open = await tables.queryApplication(
    `SELECT id, target, pinned_deployment_id ${OPEN} AND pinned_deployment_id IS NOT NULL`,
  );
  const registered = new Set(
    (await tables.queryApplication('SELECT id FROM sys_deployment')).map(({ id }) => id),
  );
  return open
    .filter((row) => !registered.has(row.pinned_deployment_id))
    .map((row) => ({
      id: String(row.id),
      target: String(row.target),
      deployment: String(row.pinned_deployment_id),
    }));
}

export async function listProbes(tables: Tables): Promise<string[]> {
  const rows = await tables.queryApplication(
    `SELECT id ${OPEN} AND target_service_name = '${PROBE_SERVICE}'`,
  );
  return rows.map(({ id }) => String(id));
}

/**
 * Whether the stored invocations were accepted with controlled idempotent sharding; `undefined` if none of
 * them shows it. Without that feature, the partition key of a call to a service is the hash of its
 * idempotency key.
 */
export async function detectIdempotentSharding(tables: Tables): Promise<boolean | undefined> {
  const rows = await tables.queryApplication(
    "SELECT * FROM sys_invocation_status WHERE target_service_ty = 'service' AND " +
      'idempotency_key IS NOT NULL ORDER BY created_at LIMIT 20',
  );
  // The partition key of a scoped invocation depends only on its scope.
  const oldest = rows.find(({ scope }) => scope === undefined || scope === null);
  return oldest && oldest.partition_key !== (await hashIdempotencyKey(oldest));
}

async function hashIdempotencyKey({ idempotency_key: key }: Fields): Promise<bigint> {
  const { xxhash3 } = await import('hash-wasm');
  // Rust ends a string with the byte 0xff when it hashes it.
  return BigInt(`0x${await xxhash3(Buffer.concat([Buffer.from(String(key)), Uint8Array.of(0xff)]))}`);
}
