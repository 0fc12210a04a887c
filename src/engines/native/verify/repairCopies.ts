import { holds, positionsIn, without } from '../../../core/archive.ts';
import { type Chain, findSegment, type Segment } from '../../../core/chain.ts';
import { omitUndefined, sumBy } from '../../../core/compare.ts';
import type { Descriptor } from '../../../core/descriptor.ts';
import { DrError, isPortError, PortError } from '../../../core/errors.ts';
import type { Generation } from '../../../core/generation.ts';
import type { LogletId, Position, ServerId } from '../../../core/ids.ts';
import type { LogletState } from '../../../core/logletState.ts';
import {
  type CopyRepair,
  type Delivery,
  type DescriptorRepair,
  type LogRepair,
  type NewCopy,
  type RepairCounts,
  type SegmentRepair,
  untrimmed,
} from '../../../core/repair.ts';
import { ownSpans } from '../../../core/stripes.ts';
import { plural } from '../../../core/text.ts';
import { askAll, describeReplies, REFUSED } from '../../../log/askAll.ts';
import { storesOf } from '../../../log/loglets/kinds.ts';
import { readCopy } from '../../../log/loglets/readCopy.ts';
import { askStates, stopIfFenced } from '../../../log/loglets/stores.ts';
import type { LogServer, Refusal } from '../../../log/logServer.ts';
import type { Pace } from '../../../system/pace.ts';
import type { Cluster } from '../cluster.ts';
import { compareCopies } from '../observe/compareCopies.ts';
import { changeChain } from '../registers/currentRegister.ts';

/**
 * Fills the new copies on one server. The store tracks its own progress, so an interrupted run resumes where
 * it stopped. If one segment cannot be copied, the others are still copied.
 */
export async function deliver(
  { cluster: { logServers }, chain: { generation }, pace }: LogRepairInput,
  { to, copies }: Delivery,
  progress: (detail: string) => void,
): Promise<RepairCounts> {
  let added = 0;
  const failed: string[] = [];
  for (const [index, { segment, copy }] of copies.entries()) {
    const { logletId, end } = segment;
    try {
      const from = await provisionCopy(logServers, generation, { logletId, copy });
      const { sources } = copy;
      const task = { generation, logletId, target: to, sources, stripe: copy.to.stripe, pace };
      await copyEntries(logServers, task, { from, to: end });
      await assertEqual(logServers, generation, { segment, copy });
      added += Number(end - from);
    } catch (error) {
      if (!isPortError(error)) throw error;
      failed.push(`segment ${segment.index}: ${error.message}`);
    }
    progress(`${index + 1} of ${plural(copies.length, 'segment')}, ${plural(added, 'entry')}, ${pace.rate}`);
  }
  if (failed.length === 0) return { added, healed: 0 };
  throw new PortError('unavailable', { subject: `copying to ${to}`, message: failed.join('; ') });
}

/**
 * Compares digests of every byte that the new store reads back with the source. A copy that differs is
 * dropped.
 */
async function assertEqual(
  servers: Cluster['logServers'],
  generation: Generation,
  { segment: { logletId, end }, copy }: Delivery['copies'][number],
): Promise<void> {
  const { to, from, lost = [], sources } = copy;
  const copied = without({ from, to: end }, lost);
  const held = [to.serverId, ...sources.slice(0, 1)].flatMap((serverId) =>
    copied.map((span) => ({ serverId, stripe: to.stripe, ...span })),
  );
  const compared = await compareCopies(servers, logletId, held);
  if (compared.different.length === 0 && !compared.damaged.has(to.serverId)) return;
  await askAll(servers, [to.serverId], (server) => server.drop(generation, logletId));
  throw new PortError('corrupt', {
    subject: `loglet ${logletId}`,
    message:
      `the data read back from ${to.serverId} differs from the data copied to it, ` +
      'so the copy was discarded',
  });
}

