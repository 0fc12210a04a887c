import { type Chain, lastSegment } from '../../../core/chain.ts';
import type { Descriptor } from '../../../core/descriptor.ts';
import { compareGenerations } from '../../../core/generation.ts';
import type { LogletId, ServerId, StoreId } from '../../../core/ids.ts';
import type { LogletState } from '../../../core/logletState.ts';
import { isSealQuorum, quorumSystem } from '../../../core/quorum.ts';
import { askAll } from '../../askAll.ts';
import type { LogServer } from '../../LogServer.ts';
import type { Copy } from '../../loglets/stores.ts';
import type { LogContext } from '../context.ts';
import { showsUnsealed } from '../finality.ts';

type Stores = Descriptor['stores'];

export interface SiblingCheck {
  /** The `stores` of the new descriptor: none of them holds a loglet that competes with the chain. */
  readonly stores: Stores;
  /** An installed successor of the chain's last loglet. It shows that the caller's chain is outdated. */
  readonly successor?: LogletId;
}

interface SiblingCheckInput {
  readonly chain: Chain;
  /** The stores that are reachable. */
  readonly reachable: Stores;
  /** The copies of the last loglet, as they were before this client sealed them. */
  readonly lastCopies: readonly Copy[];
  /** A recovery has just ended the last loglet, with a proof or with the operator's consent. */
  readonly isEndDecided: boolean;
}

/**
 * Checks whether the register could be an old copy, that is, whether the log has already continued in a loglet that the
 * chain lacks. Unreachable servers never block a reconfiguration. They are left out of `stores`, and a later rebuild
 * takes that into account (`core/reconstruct/hiddenSiblings.ts`).
 */
export async function checkSiblings(ctx: LogContext, input: SiblingCheckInput): Promise<SiblingCheck> {
  const { chain, reachable, lastCopies } = input;
  const last = lastSegment(chain);
  // A loglet that is open on a commit quorum was never sealed and has no successor. The stores that were checked when
  // it was provisioned therefore need no new check.
  const hasNoSuccessor = input.isEndDecided || showsUnsealed(last, lastCopies);
  const inherited = hasNoSuccessor ? (lastCopies[0]?.state.descriptor.stores ?? last.nodeset) : [];
  const known = new Set(inherited.map(({ storeId }) => storeId));
  const toAsk = reachable.filter(({ storeId }) => !known.has(storeId)).map(({ serverId }) => serverId);
  const replies = await askAll(ctx.logServers, toAsk, async (server) => ({
    ok: true,
    value: await listOutsiders(server, chain),
  }));
  const answers = replies.flatMap((reply) => (reply.kind === 'yes' ? (reply.value ?? []) : []));
  const clean = answers.filter(
    ({ isDamaged, outsiders }) =>
      !isDamaged && outsiders.every(({ descriptor }) => tookNoAppends(descriptor, answers)),
  );
  const successor = answers
    .flatMap(({ outsiders }) => outsiders)
    .find(
      (state) => isInstalled(state) && state.descriptor.lineage.some((one) => one.logletId === last.logletId),
    );
  return {
    stores: listStores([...inherited, ...clean]),
    ...(successor && { successor: successor.descriptor.logletId }),
  };
}

/** The loglets of a log that one store holds and that the chain lacks. */
interface StoreAnswer {
  readonly serverId: ServerId;
  readonly storeId: StoreId;
  readonly outsiders: readonly LogletState[];
  /** The store holds an unreadable loglet that the chain lacks. */
  readonly isDamaged: boolean;
}

/** Returns `undefined` if the inventory was cut short. */
async function listOutsiders(server: LogServer, chain: Chain): Promise<StoreAnswer | undefined> {
  const inChain = new Set(chain.segments.map(({ logletId }) => logletId));
  const outsiders: LogletState[] = [];
  let storeId: StoreId | undefined;
  let isDamaged = false;
  let isComplete = false;
  for await (const item of server.inventory({ logId: chain.logId })) {
    if (item.item === 'server') storeId = item.status.storeId;
    if (item.item === 'damaged' && !inChain.has(item.logletId)) isDamaged = true;
    if (item.item === 'loglet' && !inChain.has(item.state.descriptor.logletId) && competes(item.state, chain))
      outsiders.push(item.state);
    if (item.item === 'end') isComplete = true;
  }
  return storeId && isComplete ? { serverId: server.serverId, storeId, outsiders, isDamaged } : undefined;
}

/**
 * Whether a loglet outside the chain competes with it. It does not if a recovery overruled its generation, or if a trim
 * removed it from the front of the chain.
 */
function competes({ descriptor, knownCommitted }: LogletState, chain: Chain): boolean {
  if (compareGenerations(descriptor.generation, chain.generation) < 0) return false;
  return descriptor.index >= (chain.segments[0]?.index ?? 0) || knownCommitted > chain.trimPoint;
}

function isInstalled({ descriptor, activatedAt, close, localTail }: LogletState): boolean {
  return activatedAt !== undefined || close !== undefined || localTail > descriptor.start;
}

/**
 * Whether a seal quorum of the loglet's stores responded and none of them has activated it, as is the case for an
 * ordinary orphan.
 */
function tookNoAppends(
  { logletId, nodeset, durability }: Descriptor,
  answers: readonly StoreAnswer[],
): boolean {
  const members = answers.filter(({ storeId }) => nodeset.some((member) => member.storeId === storeId));
  const copies = members.flatMap(({ outsiders }) =>
    outsiders.filter((one) => one.descriptor.logletId === logletId),
  );
  const answered = new Set(members.map(({ serverId }) => serverId));
  return !copies.some(isInstalled) && isSealQuorum(quorumSystem(durability, nodeset), answered);
}

/** One entry for each server, in the order of their ids. A later entry replaces an earlier one. */
function listStores(stores: Stores): Stores {
  const byServer = new Map(stores.map(({ serverId, storeId }) => [serverId, { serverId, storeId }]));
  return [...byServer.values()].sort((a, b) => (a.serverId < b.serverId ? -1 : 1));
}
