import type { ArchiveRef } from '../../../core/archive.ts';
import { canonicalJson } from '../../../core/canonical.ts';
import { smallest, sumBy } from '../../../core/compare.ts';
import { attempt, DrError, isPortError } from '../../../core/errors.ts';
import type { LogId, Position, ServerId } from '../../../core/ids.ts';
import type { Chain, Entry } from '../../../core/native/chain.ts';
import { type Descriptor, toSegment } from '../../../core/native/descriptor.ts';
import { compareGenerations, type Generation } from '../../../core/native/generation.ts';
import {
  describeFullDisks,
  isRestoredFrom,
  MOST_TRIES,
  nameRenamed,
  restoredLoglet,
} from '../../../core/native/restorePoint.ts';
import { logsText, plural } from '../../../core/text.ts';
import { agreed, askStatus, describeReplies, valuesIn } from '../../../log/askAll.ts';
import type { LogContext } from '../../../log/client/context.ts';
import { firstChain, firstDescriptor, provisionFirst } from '../../../log/client/createLog.ts';
import { replaceChain } from '../../../log/client/reconfigure/install.ts';
import { inBrackets, type LiveServers, probeServers } from '../../../log/client/reconfigure/provision.ts';
import { reconfigure } from '../../../log/client/reconfigure/reconfigure.ts';
import { openLoglet } from '../../../log/loglets/kinds.ts';
import { askStates, type Copy } from '../../../log/loglets/stores.ts';
import { weighObject } from '../../../repository/native/data/dataObject.ts';
import type { LogOfCut } from '../../../repository/native/resolve/needs.ts';
import { OBJECTS_AT_A_TIME, type Resolver } from '../../../repository/native/resolve/resolver.ts';
import { TASK_BYTES } from '../../../system/budget.ts';
import { mapAhead } from '../../../system/concurrency.ts';
import { SendWindow } from '../../../system/sendWindow.ts';
import { type CopyTargets, writeCopies } from '../client/writeCopies.ts';
import { type Cluster, logContext, newLogIn, requireArchive } from '../cluster.ts';
import { eachLog } from '../manyLogs.ts';
import { attachHistory } from './attachHistory.ts';
import { CopyProgress, type SizedLog } from './copyProgress.ts';
import type { RestoredCut } from './inherit.ts';
import { inheritEntries } from './inherit.ts';
import { type ObjectRead, type OnUnreadable, resolveLog } from './readCut.ts';
import { retryCopy } from './retryCopy.ts';
import { ReturningServers } from './returningServers.ts';
import { isLinkFast } from './transferTime.ts';

interface Refill {
  readonly cluster: Cluster;
  /** The entries of the lost cluster. */
  readonly resolver: Resolver;
  /** The id of the point, and the name from which the id of the first loglet is derived. */
  readonly pointId: string;
  readonly owner: string;
  readonly log: LogOfCut;
  /** The name that the log gets. */
  readonly logId: LogId;
  /** Present if the goal is `attach`. */
  readonly repositoryId: string | undefined;
  readonly window: SendWindow;
  readonly servers: ReturningServers;
  /** Called before each attempt to copy, with the position that every copy has reached. */
  readonly onResume: (position: Position) => void;
  /** Called if the log's history gets fewer copies than configured, because some servers cannot be used. */
  readonly onNarrow: (complaints: string) => void;
  readonly progress: (entries: readonly Entry[]) => void;
  readonly onUnreadable: RefillRequest['onUnreadable'];
  readonly assertWanted: RefillRequest['assertWanted'];
}

/**
 * `copy` writes the entries, but does not let the logs exist yet. `open` also copies any entries that are missing.
 * `attach` opens the logs without copying, so that their entries are read from the repository.
 */
export type RefillGoal = 'copy' | 'open' | 'attach';

export interface RefillRequest extends RestoredCut {
  readonly goal?: RefillGoal;
  /** Lets several calls of one run share their wait for a server. */
  readonly servers?: ReturningServers;
  /** The sizes of the logs, for an estimate of the remaining time. */
  readonly sizes?: readonly SizedLog[];
  readonly onUnreadable?: OnUnreadable;
  /** Another name for the point's only log. */
  readonly as?: LogId;
  /**
   * Throws if the restore was abandoned. It is called between the creation of a loglet and its first entry, so
   * either the loglet stays empty, or the restore that has taken over finds and deletes it.
   */
  readonly assertWanted?: () => Promise<void>;
}

