import { setTimeout as sleep } from 'node:timers/promises';
import { normalAddress } from '../../../config/restateAddresses.ts';
import { omitUndefined } from '../../../core/compare.ts';
import {
  attempt,
  ignorePortError,
  isPortError,
  NotAdmin,
  NotOffered,
  PortError,
} from '../../../core/errors.ts';
import type { RegisterSet, RegisterValue } from '../../../core/registerSet.ts';
import { listAnswered, type NodeEvidence, type NodeIdent } from '../../../core/restate/evidence.ts';
import type { Capabilities } from '../../../core/restate/nodes/compatibility.ts';
import { CHAINS, NODES, PARTITIONS, SCHEMA } from '../../../core/restate/values.ts';
import { explainClosedConnection } from '../../../system/network.ts';
import { decodedOrUndefined, decodeNodes } from '../format/decode.ts';
import { decodeValue, recordIn } from '../format/flexbuffers.ts';
import { type Call, classifyNodeFailure, type RestateClient, wasClosed } from './client.ts';

interface IdentReply {
  readonly status: string;
  readonly node_id?: { readonly id: number; readonly generation: number } | null;
  readonly cluster_name: string;
  readonly roles: readonly string[];
  readonly metadata_server_status: string;
  readonly log_server_status?: string;
  readonly nodes_config_version: number;
  readonly logs_version: number;
  readonly schema_version: number;
  readonly partition_table_version: number;
  readonly advertised_addresses?: readonly NamedAddress[];
  readonly bound_addresses?: readonly NamedAddress[];
}

interface NamedAddress {
  readonly name: string;
  readonly address: string;
  readonly kind: string;
}

/** The registers that nodes cache in memory, with the names that `GetMetadata` uses for them. */
const CACHED: readonly (readonly [kind: string, key: string])[] = [
  ['NODES_CONFIGURATION', NODES],
  ['LOGS', CHAINS],
  ['PARTITION_TABLE', PARTITIONS],
  ['SCHEMA', SCHEMA],
];

const FABRIC = 'message-fabric-server';

export async function readIdent(client: RestateClient, address: string): Promise<NodeIdent> {
  const reply = await client.ask<IdentReply>(address, { method: 'node_ctl_svc.NodeCtlSvc/GetIdent' });
  const advertised = (server: string): string | undefined =>
    reply.advertised_addresses?.find(({ name }) => name === server)?.address.replace(/\/+$/, '');
  const socket = reply.bound_addresses?.find(({ name, kind }) => name === FABRIC && kind === 'UNIX');
  return {
    status: reply.status,
    advertised: omitUndefined({ fabric: advertised(FABRIC), admin: advertised('admin-api-server') }),
    ...omitUndefined({ fabricSocket: socket?.address }),
    clusterName: reply.cluster_name,
    ...(reply.node_id && { node: { id: reply.node_id.id, generation: reply.node_id.generation } }),
    roles: reply.roles,
    metadataServer: reply.metadata_server_status.replace(/^MetadataServerStatus_/, ''),
    ...(reply.log_server_status?.endsWith('FAILSAFE') && { isStorageFailed: true }),
    versions: new Map([
      [NODES, reply.nodes_config_version],
      [CHAINS, reply.logs_version],
      [SCHEMA, reply.schema_version],
      [PARTITIONS, reply.partition_table_version],
    ]),
  };
}

/**
 * Reads a node's cached registers. A node that never had a register caches an empty one of version 0, which
 * is left out.
 */
export async function readCaches(client: RestateClient, address: string): Promise<RegisterSet> {
  const read = await Promise.all(
    CACHED.map(async ([kind, key]) => {
      const bytes = await readCached(client, address, kind);
      const isOpaque = key === SCHEMA && bytes.byteLength > 0 && !decodeValue(bytes).ok;
      return [key, isOpaque ? await readOpaqueSchema(client, address) : registerIn(bytes)] as const;
    }),
  );
  return new Map(read.flatMap(([key, value]) => (value === undefined ? [] : [[key, value] as const])));
}

async function readCached(client: RestateClient, address: string, kind: string): Promise<Uint8Array> {
  const request = { method: 'node_ctl_svc.NodeCtlSvc/GetMetadata', request: { kind } };
  return new Uint8Array((await client.ask<{ encoded: Uint8Array }>(address, request)).encoded);
}

const SCHEMA_READS = 3;

