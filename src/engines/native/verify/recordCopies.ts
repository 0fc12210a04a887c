import { within, without } from '../../../core/archive.ts';
import { grouped } from '../../../core/compare.ts';
import type { LogletId, ServerId, StoreId } from '../../../core/ids.ts';
import { type Chain, findSegment, type Segment } from '../../../core/native/chain.ts';
import type { LogletState } from '../../../core/native/logletState.ts';
import { uncoveredInAnyStripe } from '../../../core/native/reconstruct/segments.ts';
import { changesChain, type LogRepair, type SegmentRepair } from '../../../core/native/repair.ts';
import { ownSpans } from '../../../core/native/stripes.ts';
import { askAll } from '../../../log/askAll.ts';
import { storesOf } from '../../../log/loglets/kinds.ts';
import { type Cluster, requireRegister } from '../cluster.ts';
import { changeChain } from '../registers/currentRegister.ts';

/**
 * Records all new copies of a log in its chain, in one write. Each store is queried first, because a copy is
 * reliable only if it is complete and still on the store that it was written to. A copy that is already
 * listed stays listed if its server was unreachable during planning, or if it has lost an entry since.
 */
export async function recordCopies(cluster: Cluster, { logId, segments }: LogRepair): Promise<void> {
  const due = segments.filter(changesChain);
  const dueById = new Map(due.map((segment) => [segment.logletId, segment]));
  const stores = await readStoreStates(cluster, await requireRegister(cluster, logId), due);
  await changeChain(cluster, logId, {
    effect: 'The new copies exist, but are not used yet.',
    next: (chain) => {
      const changed = chain.segments.map((segment) => {
        const planned = dueById.get(segment.logletId);
        if (planned === undefined || planned.end !== segment.end) return segment;
        const listed =
          planned.laterCopies === undefined ? segment : withCopies(chain, segment, { planned, stores });
        return withoutArchive(chain, listed, { planned, stores });
      });
      const isSame = changed.every((segment, index) => segment === chain.segments[index]);
      return isSame ? undefined : { ...chain, segments: changed };
    },
  });
}

type StoreStates = ReadonlyMap<
  ServerId,
  { readonly storeId: StoreId; readonly states: ReadonlyMap<LogletId, LogletState> }
>;

async function readStoreStates(
  { logServers }: Cluster,
  chain: Chain,
  due: readonly SegmentRepair[],
): Promise<StoreStates> {
  const copies = due.flatMap(({ logletId, laterCopies = [] }) => {
    const segment = findSegment(chain, logletId);
    const holders = segment?.archive === undefined ? [] : storesOf(segment, logServers).holders();
    const serverIds = new Set([...holders, ...laterCopies.map(({ serverId }) => serverId)]);
    return [...serverIds].map((serverId) => ({ serverId, logletId }));
  });
  const byServer = grouped(copies, ({ serverId }) => serverId);
  const replies = await askAll(logServers, byServer.keys(), async (server) => {
    const mine = byServer.get(server.serverId) ?? [];
    const [{ storeId }, answers] = await Promise.all([
      server.status(),
      server.states(mine.map(({ logletId }) => logletId)),
    ]);
    const held = answers.flatMap(({ answer }) => (answer.ok ? [answer.value] : []));
    const states = new Map(held.map((state) => [state.descriptor.logletId, state]));
    return { ok: true, value: { storeId, states } };
  });
  return new Map(
    replies.flatMap((reply) => (reply.kind === 'yes' ? [[reply.serverId, reply.value] as const] : [])),
  );
}

function withCopies(
  { trimPoint }: Chain,
  segment: Segment,
  { planned, stores }: { readonly planned: SegmentRepair; readonly stores: StoreStates },
): Segment {
  const { copies: listed = [], ...rest } = segment;
  const from = segment.start > trimPoint ? segment.start : trimPoint;
  const retained = (planned.laterCopies ?? []).filter(({ serverId, storeId }) => {
    const found = stores.get(serverId);
    const isListed = listed.some((one) => one.storeId === storeId);
    if (found === undefined) return isListed;
    const state = found.states.get(segment.logletId);
    const isComplete = state?.later === true && state.firstHeld <= from && state.localTail >= planned.end;
    return found.storeId === storeId && isComplete && (isListed || !lacksMore(state, segment));
  });
  const isSame =
    retained.length === listed.length &&
    retained.every((one) => listed.some((l) => l.storeId === one.storeId));
  if (isSame) return segment;
  return retained.length === 0 ? rest : { ...rest, copies: retained };
}

/** Whether the copy lacks any entries besides those whose loss an operator accepted. */
function lacksMore(state: LogletState, { lost = [] }: Segment): boolean {
  return (state.corrupt ?? []).some((span) => ownSpans(without(span, lost), state).length > 0);
}

/**
 * Turns a restored segment back into an ordinary one, if the stores that the chain lists now hold every entry
 * that the repository could supply.
 */
function withoutArchive(
  { trimPoint, retired }: Chain,
  segment: Segment,
  { planned, stores }: { readonly planned: SegmentRepair; readonly stores: StoreStates },
): Segment {
  const { archive, ...ordinary } = segment;
  if (archive === undefined || planned.archive?.restoredKind === undefined) return segment;
  const copies = [...segment.nodeset, ...(segment.copies ?? [])].flatMap(({ serverId, storeId }) => {
    const found = stores.get(serverId);
    const state = found?.storeId === storeId ? found.states.get(segment.logletId) : undefined;
    return state === undefined || retired.includes(storeId)
      ? []
      : { serverId, storeId, offline: false, state };
  });
  // Another restore may have extended the archive since the plan was made.
  const promised = archive.spans.flatMap((span) => without(span, segment.lost ?? []));
  const needed = within({ from: trimPoint, to: planned.end }, [...planned.archive.spans, ...promised]);
  const isOnServers = needed.every((span) => uncoveredInAnyStripe(span, segment, copies).length === 0);
  return isOnServers ? { ...ordinary, kind: planned.archive.restoredKind } : segment;
}