export type RefillLog = (logId: LogId) => Promise<unknown>;

/**
 * Restores several logs of a point at once. `run` restores the log of one item, for example in a journaled
 * step.
 */
export async function refillLogs<Item>(
  { servers = new ReturningServers(), ...whole }: RefillRequest,
  items: readonly Item[],
  run: (item: Item, refill: RefillLog) => Promise<unknown>,
): Promise<void> {
  const { cluster, point, resolver, goal = 'open', as, assertWanted, onUnreadable, sizes } = whole;
  const stage = cluster.reporter.stage(
    `${goal === 'copy' ? 'copying' : 'restoring'} ${plural(items.length, 'log')}`,
  );
  let [done, bytes] = [0, 0];
  const estimate = sizes && new CopyProgress(cluster.clock, sizes);
  const window = new SendWindow(cluster.clock, cluster.archive?.objectBytes);
  if (goal !== 'attach') window.isFast = await isLinkFast(cluster, sizes ?? []);
  const repositoryId = goal === 'attach' ? await cluster.snapshots?.ensureRepositoryIdentity() : undefined;
  const narrow = new Map<LogId, string>();
  const refill: RefillLog = async (source) => {
    const log = point.logs.find((one) => one.logId === source);
    if (log === undefined) return undefined;
    const owner = as === undefined ? source : nameRenamed(source, as);
    const progress = (entries: readonly Entry[]): void => {
      bytes += sumBy(entries, ({ payload }) => payload.length);
      const from = entries[0]?.position ?? log.from;
      stage.update(
        estimate?.advance(source, { from, to: from + BigInt(entries.length) }) ??
          `${done} done, ${bytes} bytes written`,
      );
    };
    const request = {
      onUnreadable,
      cluster,
      resolver,
      pointId: point.id,
      owner,
      log,
      logId: as ?? source,
      repositoryId,
      window,
      servers,
      onNarrow: (complaints: string) => void narrow.set(as ?? source, complaints),
      progress,
      assertWanted,
    };
    return await retryCopy(cluster.clock, log.from, (onResume) => refillLog({ ...request, onResume }, goal));
  };
  await eachLog(items, async (item) => {
    await run(item, refill);
    done += 1;
  });
  const [complaints] = narrow.values();
  if (complaints !== undefined)
    cluster.reporter.warn(
      `The history of ${logsText([...narrow.keys()])} is stored on fewer servers than \`nodesetSize\` asks for${inBrackets(complaints)}. ` +
        'Run `vlog-dr repair --apply` when more servers are available.',
    );
  stage.done(bytes === 0 ? plural(done, 'log') : `${plural(done, 'log')}, ${bytes} bytes`);
}

/**
 * Recreates a log as it was at a restore point (protocol §10):
 *
 *   1. Create a first loglet and seal it while it is empty, so that no client can append to it.
 *   2. Write the entries to every store of its nodeset. A resumed run finds the loglet by its name and
 *      continues. The stores skip the gaps, and the chain records them as given up.
 *   3. Only then write the register, so that a visible log is always complete.
 *   4. Continue the log in a second loglet. If the run is killed first, the next client that appends does
 *      this.
 */
async function refillLog(refill: Refill, goal: RefillGoal): Promise<void> {
  const { cluster, log, logId } = refill;
  const ctx = logContext(cluster, logId);
  let chain = await cluster.metaStore.get(logId);
  if (chain === undefined) {
    const isAttached = goal === 'attach' && log.segments.length > 0;
    const { descriptor, generation, isInherited } = await begin(refill, ctx, isAttached);
    const { copies, replies } = await openLoglet(toSegment(descriptor), cluster.logServers).seal(generation);
    if (copies.length < descriptor.nodeset.length && !isInherited)
      throw await notEverywhere(refill, describeReplies(replies));
    await refill.assertWanted?.();
    if (!isAttached) await fill(refill, { logletId: descriptor.logletId, generation }, copies);
    if (goal === 'copy') return;
    const bare = firstChain(descriptor);
    const lost = log.gaps;
    const first = {
      ...bare,
      generation,
      segments: bare.segments.map((segment) => ({ ...segment, ...(lost && { lost }) })),
    };
    const to = isAttached
      ? await attachHistory(ctx, first, log.end, await inherit(refill, descriptor))
      : first;
    chain = (await replaceChain(ctx, { from: undefined, to, effect: 'The log does not exist yet.' })).current;
  }
  assertRestoredFrom(chain, refill);
  if (goal !== 'copy') await continueLog(ctx, chain, log.end);
}