/**
 * A recovery copies the schema without interpreting it, so an unknown encoding hides only its version. The
 * node reports that separately. The version belongs to the bytes if it is the same before and after they are
 * read.
 */
async function readOpaqueSchema(client: RestateClient, address: string): Promise<RegisterValue | undefined> {
  const readVersion = async () => (await readIdent(client, address)).versions.get(SCHEMA) ?? 0;
  for (let reads = 0; reads < SCHEMA_READS; reads += 1) {
    const version = await readVersion();
    if (version === 0) return undefined;
    const bytes = await readCached(client, address, 'SCHEMA');
    if ((await readVersion()) === version) return { version, bytes };
  }
  return undefined;
}

export async function observeNode(client: RestateClient, address: string): Promise<NodeEvidence> {
  const ident = await attempt(() => readIdent(client, address));
  if (isPortError(ident)) return { address, answer: await describeSilence(client, address, ident) };
  // A node that has not joined a cluster has no caches.
  const caches = (await ignorePortError(() => readCaches(client, address))) ?? new Map();
  return { address, answer: { kind: 'answered', ident, caches } };
}

async function describeSilence(
  client: RestateClient,
  address: string,
  error: PortError,
): Promise<NodeEvidence['answer']> {
  const accessFailure = classifyNodeFailure(error);
  if (accessFailure !== undefined) return { kind: 'silent', reason: error.message, accessFailure };
  const endpoint = wasClosed(error) ? await ignorePortError(() => client.dialer.resolve(address)) : undefined;
  const expired = explainClosedConnection(endpoint?.tls?.cert);
  return expired
    ? { kind: 'silent', reason: expired.message, accessFailure: 'tls' }
    : { kind: 'silent', reason: error.message };
}

/** A dry run of provisioning changes nothing, and reports the features that this version enables. */
export async function askDefaultFeatures(
  client: RestateClient,
  addresses: readonly string[],
): Promise<readonly string[] | undefined> {
  const call = { method: 'node_ctl_svc.NodeCtlSvc/ProvisionCluster', request: { dry_run: true } };
  for (const address of addresses) {
    const reply = await ignorePortError(() => client.ask<{ enabled_features?: string[] }>(address, call));
    if (reply) return reply.enabled_features?.map((name) => name.toLowerCase().replaceAll('_', '-'));
  }
  return undefined;
}

/** The addresses of the nodes, according to this cached nodes configuration. */
export function addressesIn(caches: RegisterSet): string[] {
  const nodes = decodedOrUndefined(caches.get(NODES), decodeNodes)?.nodes ?? [];
  return nodes.map(({ address }) => normalAddress(address));
}

/**
 * Removes duplicates, because a node may be configured under another address than it advertises. A node that
 * answers at any address counts as reachable, even if its advertised address cannot be reached from here.
 */
export function onceEach(observed: readonly NodeEvidence[]): NodeEvidence[] {
  const advertised = new Map<string, string>();
  const answering = new Map<string, string>();
  for (const { address, ident, caches } of listAnswered(observed)) {
    const decoded = decodedOrUndefined(caches.get(NODES), decodeNodes);
    if (decoded === undefined) continue;
    const { fingerprint, nodes } = decoded;
    for (const node of nodes) advertised.set(normalAddress(node.address), `${fingerprint} ${node.id}`);
    if (ident.node !== undefined) answering.set(address, `${fingerprint} ${ident.node.id}`);
  }
  const retained = new Map<string, string>();
  // Keep each node's first address, so that the choice is stable. Configured addresses come first.
  for (const [address, node] of answering) if (!retained.has(node)) retained.set(node, address);
  return observed.filter(({ address }) => {
    const node = answering.get(address) ?? advertised.get(address);
    return node === undefined || (retained.get(node) ?? address) === address;
  });
}

/**
 * Removes the unreachable addresses of nodes that answer elsewhere but have not joined. Such a node reports
 * no id, so it is recognized by its configured name, or by the address that it advertises. `names` is keyed
 * by address.
 */
export function withoutFormerAddresses(
  observed: readonly NodeEvidence[],
  names: ReadonlyMap<string, string>,
): NodeEvidence[] {
  const answers = listAnswered(observed).map((node) => ({ ...node, name: names.get(node.address) }));
  const listed = answers.flatMap(
    ({ caches }) => decodedOrUndefined(caches.get(NODES), decodeNodes)?.nodes ?? [],
  );
  const former = new Set(
    answers
      .filter(({ ident }) => ident.node === undefined)
      .flatMap(({ name, ident }) => [
        ident.advertised?.fabric,
        ...listed.filter((node) => node.name === name).map(({ address }) => normalAddress(address)),
      ]),
  );
  // An address that the configuration gives to a node stays, because that node may have taken it over and be
  // down.
  return observed.filter(
    ({ address, answer }) => answer.kind === 'answered' || names.has(address) || !former.has(address),
  );
}

