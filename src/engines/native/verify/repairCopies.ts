import { positionsIn, type Span, without } from '../../../core/archive.ts';
import { omitUndefined, smallest } from '../../../core/compare.ts';
import { attempt, DrError, ignorePortError, isPortError, PortError } from '../../../core/errors.ts';
import type { LogletId, Position, ServerId } from '../../../core/ids.ts';
import { type Chain, findSegment } from '../../../core/native/chain.ts';
import { buildStandIn, type Descriptor } from '../../../core/native/descriptor.ts';
import type { Generation } from '../../../core/native/generation.ts';
import type { LogletState } from '../../../core/native/logletState.ts';
import {
  type CopyRepair,
  type Delivery,
  type DescriptorRepair,
  type LogRepair,
  type NewCopy,
  type RepairCounts,
  type SegmentRepair,
  untrimmed,
} from '../../../core/native/repair.ts';
import { plural } from '../../../core/text.ts';
import { askAll, describeReplies, REFUSED, valuesIn } from '../../../log/askAll.ts';
import { storesOf } from '../../../log/loglets/kinds.ts';
import { askStates, stopIfFenced } from '../../../log/loglets/stores.ts';
import type { Refusal } from '../../../log/logServer.ts';
import type { CopyTargets } from '../client/writeCopies.ts';
import type { Cluster } from '../cluster.ts';
import { compareCopies } from '../observe/compareCopies.ts';
import { copySpan, toStripe } from './copySpan.ts';
import { fillFromArchive } from './fillFromArchive.ts';
import type { LogRepairInput } from './repairInput.ts';

/**
 * Fills the new copies on one server. The store tracks its own progress, so an interrupted run resumes where
 * it stopped. If one segment cannot be copied, the others are still copied.
 */
export async function deliver(
  input: LogRepairInput,
  { to, copies }: Delivery,
  progress: (detail: string) => void,
): Promise<RepairCounts> {
  const { logServers } = input.cluster;
  const { generation } = input.chain;
  let added = 0;
  const failed: string[] = [];
  for (const [index, { segment, copy }] of copies.entries()) {
    const { logletId, end } = segment;
    try {
      const { stripe } = copy.to;
      // The other new copies come before the repository, so that each object is downloaded only once.
      const peers =
        segment.archive === undefined ? [] : segment.newCopies.filter((one) => one.to.stripe === stripe);
      const sources = [...new Set([...copy.sources, ...peers.map((one) => one.to.serverId)])].filter(
        (id) => id !== to,
      );
      const descriptor = await chooseDescriptor(input, segment, [to, ...sources]);
      const provisioned = await provisionCopy(logServers, generation, { descriptor, copy });
      const filled = segment.archive && (await fillTogether(input, segment, to, progress));
      const state = filled?.state ?? provisioned;
      await copyEntries(input, { logletId, target: to, sources, stripe }, listLacking(state, end));
      await assertEqual(logServers, generation, { segment, copy });
      added += (filled?.added ?? 0) + Number(end - state.localTail);
    } catch (error) {
      if (!isPortError(error)) throw error;
      failed.push(`segment ${segment.index}: ${error.message}`);
    }
    progress(
      `${index + 1} of ${plural(copies.length, 'segment')}, ${plural(added, 'entry')}, ${input.pace.rate}`,
    );
  }
  if (failed.length === 0) return { added, healed: 0 };
  throw new PortError('unavailable', { subject: `copying to ${to}`, message: failed.join('; ') });
}

