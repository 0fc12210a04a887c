import { z } from 'zod';
import type { Frozen } from '../../core/codec/common.ts';
import { inlineCommand } from '../../core/commandLine.ts';
import type { LostMajority } from '../../core/restate/nodes/lostMajority.ts';
import { holdsData, type NodeContents } from '../../core/restate/nodes/remains.ts';
import { sameAddress } from '../../core/restate/rebuild/setEvidence.ts';
import {
  canArchive,
  describeObstacles,
  mayRebuildKeepMore,
} from '../../core/restate/restore/survivingRecords.ts';
import { listed, listOf } from '../../core/text.ts';
import type { EmptyingState } from './observe.ts';

const memberSchema = z.strictObject({ name: z.string(), address: z.string() });

export const temporaryStoreSchema = z.strictObject({
  /** The running nodes with data, which are restarted to join it. */
  members: z.array(memberSchema),
  /** The running empty nodes. They are stopped meanwhile, because a node that has joined is no longer empty. */
  paused: z.array(memberSchema),
});
export type TemporaryStore = Frozen<z.infer<typeof temporaryStoreSchema>>;

/**
 * The alternative to giving records up: starting the `nodes` that have the old data, a `rebuild` on the survivors,
 * such a rebuild after the metadata `store` has been brought back, or finishing a `stopped rebuild`.
 */
export const keptBySchema = z.enum(['nodes', 'rebuild', 'store', 'stopped rebuild']);
export type KeptBy = z.infer<typeof keptBySchema>;

export function adviseKeeping(keptBy: KeptBy | undefined): string {
  if (keptBy === 'stopped rebuild')
    return `weigh this loss against the risk of finishing the rebuild, which ${inlineCommand('rebuild-metastore', '--from-loglets')} states.`;
  const starting = `start the nodes that have the old data, and run ${inlineCommand('assess')}.`;
  if (keptBy === 'nodes') return starting;
  const store = keptBy === 'store' ? `${inlineCommand('rebuild-metastore')}, and then ` : '';
  const rebuild = inlineCommand('rebuild-metastore', '--without-silent');
  return `${starting} If that is impossible, a rebuild may keep more work: run ${store}${rebuild}.`;
}

/** What becomes of the records that the nodes hold beyond the archive. */
export interface Rescue {
  /** The logs of which records are archived. */
  readonly archivedLogs: readonly string[];
  /** Present if survivors serve their records only after they have joined a metadata store. */
  readonly temporaryStore: TemporaryStore | undefined;
  /** The logs and the nodes whose records cannot all be archived. */
  readonly lost: readonly string[];
  /** Full sentences about those records. */
  readonly reasons: readonly string[];
  readonly keptBy: KeptBy;
}

/** Decides which records can be archived before their nodes are emptied, and how they are read. Pure. */
export function planRescue(state: EmptyingState): Rescue {
  const { survivors, logs = [] } = state.stuck?.lostMajority?.records ?? {};
  const archivedLogs = logs.filter(canArchive).map(({ logId }) => String(logId));
  const lostLogs = logs.filter(({ obstacle }) => obstacle !== undefined).map(({ logId }) => String(logId));
  const needsStore = archivedLogs.length > 0 && (survivors?.waiting.length ?? 0) > 0;
  const unexamined = listUnexamined(state).map(({ name }) => name);
  return {
    archivedLogs,
    temporaryStore: needsStore ? planTemporaryStore(state) : undefined,
    lost: [...lostLogs, ...unexamined],
    reasons: listOf(
      ...describeObstacles(logs),
      unexamined.length > 0 && `The records on ${listed(unexamined)} cannot be examined.`,
    ),
    keptBy: unexamined.length > 0 ? 'nodes' : chooseAlternative(state.stuck?.lostMajority),
  };
}

function chooseAlternative(lostMajority: LostMajority | undefined): KeptBy {
  if (lostMajority?.missing.length === 0) return 'stopped rebuild';
  if (lostMajority?.records === undefined) return 'nodes';
  const { survivors, logs } = lostMajority.records;
  const losesRecords = logs.some(({ obstacle }) => obstacle !== undefined);
  if (losesRecords && !mayRebuildKeepMore(survivors, logs)) return 'nodes';
  return survivors.knowledge === 'restarted' ? 'store' : 'rebuild';
}

function planTemporaryStore(state: EmptyingState): TemporaryStore {
  const running = state.remains.nodes.filter(({ address }) => isRunning(state, address));
  const locate = ({ name, address }: NodeContents) => ({ name, address });
  return {
    members: running.filter(({ holds }) => holds === 'this cluster').map(locate),
    paused: running.filter((node) => !holdsData(node)).map(locate),
  };
}

function isRunning({ answering }: EmptyingState, address: string): boolean {
  return answering.some((one) => sameAddress(one, address));
}

/** The nodes that may hold later records than the archive, but do not say which. */
function listUnexamined(state: EmptyingState): NodeContents[] {
  const { remains, stuck, backedUp } = state;
  // The work on these nodes is given up on purpose, or is known to be gone.
  const isDiscarded = state.isStandby || state.isReplaced || state.isCopy || remains.isMarkedLost;
  if (isDiscarded || (stuck !== undefined && stuck.lostMajority === undefined)) return [];
  const survivors = stuck?.lostMajority?.records?.survivors;
  const examined = survivors === undefined ? [] : [...survivors.reachable.values(), ...survivors.blank];
  const known = (survivors?.nodes ?? backedUp.registers?.nodes)?.nodes ?? [];
  return remains.nodes.filter(({ name, address, holds, isLogServer }) => {
    if (holds !== 'this cluster' || examined.some((one) => sameAddress(one, address))) return false;
    if (isRunning(state, address)) return isLogServer && stuck !== undefined;
    const node = known.find((one) => one.name === name);
    if (node === undefined) return true;
    return node.roles.includes('log-server') && !['data-loss', 'disabled'].includes(node.storageState);
  });
}