function registerIn(bytes: Uint8Array): RegisterValue | undefined {
  if (bytes.byteLength === 0) return undefined;
  const decoded = decodeValue(bytes);
  const version = decoded.ok ? Number(recordIn(decoded.value).version) : 0;
  return version > 0 ? { version, bytes } : undefined;
}

/** How long to wait for the other nodes once one has answered. */
const LATER_MS = 100;

/**
 * Yields the addresses whose nodes answer, in the given order, except that slow nodes come last. A frozen
 * node therefore delays no call, and is never sent a write whose outcome would then be unknown. Throws
 * `unavailable` if no node answers.
 */
export async function* answering(
  client: RestateClient,
  addresses: readonly string[],
): AsyncGenerator<string, void> {
  const asked = addresses.map((address) => askedAt(client, address));
  const late = someoneAnswered(asked).then(() => sleep(LATER_MS, undefined, { ref: false }));
  const slow: Promise<IdentOutcome>[] = [];
  const failures: PortError[] = [];
  let hasAnswered = false;
  for (const order of [asked, slow]) {
    for (const one of order) {
      const answer = await (order === slow ? one : Promise.race([one, late]));
      if (answer === undefined) slow.push(one);
      else if (isPortError(answer.failure)) failures.push(answer.failure);
      else if ('failure' in answer) throw answer.failure;
      else {
        hasAnswered = true;
        yield answer.address;
      }
    }
  }
  if (hasAnswered) return;
  throw failures[0] ?? new PortError('unavailable', { subject: 'restate', message: 'no address is known' });
}

/**
 * Tries the calls on each node that answers, and returns the first reply. It moves on only after a failure
 * that certainly had no effect, so a write is never applied twice.
 */
export async function askFirstAble<Reply extends object>(
  client: RestateClient,
  addresses: readonly string[],
  calls: readonly Call[],
): Promise<Reply> {
  let failure: PortError | undefined;
  for await (const address of answering(client, addresses))
    for (const call of calls) {
      const reply = await attempt(() => client.ask<Reply>(address, call), 'unavailable', 'notFound');
      if (!isPortError(reply)) return reply;
      // A call that the node does not offer must not hide why another call has failed.
      if (failure === undefined || failure instanceof NotAdmin || !(reply instanceof NotOffered))
        failure = reply;
    }
  throw failure;
}

interface IdentOutcome {
  readonly address: string;
  readonly failure?: unknown;
}

/**
 * The `GetIdent` requests in flight. Hundreds of registers are read concurrently, and each read would
 * otherwise ask every node first.
 */
const underWay = new WeakMap<RestateClient, Map<string, Promise<IdentOutcome>>>();

/** Never rejects, because a caller that has found a working node does not await the other answers. */
function askedAt(client: RestateClient, address: string): Promise<IdentOutcome> {
  const own = underWay.get(client) ?? new Map<string, Promise<IdentOutcome>>();
  underWay.set(client, own);
  const asked =
    own.get(address) ??
    readIdent(client, address)
      .then(
        () => ({ address }),
        (failure: unknown) => ({ address, failure }),
      )
      .finally(() => own.delete(address));
  own.set(address, asked);
  return asked;
}

/** Resolves when one node has answered, or when all have failed. */
function someoneAnswered(asked: readonly Promise<IdentOutcome>[]): Promise<unknown> {
  const answers = asked.map(async (one) => ('failure' in (await one) ? Promise.reject() : one));
  return Promise.any(answers).catch(() => undefined);
}

/**
 * Derives a node's capabilities from the enumerations of its gRPC API, which it serves even before it is
 * provisioned.
 */
export async function readCapabilities(
  listEnum: (name: string) => Promise<readonly string[]>,
): Promise<Capabilities> {
  const protocols = await listEnum('common.ProtocolVersion');
  const features = await listEnum('node_ctl_svc.ClusterFeature');
  return {
    protocol: Math.max(0, ...protocols.map((name) => Number(/^V(\d+)$/.exec(name)?.[1] ?? 0))),
    features: features.map((name) => name.toLowerCase().replaceAll('_', '-')),
  };
}
