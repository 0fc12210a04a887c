import { tableFromIPC } from '@uwdata/flechette';
import { omitUndefined } from '../../../core/compare.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type {
  NodeSettings,
  PartitionStatus,
  ReplicaStatus,
  SequencerStatus,
  StoreKind,
} from '../../../core/restate/evidence.ts';
import { makeLogletId } from '../../../core/restate/logs/loglets.ts';
import type { Replication } from '../../../core/restate/values.ts';
import { parseIncarnation, parseReplication } from '../format/flexbuffers.ts';
import type { RestateClient } from './client.ts';
import { answering } from './nodes.ts';

type Row = Readonly<Record<string, unknown>>;

/** Queries the cluster's system tables. Returns `undefined` if no node can answer. */
export type Query = (text: string) => Promise<readonly Row[] | undefined>;

/**
 * Queries the cluster's system tables through the first node that can answer. Returns `undefined` if none
 * can, which means that none has joined. Prefer `SELECT *`: the columns differ between versions, and naming a
 * missing one fails the whole query.
 */
export async function askTables(
  client: RestateClient,
  addresses: readonly string[],
  text: string,
): Promise<readonly Row[] | undefined> {
  return await ignorePortError(async () => {
    for await (const address of answering(client, addresses)) {
      const rows = await queryAt(client, address, text);
      if (rows !== undefined) return rows;
    }
    return undefined;
  });
}

/** Returns `undefined` if this node cannot answer. */
async function queryAt(
  client: RestateClient,
  address: string,
  text: string,
): Promise<readonly Row[] | undefined> {
  const call = { method: 'cluster_ctrl.ClusterCtrlSvc/Query', request: { query: text } };
  const replies = await ignorePortError(() => client.askAll<{ encoded: Uint8Array }>(address, call));
  if (replies === undefined) return undefined;
  // The replies are the parts of one Arrow stream: the schema, the batches and the end marker.
  const stream = Buffer.concat(replies.map(({ encoded }) => encoded));
  return tableFromIPC(stream, { useBigInt: true }).toArray() as Row[];
}

export async function readNodeTime(client: RestateClient, address: string): Promise<number | undefined> {
  const [row] = (await queryAt(client, address, 'SELECT CAST(now() AS BIGINT) AS nanos')) ?? [];
  return typeof row?.nanos === 'bigint' ? Number(row.nanos / 1_000_000n) : undefined;
}

/** The nodes that the failure detector of the node at `address` does not consider dead. */
export async function listAliveNodes(client: RestateClient, address: string): Promise<number[] | undefined> {
  const rows = await queryAt(client, address, 'SELECT * FROM nodes');
  return rows?.flatMap(({ state, plain_node_id: id }) =>
    ['alive', 'failing-over'].includes(toText(state).toLowerCase()) ? nodeNumber(toText(id)) : [],
  );
}

export async function readPartitions(query: Query): Promise<readonly PartitionStatus[] | undefined> {
  const rows = await query('SELECT * FROM partitions ORDER BY partition_id');
  return rows?.map((row) => {
    const leader = parseIncarnation(toText(row.leader_gen_node_id));
    return {
      partitionId: Number(row.partition_id),
      ...(leader === undefined ? {} : { leader }),
      leaderEpoch: BigInt(toText(row.leader_epoch).replace(/^e/, '') || '0'),
      currentVersion: Number(row.v_current ?? 0),
      currentReplicaSet: toText(row.current_replica_set).split(',').flatMap(nodeNumber),
    };
  });
}

export async function readReplicas(query: Query): Promise<readonly ReplicaStatus[] | undefined> {
  const rows = await query('SELECT * FROM partition_state ORDER BY partition_id');
  return rows?.flatMap((row) => {
    const node = parseIncarnation(toText(row.gen_node_id));
    if (node === undefined) return [];
    return {
      partitionId: Number(row.partition_id),
      node,
      leads: toText(row.effective_mode).toLowerCase() === 'leader',
      replay: toText(row.replay_status),
      appliedLsn: toLsn(row.applied_log_lsn) ?? 0n,
      ...omitUndefined({
        durableLsn: toLsn(row.durable_log_lsn),
        archivedLsn: toLsn(row.archived_log_lsn),
        leaderEpoch: toLsn(row.leader_epoch),
        schemaVersion:
          typeof row.applied_schema_version === 'number' ? row.applied_schema_version : undefined,
        rulesVersion:
          typeof row.applied_rule_book_version === 'number' ? row.applied_rule_book_version : undefined,
        broken: toText(row.broken_reason) || undefined,
      }),
    };
  });
}

