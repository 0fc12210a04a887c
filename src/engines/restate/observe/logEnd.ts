import { attempt, isPortError, refusal } from '../../../core/errors.ts';
import { listAnswered, type NodeEvidence, type PartitionStatus } from '../../../core/restate/evidence.ts';
import { type EndOfLog, endOfLog } from '../../../core/restate/logs/endLog.ts';
import { sameAddress } from '../../../core/restate/rebuild/setEvidence.ts';
import { newestCopy } from '../../../core/restate/sets.ts';
import {
  CHAINS,
  type Chains,
  type ClusterNode,
  type Loglet,
  lastReplicated,
  NODES,
  type Segment,
  toServerId,
} from '../../../core/restate/values.ts';
import type { RestateCluster } from '../cluster.ts';
import type { RestateContext } from '../context.ts';
import { decodeSet } from '../format/decode.ts';
import { outdatedStore } from '../registers/cached.ts';
import { assertOneRestateCluster } from './identity.ts';
import { findResponders } from './observeLogs.ts';
import { assertOwnStore } from './otherOwner.ts';

export interface EndLogState {
  readonly logId: number;
  readonly store: { readonly state: 'serves' | 'empty' | 'lost'; readonly detail?: string };
  readonly fingerprint: bigint;
  readonly nodes: readonly ClusterNode[];
  readonly answering: ReadonlySet<number>;
  readonly chains: Chains;
  readonly segments: readonly Segment[];
  /** The last loglet, whether or not a seal mark follows it. */
  readonly last: Loglet;
  readonly end: EndOfLog;
  readonly partition?: PartitionStatus;
}

/** Observes the end of one log, using the metadata store and the reachable log-servers. Changes nothing. */
export async function observeEnd(context: RestateContext, logId: number): Promise<EndLogState> {
  const { cluster, name } = context;
  const [observed] = await Promise.all([cluster.observe(), cluster.locateStore()]);
  assertOneRestateCluster(observed);
  const store = await readStore(cluster, observed);
  assertOwnStore(store.registers.get(NODES), observed, context);
  const caches = listAnswered(observed).map(({ address, caches }) => decodeSet('cache', address, caches).set);
  const sets = [decodeSet('store', 'the store', store.registers).set, ...caches];
  const nodes = newestCopy(NODES, sets)?.set.nodes;
  const chains = newestCopy(CHAINS, sets)?.set.chains;
  if (nodes === undefined || chains === undefined)
    throw refusal('E_METASTORE_LOST', {
      message: `Cannot read the chains of ${name} from the metadata store or from any node.`,
      hint: 'Run `vlog-dr rebuild-metastore`.',
    });
  const segments = chains.logs.get(logId);
  if (segments === undefined) throw refusal('E_UNKNOWN_LOG', { message: `The chains have no log ${logId}.` });
  // Identify each node by the id that it reports, because operators may reach it at an address other than the
  // one that it advertises.
  const addresses = new Map(
    listAnswered(observed).flatMap(({ address, ident }) => {
      const id = ident.node?.id ?? nodes.nodes.find((node) => sameAddress(node.address, address))?.id;
      return id === undefined ? [] : [[id, address] as const];
    }),
  );
  const answering = new Set(addresses.keys());
  const last = lastReplicated(segments);
  if (last === undefined)
    throw refusal('E_UNKNOWN_LOG', { message: `The chains have no loglet of log ${logId}.` });
  const partitions = await cluster.partitions();
  const partition = partitions?.find((one) => one.partitionId === logId);
  const members = [...addresses].flatMap(([id, address]) =>
    last.nodeset.includes(id) ? [{ id: toServerId(id), address }] : [],
  );
  return {
    logId,
    segments,
    answering,
    chains,
    last,
    end: endOfLog(last, {
      nodes: nodes.nodes,
      answering: new Set(await findResponders(cluster, members, [last.logletId])),
    }),
    store: { state: store.state, ...(store.detail !== undefined && { detail: store.detail }) },
    fingerprint: nodes.fingerprint,
    nodes: nodes.nodes,
    ...(partition !== undefined && { partition }),
  };
}

async function readStore({ registers }: RestateCluster, observed: readonly NodeEvidence[]) {
  const set = await attempt(() => registers.readAll());
  if (isPortError(set)) return { state: 'lost' as const, registers: new Map(), detail: set.message };
  const detail = outdatedStore(new Map([...set].map(([key, { version }]) => [key, version])), observed);
  if (detail !== undefined && set.size > 0) return { state: 'lost' as const, registers: set, detail };
  return { state: set.size === 0 ? ('empty' as const) : ('serves' as const), registers: set };
}
