import type { Span } from '../../../core/archive.ts';
import { smallest } from '../../../core/compare.ts';
import type { Position, ServerId } from '../../../core/ids.ts';
import type { LogletState } from '../../../core/native/logletState.ts';
import type { SegmentRepair } from '../../../core/native/repair.ts';
import { askStates } from '../../../log/loglets/stores.ts';
import type { CopyTargets } from '../client/writeCopies.ts';
import { copySpan, toStripe } from './copySpan.ts';
import type { LogRepairInput } from './repairInput.ts';

/**
 * Fills all planned copies of a restored segment at once, so that each object is downloaded only once. A server that
 * fails is left behind, and its own step of the repair reports the reason. Returns the number of entries added.
 */
export async function fillFromArchive(
  input: LogRepairInput,
  segment: SegmentRepair,
  progress: (detail: string) => void,
): Promise<number> {
  const { logletId, end, copies, newCopies, index } = segment;
  const { logServers: servers } = input.cluster;
  const { generation } = input.chain;
  const stripes = new Map([
    ...copies.map(({ server, stripe }) => [server, stripe] as const),
    ...newCopies.map(({ to }) => [to.serverId, to.stripe] as const),
  ]);
  const holders = new Set([
    ...stripes.keys(),
    ...[...copies, ...newCopies].flatMap(({ sources }) => sources),
  ]);
  const states = new Map<ServerId, LogletState>();
  for (const reply of await askStates(servers, [...holders], logletId))
    if (reply.kind === 'yes') states.set(reply.serverId, reply.value);
  const isStriped = [...stripes.values()].some((stripe) => stripe !== undefined);

  let added = 0;
  const onWritten: CopyTargets['onWritten'] = (entries, serverIds) => {
    const from = entries[0]?.position ?? end;
    added += entries.length * serverIds.length;
    input.onRestored?.(input.chain.logId, { from, to: from + BigInt(entries.length) });
    progress(`segment ${index}, position ${from} of ${end}, ${input.pace.rate}`);
  };
  const select: CopyTargets['select'] = (id, entries) => toStripe(input, logletId, stripes.get(id), entries);
  for (;;) {
    const round = planRound(states, stripes, end);
    if (round === undefined) return added;
    const { span, serverIds } = round;
    const ahead = [...states].filter(([, { localTail }]) => localTail > span.from && !isStriped);
    const sources = { servers, serverIds: ahead.map(([id]) => id), logletId };
    const targets = { servers, serverIds, generation, logletId, window: input.window, select, onWritten };
    const { replies } = await copySpan(input, { sources, targets, span });
    if (replies.length === 0) return added;
    for (const reply of replies) {
      if (reply.kind === 'yes') states.set(reply.serverId, reply.value);
      else states.delete(reply.serverId);
    }
  }
}

/**
 * Chooses the copies with the lowest tail. They are filled up to the tail of the next copy, which then joins them, or
 * up to the first position that one of them skips.
 */
function planRound(
  states: ReadonlyMap<ServerId, LogletState>,
  wanted: ReadonlyMap<ServerId, unknown>,
  end: Position,
): { readonly span: Span; readonly serverIds: readonly ServerId[] } | undefined {
  const targets = [...states].filter(([id]) => wanted.has(id));
  const from = targets.map(([, { localTail }]) => localTail).reduce(smallest, end);
  if (from === end) return undefined;
  const to = targets
    .flatMap(([, { localTail, corrupt = [] }]) => [localTail, ...corrupt.map((skipped) => skipped.from)])
    .filter((position) => position > from)
    .reduce(smallest, end);
  const lagging = targets.filter(([, { localTail }]) => localTail === from);
  return { span: { from, to }, serverIds: lagging.map(([id]) => id) };
}
