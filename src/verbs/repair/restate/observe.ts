import { DrError, isPortError } from '../../../core/errors.ts';
import type { RegisterSet } from '../../../core/registerSet.ts';
import { decodeSet } from '../../../engines/restate/look.ts';
import { type RestateParts, storeKindOf } from '../../../engines/restate/observe.ts';
import type { Clock } from '../../../system/ports.ts';
import type { CopiesSituation } from './plan.ts';

/** Which copies logs and partitions have, and are to have. With a clock, what nobody tells is asked for again. Changes nothing. */
export async function lookAtCopies({ cluster, name }: RestateParts, clock?: Clock): Promise<CopiesSituation> {
  const [registers, looks, [replicas, snapshots]] = await Promise.all([
    readStore(cluster.registers),
    cluster.look(),
    toldTogether(cluster, clock),
  ]);
  const { nodes, chains, table } = decodeSet('store', 'the store', registers).set;
  if (nodes === undefined || chains === undefined || table === undefined)
    throw lost('it has no sound chains');
  const answering = looks.flatMap(({ answer }) =>
    answer.kind === 'answered' && answer.ident.node !== undefined ? [answer.ident.node.id] : [],
  );
  return {
    cluster: { id: nodes.fingerprint.toString(), name },
    nodes: nodes.nodes,
    chains,
    table,
    snapshots,
    answering: new Set(answering),
    replicas: replicas ?? [],
    store: storeKindOf(cluster.registers),
  };
}

export async function toldTogether(cluster: RestateParts['cluster'], clock: Clock | undefined) {
  const deadline = (clock?.now() ?? 0) + PATIENCE_MS;
  for (;;) {
    const told = await Promise.all([cluster.replicas(), cluster.snapshotRepository()]);
    const [replicas, snapshots] = told;
    const isWhole = replicas !== undefined && snapshots !== 'unknown';
    if (isWhole || clock === undefined || clock.now() > deadline) return told;
    await clock.sleep(ASK_AGAIN_MS);
  }
}

export async function readStore(store: RestateParts['cluster']['registers']): Promise<RegisterSet> {
  try {
    return await store.readAll();
  } catch (error) {
    if (!isPortError(error)) throw error;
    throw lost(error.message);
  }
}

export function lost(detail: string): DrError {
  return new DrError('E_METASTORE_UNAVAILABLE', {
    message: `The metadata store does not tell which copies there are to be (${detail}). Nothing was changed.`,
    hint: 'Run `vlog-dr rebuild-metastore` first.',
  });
}

/** Nodes tell some things together, and one that is busy, or has just died, can cost the whole answer. */
export const PATIENCE_MS = 20_000;

export const ASK_AGAIN_MS = 500;