async function inherit(
  { cluster, resolver, log, repositoryId, onUnreadable }: Refill,
  descriptor: Descriptor,
): Promise<ArchiveRef> {
  if (repositoryId === undefined) throw new Error('a history cannot be attached without a repository');
  return {
    repositoryId,
    ...(await inheritEntries(
      { resolver, own: requireArchive(cluster), budget: cluster.budget, onUnreadable },
      log,
      toSegment(descriptor),
    )),
  };
}

/**
 * Provisions the first loglet. It reuses the loglet of an earlier run, unless one of that loglet's stores is
 * gone, or the loglet is unfinished and was started with other gaps. A loglet that has inherited entries is always
 * reused, because a rebuild would take them for the entries of an unknown loglet.
 */
async function begin(
  refill: Refill,
  ctx: LogContext,
  mayBeInherited: boolean,
): Promise<{
  readonly descriptor: Descriptor;
  readonly generation: Generation;
  readonly isInherited: boolean;
}> {
  const { cluster, pointId, owner, log } = refill;
  const { clusterId, logServers } = cluster;
  // Attaching a history copies nothing, and must not keep appends waiting. The repair that follows adds the copies.
  const live = await (mayBeInherited ? probeServers(ctx, clusterId) : refill.servers.probe(cluster));
  const { retired = [] } = owner === log.logId ? {} : await newLogIn(cluster);
  const stores = new Set(live.candidates.map(({ storeId }) => storeId));
  for (let tries = 0; tries < MOST_TRIES; tries += 1) {
    const logletId = restoredLoglet(pointId, owner, tries);
    const replies = await askStates(logServers, [...logServers.keys()], logletId);
    const states = valuesIn(replies);
    const held = states[0]?.descriptor;
    const location = { clusterId, logId: log.logId, logletId };
    if (mayBeInherited && held && (await cluster.archive?.repository.inheritances?.find(location)))
      return { descriptor: held, generation: await findGeneration(cluster, held, live), isInherited: true };
    const hasOtherGaps = states.some(
      ({ corrupt = [] }) => canonicalJson(corrupt) !== canonicalJson(log.gaps ?? []),
    );
    if (hasOtherGaps && states.every(({ localTail }) => localTail < log.end)) continue;
    if (held !== undefined && !held.nodeset.every(({ storeId }) => stores.has(storeId))) continue;
    const restored = { point: pointId, end: log.end };
    const request = { clusterId, retired, start: log.from, logletId, restored };
    const descriptor = held ?? firstDescriptor(ctx, live, request);
    const generation = await findGeneration(cluster, descriptor, live);
    await refill.assertWanted?.();
    await provisionFirst(ctx, descriptor, log.gaps, generation);
    const wanted = Math.min(cluster.policy.nodesetSize, logServers.size);
    if (held === undefined && descriptor.nodeset.length < wanted) refill.onNarrow(live.complaints);
    return { descriptor, generation, isInherited: false };
  }
  throw await notEverywhere(refill, live.complaints);
}

/**
 * A recovery may have fenced the servers since an earlier run created the loglet. The restore takes the new
 * generation only if a register shows that the recovery wrote to this MetaStore, and not to another one.
 */
async function findGeneration(
  { metaStore }: Cluster,
  { generation: created }: Descriptor,
  { generation: current = created }: LiveServers,
): Promise<Generation> {
  if (compareGenerations(current, created) <= 0) return created;
  for (const logId of await metaStore.list()) {
    const chain = await metaStore.get(logId);
    if (chain !== undefined && compareGenerations(chain.generation, current) === 0) return current;
  }
  return created;
}