/** The first step that reaches a restored segment fills all of its copies. `state` is that of the step's own copy. */
async function fillTogether(
  input: LogRepairInput,
  segment: SegmentRepair,
  target: ServerId,
  progress: (detail: string) => void,
): Promise<{ readonly state: LogletState | undefined; readonly added: number }> {
  const { logServers } = input.cluster;
  for (const copy of segment.newCopies)
    await ignorePortError(async () => {
      const descriptor = await chooseDescriptor(input, segment, [
        ...new Set([copy.to.serverId, ...copy.sources, target]),
      ]);
      await provisionCopy(logServers, input.chain.generation, { descriptor, copy });
    });
  const added = await fillFromArchive(input, segment, progress);
  const [state] = valuesIn(await askStates(logServers, [target], segment.logletId));
  return { state, added };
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
  const held = [to.serverId, ...sources.filter((id) => id !== to.serverId).slice(0, 1)].flatMap((serverId) =>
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

/**
 * Takes the descriptor from the first server that has one. The target must come first, because it refuses any
 * other descriptor than the one that an interrupted run gave it.
 */
async function chooseDescriptor(
  { cluster, chain }: LogRepairInput,
  { logletId, archive }: SegmentRepair,
  servers: readonly ServerId[],
): Promise<Descriptor> {
  const found = await attempt(() => descriptorFrom(cluster.logServers, servers, logletId));
  if (!isPortError(found)) return found;
  const segment = findSegment(chain, logletId);
  if (archive === undefined || segment === undefined) throw found;
  // Only separate stripes can be copied in part, which leaves the segment in the repository.
  return buildStandIn(chain, segment, archive.restoredKind ?? 'striped');
}

/** Provisions the new copy, and returns its state. */
async function provisionCopy(
  servers: Cluster['logServers'],
  generation: Generation,
  { descriptor, copy }: { readonly descriptor: Descriptor; readonly copy: NewCopy },
): Promise<LogletState> {
  const { to, from, close, lost } = copy;
  const { logletId } = descriptor;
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
  if (reply?.kind === 'yes') return reply.value;
  throw new PortError('unavailable', { subject: `loglet ${logletId}`, message: describeReplies(replies) });
}

interface CopyTask {
  readonly logletId: LogletId;
  readonly target: ServerId;
  readonly sources: readonly ServerId[];
  /** Set if the target and the sources hold only one stripe. */
  readonly stripe?: number | undefined;
}

/** Copies spans to a sealed copy. It is idempotent: entries that the target already has are compared, not written. */
async function copyEntries(input: LogRepairInput, task: CopyTask, spans: readonly Span[]): Promise<void> {
  const { logletId, target, stripe } = task;
  const { cluster, chain, window } = input;
  const servers = cluster.logServers;
  const sources = { servers, serverIds: task.sources, logletId, stripe };
  const select: CopyTargets['select'] = (_, entries) => toStripe(input, logletId, stripe, entries);
  const targets = { servers, serverIds: [target], generation: chain.generation, logletId, window, select };
  const subject = `repair of ${logletId}`;
  for (const span of spans) {
    const { replies, unavailable } = await copySpan(input, { sources, targets, span });
    const [reply] = replies;
    if (reply?.kind === 'no') throw refusalError(task, reply.refusal);
    if (reply?.kind === 'nothing') {
      const message = `${target} is unreachable`;
      throw new PortError('unavailable', { subject, message, ...(reply.error && { cause: reply.error }) });
    }
    if (unavailable === undefined) continue;
    const message = `position ${unavailable} is no longer available from any of ${task.sources.join(', ')}`;
    throw new PortError('unavailable', { subject, message });
  }
}

/** The positions beyond a copy's tail, up to `to`. A copy skips the lost ones that it was provisioned without. */
function listLacking({ localTail, corrupt = [] }: CopyState, to: Position): Span[] {
  return localTail < to ? without({ from: localTail, to }, corrupt) : [];
}

type CopyState = Pick<LogletState, 'localTail' | 'corrupt'>;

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
  input: LogRepairInput,
  segment: SegmentRepair,
  { missing, damaged, sources, stripe, server: target }: CopyRepair,
  progress: (detail: string) => void,
): Promise<RepairCounts> {
  const { logletId } = segment;
  const task = { logletId, target, sources, stripe };
  // Seal the copy first. If no reachable server has the successor, no close record could be built, so a store
  // that missed the end of the segment is still unsealed.
  const [sealed] =
    (await input.cluster.logServers.get(target)?.seal(input.chain.generation, [logletId])) ?? [];
  await copyEntries(input, task, damaged);
  const healed = Number(positionsIn(damaged));
  if (missing === undefined) return { added: 0, healed };
  const filled = segment.archive && (await fillTogether(input, segment, target, progress));
  const from = smallest(filled?.state?.localTail ?? missing.from, missing.to);
  const corrupt = sealed?.answer.ok ? (sealed.answer.value.corrupt ?? []) : [];
  await copyEntries(input, task, listLacking({ localTail: from, corrupt }, missing.to));
  return { added: (filled?.added ?? 0) + Number(missing.to - from), healed };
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