async function descriptorFrom(
  servers: Cluster['logServers'],
  sources: readonly ServerId[],
  logletId: LogletId,
): Promise<Descriptor> {
  const replies = await askStates(servers, sources, logletId);
  for (const reply of replies) if (reply.kind === 'yes') return reply.value.descriptor;
  throw new PortError('unavailable', { subject: `loglet ${logletId}`, message: describeReplies(replies) });
}

/** Provisions the new copy, and returns the first position that it lacks. */
async function provisionCopy(
  servers: Cluster['logServers'],
  generation: Generation,
  { logletId, copy }: { readonly logletId: SegmentRepair['logletId']; readonly copy: NewCopy },
): Promise<bigint> {
  const { to, from, close, lost, sources } = copy;
  const descriptor = await descriptorFrom(servers, sources, logletId);
  const replies = await askAll(servers, [to.serverId], (server) =>
    server.provisionCopy(generation, {
      descriptor,
      close,
      from,
      ...omitUndefined({ lost, stripe: to.stripe }),
    }),
  );
  stopIfFenced(generation, replies);
  const [reply] = replies;
  if (reply?.kind === 'yes') return reply.value.localTail;
  throw new PortError('unavailable', { subject: `loglet ${logletId}`, message: describeReplies(replies) });
}

/**
 * Records all new copies of a log in its chain, in one write. Each store is queried first, because a copy is
 * reliable only if it is complete and still on the store that it was written to. A copy that is already
 * listed stays listed if its server was unreachable during planning, or if it has lost an entry since.
 */
export async function recordCopies(cluster: Cluster, { logId, segments }: LogRepair): Promise<void> {
  const due = segments.filter((segment) => segment.laterCopies !== undefined);
  const dueById = new Map(due.map((segment) => [segment.logletId, segment]));
  const stores = await readStoreStates(cluster, due);
  await changeChain(cluster, logId, {
    effect: 'The new copies exist, but are not used yet.',
    next: (chain) => {
      const changed = chain.segments.map((segment) => {
        const planned = dueById.get(segment.logletId);
        if (planned === undefined || planned.end !== segment.end) return segment;
        return withCopies(chain, segment, { planned, stores });
      });
      const isSame = changed.every((segment, index) => segment === chain.segments[index]);
      return isSame ? undefined : { ...chain, segments: changed };
    },
  });
}

type StoreStates = ReadonlyMap<
  ServerId,
  { readonly storeId: string; readonly states: ReadonlyMap<LogletId, LogletState> }
>;