export async function readSequencers(query: Query): Promise<readonly SequencerStatus[] | undefined> {
  const rows = await query('SELECT * FROM loglet_workers ORDER BY log_id, segment_index');
  return rows?.flatMap((row) => {
    const logletId = makeLogletId(Number(row.log_id), Number(row.segment_index));
    const sequencer = parseIncarnation(toText(row.sequencer));
    return nodeNumber(toText(row.plain_node_id)).map((nodeId) => ({
      logletId,
      nodeId,
      ...omitUndefined({ sequencer, state: toLogletState(logletId, row) }),
    }));
  });
}

/** These columns hold the same values as the reply to `GetLogletInfo`. */
function toLogletState(logletId: bigint, row: Row): SequencerStatus['state'] {
  const node = parseIncarnation(toText(row.gen_node_id));
  const sealed = row.is_sealed;
  const [localTail, knownGlobalTail, trimPoint] = [row.local_tail, row.known_global_tail, row.trim_point].map(
    toLsn,
  );
  if (node === undefined || typeof sealed !== 'boolean') return undefined;
  if (localTail === undefined || knownGlobalTail === undefined || trimPoint === undefined) return undefined;
  return { generation: node.generation, copy: { logletId, localTail, knownGlobalTail, sealed, trimPoint } };
}

const SETTINGS = [
  'auto-provision',
  'base-dir',
  'default-replication',
  'metadata-client.type',
  'metadata-client.addresses',
  'worker.durability-mode',
  'log-server.rocksdb-wal-dir',
  'log-server.in-memory',
] as const;

/** Keyed by the value of `metadata-client.type`. */
const STORES: Readonly<Record<string, StoreKind | undefined>> = {
  replicated: 'builtin',
  etcd: 'etcd',
  'object-store': 'object-store',
};

/** Reads only the listed settings, because others may contain secrets. */
export async function nodeSettings(query: Query): Promise<readonly NodeSettings[]> {
  const keys = SETTINGS.map((key) => `'${key}'`).join(', ');
  const rows = (await query(`SELECT * FROM config WHERE key IN (${keys})`)) ?? [];
  const nodes = new Map<number, Map<string, string>>();
  for (const row of rows)
    for (const id of row.value === 'null' ? [] : nodeNumber(toText(row.plain_node_id)))
      nodes.set(id, (nodes.get(id) ?? new Map()).set(toText(row.key), toText(row.value)));
  return [...nodes].map(([nodeId, settings]) => {
    const store = STORES[settings.get('metadata-client.type') ?? ''];
    const addresses = listed(settings.get('metadata-client.addresses'));
    return {
      nodeId,
      ...omitUndefined({
        baseDir: settings.get('base-dir'),
        store,
        durabilityMode: settings.get('worker.durability-mode'),
        logWalDir: settings.get('log-server.rocksdb-wal-dir'),
      }),
      ...(settings.get('metadata-client.type') === 'dynamo-db' && { isInDynamoDb: true as const }),
      ...(settings.get('auto-provision') === 'true' && { provisionsItself: true as const }),
      ...(settings.get('log-server.in-memory') === 'true' && { isLogInMemory: true as const }),
      ...omitUndefined({ defaultReplication: toReplication(settings.get('default-replication')) }),
      ...(store === 'builtin' && { metadataAddresses: addresses }),
      etcd: store === 'etcd' ? addresses : [],
    };
  });
}

/** The setting is either a number of nodes, or has the form `{zone: 2}`. */
function toReplication(text = ''): Replication | undefined {
  return /^\d+$/.test(text) ? { node: Number(text) } : parseReplication(text);
}

/** Parses a JSON list of addresses. An etcd address usually has no scheme. */
function listed(text = '[]'): string[] {
  return [...text.matchAll(/"([^"]+)"/g)].map(([, address = '']) =>
    address.includes('://') ? address.replace(/\/+$/, '') : `http://${address}`,
  );
}

/** The destination itself is not read, because it may contain secrets. */
export async function snapshotRepository(query: Query): Promise<'configured' | 'none' | 'unknown'> {
  const rows = await query(
    "SELECT value = 'null' AS missing FROM config WHERE key = 'worker.snapshots.destination'",
  );
  const [row] = rows ?? [];
  if (row === undefined) return 'unknown';
  return row.missing === true ? 'none' : 'configured';
}

export async function snapshotDestinations(query: Query): Promise<readonly (string | null)[]> {
  const rows = await query("SELECT value FROM config WHERE key = 'worker.snapshots.destination'");
  return (rows ?? []).map(({ value }) => (value === 'null' ? null : toText(value)));
}

export function toText(cell: unknown): string {
  return typeof cell === 'string' ? cell : '';
}

function toLsn(cell: unknown): bigint | undefined {
  return typeof cell === 'bigint' || typeof cell === 'number' ? BigInt(cell) : undefined;
}

export function nodeNumber(text: string): number[] {
  const found = /^\s*N(\d+)\s*$/.exec(text);
  return found === null ? [] : [Number(found[1])];
}
