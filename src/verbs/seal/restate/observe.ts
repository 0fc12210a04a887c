import { attempt, isPortError, refusal } from '../../../core/errors.ts';
import { endOfLog } from '../../../core/restate/endLog.ts';
import type { NodeEvidence } from '../../../core/restate/evidence.ts';
import { sameAddress } from '../../../core/restate/setEvidence.ts';
import { newestCopy } from '../../../core/restate/sets.ts';
import { CHAINS, NODES, toServerId } from '../../../core/restate/values.ts';
import type { RestateCluster } from '../../../engines/restate/cluster.ts';
import type { RestateContext } from '../../../engines/restate/context.ts';
import { decodeSet } from '../../../engines/restate/format/decode.ts';
import { assertOneRestateCluster } from '../../../engines/restate/observe/identity.ts';
import { findResponders } from '../../../engines/restate/observe/observeLogs.ts';
import { outdatedStore } from '../../../engines/restate/registers/cached.ts';
import type { EndLogState } from './plan.ts';

/** Observes the end of one log, using the metadata store and the reachable log-servers. Changes nothing. */
export async function observeEnd({ cluster, name }: RestateContext, logId: number): Promise<EndLogState> {
  const observed = await cluster.observe();
  assertOneRestateCluster(observed);
  const store = await readStore(cluster, observed);
  const caches = observed.flatMap(({ address, answer }) =>
    answer.kind === 'answered' ? [decodeSet('cache', address, answer.caches).set] : [],
  );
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
  const there = new Map(
    observed.flatMap(({ address, answer }) => {
      if (answer.kind === 'silent') return [];
      const known = nodes.nodes.find((node) => sameAddress(node.address, address));
      const id = answer.ident.node?.id ?? known?.id;
      return id === undefined ? [] : [[id, address] as const];
    }),
  );
  const answering = new Set(there.keys());
  const last = segments.findLast((segment) => segment.kind === 'replicated');
  if (last?.kind !== 'replicated')
    throw refusal('E_UNKNOWN_LOG', { message: `The chains have no loglet of log ${logId}.` });
  const partitions = await cluster.partitions();
  const partition = partitions?.find((one) => one.partitionId === logId);
  const asked = [...there].flatMap(([id, address]) =>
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
      answering: new Set(await findResponders(cluster, asked, [last.logletId])),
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