/** Each object is fetched once, and written to all stores that lack it. */
async function fill(
  refill: Refill,
  { logletId, generation }: Pick<Descriptor, 'logletId' | 'generation'>,
  copies: readonly Copy[],
): Promise<void> {
  const { cluster, log, window, progress } = refill;
  const tails = new Map(copies.map(({ serverId, state }) => [serverId, state.localTail]));
  const targets: CopyTargets = {
    servers: cluster.logServers,
    serverIds: [...tails.keys()],
    generation,
    logletId,
    window,
    select: (serverId, entries) => {
      const isHeld = (entries.at(-1)?.position ?? log.from) < (tails.get(serverId) ?? log.from);
      return isHeld ? undefined : entries;
    },
    onWritten: progress,
  };
  const reached = [...tails.values()].reduce(smallest, log.end);
  refill.onResume(reached);
  const reads = await resolveLog(refill.resolver, log, refill.onUnreadable, reached);
  const bytes = sumBy(reads, ({ piece }) => weighObject(piece.object));
  const replies = await cluster.budget.takeForCopy(bytes, () =>
    writeCopies(targets, readObjects(refill, reads)),
  );
  if (agreed(replies).size < replies.length) throw await notEverywhere(refill, describeReplies(replies));
  for (const reply of replies) if (reply.kind === 'yes') tails.set(reply.serverId, reply.value.localTail);
  const short = [...tails].filter(([, tail]) => tail !== log.end).map(([id]: [ServerId, Position]) => id);
  if (short.length > 0) throw await notEverywhere(refill, `${short.join(', ')} did not store all of them`);
}

/** Yields the entries of each object, after checking its digest. */
async function* readObjects(
  { resolver, onUnreadable }: Refill,
  reads: readonly ObjectRead[],
): AsyncGenerator<Iterable<Entry>> {
  const download = async ({ need, piece }: ObjectRead) => ({
    key: piece.key,
    entries: await attempt(() => resolver.read(need, piece), 'corrupt', 'notFound'),
  });
  const weigh = ({ piece }: ObjectRead): number =>
    Math.max(piece.object.sizeBytes, TASK_BYTES / OBJECTS_AT_A_TIME);
  for await (const { key, entries } of mapAhead(reads, TASK_BYTES, download, weigh)) {
    if (isPortError(entries)) {
      await onUnreadable?.(key, entries);
      throw entries;
    }
    yield entries;
  }
}

/**
 * No client can have appended to the first loglet, so it ends after the restored entries, whichever client
 * reconfigures the log.
 */
async function continueLog(ctx: LogContext, chain: Chain, end: Position): Promise<void> {
  const [first] = chain.segments;
  const after = first && (await reconfigure(ctx, { suspect: first.logletId })).chain;
  if (after?.segments[0]?.end === end) return;
  throw new DrError('E_CONTRADICTION', {
    message:
      `Log ${ctx.logId} was restored up to ${end}, ` +
      `but continued at ${after?.segments[0]?.end ?? 'no position'}.`,
  });
}

function assertRestoredFrom({ logId, segments: [first] }: Chain, { pointId, owner }: Refill): void {
  if (first !== undefined && isRestoredFrom(pointId, owner, first.logletId)) return;
  throw new DrError('E_EXISTS', {
    message: `Log ${logId} already exists, and was not restored from this restore point. It was not changed.`,
    hint: 'Restore into an empty cluster.',
  });
}

async function notEverywhere({ cluster, logId }: Refill, why: string): Promise<DrError> {
  const failed = `The entries of log ${logId} could not be written to all of its servers`;
  const effect =
    'The log does not exist yet. The entries written so far are kept, and the next attempt reuses them.';
  const full = valuesIn(await askStatus(cluster.logServers)).filter(({ room }) => room === 'none');
  if (full.length > 0)
    return new DrError('E_SERVER_FULL', { message: `${failed}. ${describeFullDisks(full)}`, effect });
  return new DrError('E_UNREACHABLE', {
    message: `${failed}: ${why}.`,
    effect,
    hint: 'Start the servers listed above, and resume the run.',
  });
}
