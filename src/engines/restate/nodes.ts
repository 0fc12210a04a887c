import { setTimeout as sleep } from 'node:timers/promises';
import { attempt, ignorePortError, isPortError, PortError } from '../../core/errors.ts';
import type { RegisterSet, RegisterValue } from '../../core/registerSet.ts';
import type { NodeEvidence, NodeIdent } from '../../core/restate/evidence.ts';
import { CHAINS, NODES, PARTITIONS, SCHEMA } from '../../core/restate/values.ts';
import { type Call, classifyAccessFailure, type RestateClient } from './client.ts';
import { decodedOrUndefined, decodeNodes } from './format/decode.ts';
import { decodeValue, recordIn } from './format/flexbuffers.ts';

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
}

/** What nodes keep a copy of in memory, by the name that `GetMetadata` has for it. */
const CACHED: readonly (readonly [kind: string, key: string])[] = [
  ['NODES_CONFIGURATION', NODES],
  ['LOGS', CHAINS],
  ['PARTITION_TABLE', PARTITIONS],
  ['SCHEMA', SCHEMA],
];

async function readIdent(client: RestateClient, address: string): Promise<NodeIdent> {
  const reply = await client.ask<IdentReply>(address, { method: 'node_ctl_svc.NodeCtlSvc/GetIdent' });
  return {
    status: reply.status,
    clusterName: reply.cluster_name,
    ...(reply.node_id == null
      ? {}
      : { node: { id: reply.node_id.id, generation: reply.node_id.generation } }),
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

/** A node's own copies. An engine that never had a register keeps an empty one of version 0: that is none. */
export async function readCaches(client: RestateClient, address: string): Promise<RegisterSet> {
  const read = await Promise.all(
    CACHED.map(async ([kind, key]) => {
      const request = { method: 'node_ctl_svc.NodeCtlSvc/GetMetadata', request: { kind } };
      const { encoded } = await client.ask<{ encoded: Uint8Array }>(address, request);
      return [key, registerIn(new Uint8Array(encoded))] as const;
    }),
  );
  return new Map(read.flatMap(([key, value]) => (value === undefined ? [] : [[key, value] as const])));
}

export async function observeNode(client: RestateClient, address: string): Promise<NodeEvidence> {
  const ident = await attempt(() => readIdent(client, address));
  if (isPortError(ident)) {
    const accessFailure = classifyAccessFailure(ident);
    return {
      address,
      answer: { kind: 'silent', reason: ident.message, ...(accessFailure && { accessFailure }) },
    };
  }
  // A node without a cluster has nothing to show.
  const caches = (await ignorePortError(() => readCaches(client, address))) ?? new Map();
  return { address, answer: { kind: 'answered', ident, caches } };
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

/** Where the nodes are, as this cached copy says. */
export function addressesIn(caches: RegisterSet): string[] {
  const nodes = decodedOrUndefined(caches.get(NODES), decodeNodes)?.nodes ?? [];
  return nodes.map(({ address }) => normalAddress(address));
}

/**
 * Each node once: people reach it at other addresses than it advertises. One that answers anywhere is not silent, though nobody reaches it
 * from here at its own address.
 */
export function onceEach(observed: readonly NodeEvidence[]): NodeEvidence[] {
  const advertised = new Map<string, string>();
  const answering = new Map<string, string>();
  for (const { address, answer } of observed) {
    if (answer.kind === 'silent') continue;
    const decoded = decodedOrUndefined(answer.caches.get(NODES), decodeNodes);
    if (decoded === undefined) continue;
    const { fingerprint, nodes } = decoded;
    for (const node of nodes) advertised.set(normalAddress(node.address), `${fingerprint} ${node.id}`);
    if (answer.ident.node !== undefined) answering.set(address, `${fingerprint} ${answer.ident.node.id}`);
  }
  const retained = new Map<string, string>();
  // The first one, so that it stays the same: configured addresses come first.
  for (const [address, node] of answering) if (!retained.has(node)) retained.set(node, address);
  return observed.filter(({ address }) => {
    const node = answering.get(address) ?? advertised.get(address);
    return node === undefined || (retained.get(node) ?? address) === address;
  });
}

/** One spelling for one node: Restate writes a slash at the end, people do not. */
export function normalAddress(address: string): string {
  return address.replace(/\/+$/, '');
}

function registerIn(bytes: Uint8Array): RegisterValue | undefined {
  if (bytes.byteLength === 0) return undefined;
  const decoded = decodeValue(bytes);
  const version = decoded.ok ? Number(recordIn(decoded.value).version) : 0;
  return version > 0 ? { version, bytes } : undefined;
}

/** How long the others are waited for once one has answered. */
const LATER_MS = 100;

/**
 * Addresses whose nodes answer, in the order given; those that take longer than the first come last. A node that is frozen
 * holds up no call, and is sent none that would change something, of which nobody could say then whether it did.
 * Throws `unavailable` when none answers.
 */
export async function* answering(
  client: RestateClient,
  addresses: readonly string[],
): AsyncGenerator<string, void> {
  const asked = addresses.map((address) => askedAt(client, address));
  const late = someoneAnswered(asked).then(() => sleep(LATER_MS, undefined, { ref: false }));
  const slow: Promise<Asked>[] = [];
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
 * Tries the calls on each node that answers, and returns the first reply. It moves on only after a failure that certainly had no
 * effect, so a write is never applied twice.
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
      failure = reply;
    }
  throw failure;
}

interface Asked {
  readonly address: string;
  readonly failure?: unknown;
}

/** Of questions that are under way. Hundreds of registers are read side by side, and each would ask every node first. */
const underWay = new WeakMap<RestateClient, Map<string, Promise<Asked>>>();

/** Never rejects: whoever has found a node that serves looks at no other answer. */
function askedAt(client: RestateClient, address: string): Promise<Asked> {
  const own = underWay.get(client) ?? new Map<string, Promise<Asked>>();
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

/** Resolves when one has, or when all have failed. */
function someoneAnswered(asked: readonly Promise<Asked>[]): Promise<unknown> {
  const answers = asked.map(async (one) => ('failure' in (await one) ? Promise.reject() : one));
  return Promise.any(answers).catch(() => undefined);
}