async function readStoreStates({ logServers }: Cluster, due: readonly SegmentRepair[]): Promise<StoreStates> {
  const targets = new Set(due.flatMap(({ laterCopies = [] }) => laterCopies.map((one) => one.serverId)));
  const replies = await askAll(logServers, targets, async (server) => {
    const mine = due.filter(({ laterCopies = [] }) =>
      laterCopies.some((one) => one.serverId === server.serverId),
    );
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

interface CopyTask {
  readonly generation: Generation;
  readonly logletId: LogletId;
  readonly target: ServerId;
  readonly sources: readonly ServerId[];
  /** Set if the target and the sources hold only one stripe. */
  readonly stripe?: number | undefined;
  readonly pace?: Pace;
}

/**
 * Copies [from, to) to a sealed copy, holding one chunk in memory at a time. It is idempotent: entries that
 * the target already has are compared, not written. All copies of a loglet hold the same entry at a position,
 * because a single sequencer assigned each position once.
 */
async function copyEntries(
  servers: ReadonlyMap<ServerId, LogServer>,
  task: CopyTask,
  { from, to }: { readonly from: Position; readonly to: Position },
): Promise<void> {
  const sources = { servers, serverIds: task.sources, logletId: task.logletId, stripe: task.stripe };
  let next = from;
  while (next < to) {
    const chunk = await readCopy(sources, { from: next, to, determined: true });
    if (chunk.read === 'none')
      throw new PortError('unavailable', {
        subject: `repair of ${task.logletId}`,
        message: `position ${next} is no longer available from any of ${task.sources.join(', ')}`,
      });
    const replies = await askAll(servers, [task.target], (server) =>
      server.repair(task.generation, task.logletId, chunk.entries),
    );
    stopIfFenced(task.generation, replies);
    const [reply] = replies;
    if (reply?.kind === 'no') throw refusalError(task, reply.refusal);
    if (reply?.kind !== 'yes')
      throw new PortError('unavailable', {
        subject: `repair of ${task.logletId}`,
        message: `${task.target} is unreachable`,
        ...(reply?.error && { cause: reply.error }),
      });
    next += BigInt(chunk.entries.length);
    // Skip the lost positions that the copy was provisioned without, because no source has them.
    next = reply.value.corrupt?.find((span) => holds([span], next))?.to ?? next;
    await task.pace?.spend(sumBy(chunk.entries, ({ payload }) => payload.length));
  }
}

function refusalError({ logletId, target }: CopyTask, refusal: Refusal): Error {
  if (refusal.code === 'conflict')
    return new DrError('E_CONTRADICTION', {
      message:
        `The entry on ${target} at position ${refusal.position} of loglet ${logletId} differs ` +
        'from the other copies. It was not overwritten.',
      hint: '`vlog-dr verify` shows where copies differ.',
      context: { logletId, server: target, position: String(refusal.position) },
    });
  return new PortError('conflict', {
    subject: `repair of ${logletId}`,
    message: `${target} ${REFUSED[refusal.code]}`,
  });
}

export interface LogRepairInput {
  readonly cluster: Cluster;
  readonly chain: Chain;
  readonly pace: Pace;
}

export async function closeCopies({ cluster, chain }: LogRepairInput, segment: SegmentRepair): Promise<void> {
  const { close } = segment;
  const inChain = findSegment(chain, segment.logletId);
  if (close === undefined || inChain === undefined) return;
  const { replies } = await storesOf(inChain, cluster.logServers).close(chain.generation, close.record);
  const refused = replies.filter((reply) => reply.kind !== 'yes' && close.servers.includes(reply.serverId));
  if (refused.length > 0)
    throw new PortError('unavailable', { subject: 'close', message: describeReplies(refused) });
}

export async function repairCopy(
  { cluster: { logServers }, chain: { generation }, pace }: LogRepairInput,
  { logletId }: SegmentRepair,
  { missing, damaged, sources, stripe, server: target }: CopyRepair,
): Promise<RepairCounts> {
  const task = { generation, logletId, target, sources, stripe, pace };
  // Seal the copy first. If no reachable server has the successor, no close record could be built, so a store
  // that missed the end of the segment is still unsealed.
  await logServers.get(target)?.seal(generation, [logletId]);
  for (const span of damaged) await copyEntries(logServers, task, span);
  if (missing !== undefined) await copyEntries(logServers, task, missing);
  return {
    added: missing === undefined ? 0 : Number(missing.to - missing.from),
    healed: Number(positionsIn(damaged)),
  };
}

export async function readRemainingWork(
  { metaStore }: Cluster,
  planned: LogRepair,
): Promise<{ readonly chain: Chain; readonly log: LogRepair }> {
  const chain = await metaStore.get(planned.logId);
  if (chain !== undefined) {
    const log = untrimmed(planned, chain);
    if (log.segments.every((segment) => findSegment(chain, segment.logletId)?.end === segment.end))
      return { chain, log };
  }
  throw new PortError('conflict', {
    subject: 'the register',
    message: 'it no longer holds the segments that the plan was based on. Nothing was changed in this log',
  });
}

/** Restores a damaged descriptor. The store compares digests, and refuses any descriptor but the original. */
export async function giveDescriptor(
  { logServers }: Pick<Cluster, 'logServers'>,
  { server, logletId, generation, sources }: DescriptorRepair,
): Promise<void> {
  const known = await descriptorFrom(logServers, sources, logletId);
  const given = await askAll(logServers, [server], (target) => target.provision(generation, known));
  stopIfFenced(generation, given);
  if (given.every((reply) => reply.kind === 'yes')) return;
  throw new PortError('unavailable', { subject: `loglet ${logletId}`, message: describeReplies(given) });
}
