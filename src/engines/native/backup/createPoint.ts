import { coverageOf, type Span } from '../../../core/archive.ts';
import { type Chain, endOfSegment, lastSegment, type Segment } from '../../../core/chain.ts';
import { attempt, DrError, isPortError, NotOffered } from '../../../core/errors.ts';
import { listLoglets, type Observation } from '../../../core/evidence.ts';
import type { LogId, LogletId, Position, ServerId } from '../../../core/ids.ts';
import { findCut, listSuccessors, type StateAfter } from '../../../core/restorePoint.ts';
import { logsText, plural } from '../../../core/text.ts';
import { askAll, valuesIn } from '../../../log/askAll.ts';
import { metaStoreFailed } from '../../../log/client/chainView.ts';
import { probeServers } from '../../../log/client/reconfigure/provision.ts';
import { reconfigure } from '../../../log/client/reconfigure/reconfigure.ts';
import { storesOf } from '../../../log/loglets/kinds.ts';
import type { LogServer, PausedLoglet } from '../../../log/logServer.ts';
import { type SegmentRef, segmentKey } from '../../../repository/native/data/format.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import type { NativePoint } from '../../../repository/restorePoint.ts';
import type { CreatedPoint, NewPoint, RestorePoints } from '../../../repository/restorePoints.ts';
import { backOffMs } from '../../../system/retry.ts';
import { type Cluster, type DataBackup, logContext, requireRegister } from '../cluster.ts';
import { observe } from '../observe/observe.ts';
import { mapLimit, readAllRegisters } from '../observe/observePoint.ts';
import { assertCurrent } from '../registers/currentRegister.ts';
import { backupData } from './backupData.ts';

interface PointSource extends DataBackup {
  readonly points: RestorePoints;
  /** The program that creates the point. It is only informational. */
  readonly writtenBy: string;
}

const MOST_TRIES = 5;
/** The delay before the first retry, which lets concurrent reconfigurations finish. It doubles each time. */
const FIRST_PAUSE_MS = 100;

/** A moment at which no log accepted an append. */
interface Moment {
  /** The end of each log at this moment. The entries before the end belong to the restore point. */
  readonly ends: ReadonlyMap<LogId, Position>;
  readonly at: number;
  readonly pauseMs: number;
  readonly tries: number;
}

/**
 * Creates a restore point. If the process is killed at any stage, it leaves only entries that the next backup
 * needs anyway.
 *
 *   1. Find a moment at which all logs are provably paused. The logs have resumed by the time it is proven.
 *   2. Back up the entries before that moment.
 *   3. Write the point. This comes last, so that any point that can be read can also be restored.
 */
export async function createNativePoint(
  deps: PointSource,
  name?: string,
): Promise<CreatedPoint<NewPoint<NativePoint>>> {
  const { cluster, points, writtenBy } = deps;
  const seen = await observe(cluster, { useRepository: false });
  await assertCurrent(cluster, { seen });
  assertAllRegisters(seen);
  const { ends, at, pauseMs, tries } = await findMoment(cluster);
  const logIds = [...ends.keys()];
  const copied = await backupData(deps, logIds);
  // The objects of such a log cover its positions, but with other entries than the log has now.
  const conflict = copied.find(({ problem }) => problem?.code === 'E_CONTRADICTION');
  if (conflict?.problem !== undefined)
    throw new DrError('E_CONTRADICTION', {
      message:
        `No restore point was created, because log ${conflict.logId} contradicts its backup. ` +
        `${conflict.problem.message}`,
    });
  const warnings: string[] = [];
  const logs: NativePoint['logs'][number][] = [];
  for (const [logId, end] of ends) {
    const chain = await requireRegister(cluster, logId);
    const held = await heldBefore(deps.archive, chain, end);
    const hole = held.missing;
    if (hole !== undefined && hole.loss === undefined)
      throw notHeld(logId, copied.find((one) => one.logId === logId)?.problem?.message);
    if (hole !== undefined)
      warnings.push(
        `Log ${logId} begins at ${held.from} in this restore point: ` +
          'an operator gave up entries before that position.',
      );
    const { generation, version } = chain;
    logs.push({ logId, end, from: held.from, chain: { generation, version }, segments: held.segments });
  }
  const point = await points.write<NewPoint<NativePoint>>({
    schemaVersion: 1,
    kind: 'restore-point',
    engine: 'native',
    id: cluster.random.ulid(),
    at,
    pauseMs,
    writtenBy,
    logs,
    ...(name !== undefined && { name }),
    cluster: { id: cluster.clusterId, name: cluster.name },
  });
  return { point, tries, warnings };
}

/**
 * A log whose register was lost would be missing from the point, and operators usually restore the newest
 * point.
 */
function assertAllRegisters({ registers, servers }: Observation): void {
  const known = new Set(registers.map(({ logId }) => logId));
  const lost = new Set(
    listLoglets({ servers }).flatMap(({ activatedAt, descriptor: { logId } }) =>
      activatedAt === undefined || known.has(logId) ? [] : [logId],
    ),
  );
  if (lost.size === 0) return;
  throw new DrError('E_METASTORE_LOST', {
    message:
      `No restore point was created: the MetaStore has no chain of ${logsText([...lost])}, ` +
      'although servers hold their entries. No entry was changed.',
  });
}

async function findMoment(cluster: Cluster): Promise<Moment> {
  const stage = cluster.reporter.stage('pausing all logs');
  let refused: ReadonlySet<LogletId> = new Set();
  for (let tries = 1; ; tries += 1) {
    const { cut, pauseMs, ...barrier } = await pauseLogs(cluster, refused);
    refused = barrier.refused;
    const at = cluster.clock.now();
    if (cut.shown) {
      stage.done(plural(cut.ends.size, 'log'));
      return { ends: cut.ends, at, pauseMs, tries };
    }
    if (tries === MOST_TRIES) {
      stage.failed(cut.because);
      throw new DrError('E_NO_INSTANT', {
        message:
          `No restore point was created: in ${tries} attempts, no moment was found at which all logs ` +
          `were provably paused (${cut.because}). All logs accept appends; no entry was changed.`,
      });
    }
    stage.update(`retrying: ${cut.because}`);
    await cluster.clock.sleep(
      backOffMs({ firstMs: FIRST_PAUSE_MS }, tries - 1) + cluster.random.below(FIRST_PAUSE_MS),
    );
  }
}

interface HeldRange {
  readonly from: Position;
  readonly segments: NativePoint['logs'][number]['segments'];
  /** The nearest segment before `from` that is incomplete in the repository. */
  readonly missing?: Segment;
}

/** Finds the longest range without gaps that the repository holds and that ends at `end`. */
async function heldBefore(archive: LogArchive, chain: Chain, end: Position): Promise<HeldRange> {
  const { logId, trimPoint } = chain;
  const refs = await archive.segments(logId);
  const segments: HeldRange['segments'][number][] = [];
  let from = end;
  for (const segment of chain.segments.toReversed()) {
    const first = segment.start > trimPoint ? segment.start : trimPoint;
    if (first >= from) continue;
    const manifest = await ensureManifest(archive, chain, segment, { from: first, to: from }, refs);
    if (manifest === undefined) return { from, segments, missing: segment };
    segments.unshift({ logletId: segment.logletId, from: first, to: from, manifest });
    from = first;
  }
  return { from, segments };
}

/**
 * Returns the manifest of the whole segment if there is one. Otherwise it writes a partial manifest for the
 * point, because the last segment of a log has no end yet.
 */
async function ensureManifest(
  archive: LogArchive,
  { logId }: Chain,
  segment: Segment,
  span: Span,
  refs: readonly SegmentRef[],
): Promise<HeldRange['segments'][number]['manifest'] | undefined> {
  const { logletId, end } = segment;
  const whole = refs.find((ref) => ref.logletId === logletId && ref.end === end && ref.from <= span.from);
  if (whole !== undefined) return { key: segmentKey(archive.clusterId, logId, whole), digest: whole.digest };
  const { used, gaps } = coverageOf(await archive.objects(logId, logletId), span);
  return gaps.length > 0 ? undefined : await archive.putPart(logId, segment, { span, objects: used });
}

function notHeld(logId: LogId, problem = 'Its entries are not in the repository.'): DrError {
  return new DrError('E_UNREACHABLE', {
    message:
      `No restore point was created: not all entries of log ${logId} could be copied. ` +
      `${problem} All logs accept appends; no entry was changed.`,
    hint: `\`vlog-dr backup --data --log ${logId}\` shows what is missing.`,
  });
}

/** Long enough for a busy cluster, but short enough that no client considers a paused sequencer dead. */
const LONGEST_PAUSE_MS = 1_500;

/**
 * Pauses all logs at one instant (protocol §10):
 *
 *   1. Pause the sequencers of all logs, with one request to each server. The instant is when the last one
 *      replies.
 *   2. Resume them. Each reports whether it stayed paused until then. If this process is killed first, the
 *      pauses expire by themselves.
 *   3. Read all registers, to check whether any log had continued in another loglet by then.
 *
 * `refused` holds the loglets that refused to pause in the previous attempt. Their logs are reconfigured
 * first, as they would be on their next append.
 */
export async function pauseLogs(cluster: Cluster, refused: ReadonlySet<LogletId> = new Set()) {
  const chains = await withSequencers(cluster, refused);
  const { tails, ...barrier } = await pauseAll(cluster, chains.map(lastSegment));
  const after = await observeAfter(cluster, chains);
  const paused = chains.map((chain) => ({ chain, tail: tails.get(idOf(lastSegment(chain))) }));
  return { cut: findCut(paused, after), ...barrier };
}

/**
 * Returns all chains, after reconfiguring each log that has no running sequencer or that refused to pause.
 */
async function withSequencers(cluster: Cluster, refused: ReadonlySet<LogletId>): Promise<Chain[]> {
  const [registers, live] = await Promise.all([
    readRegisters(cluster),
    probeServers(cluster, cluster.clusterId),
  ]);
  const running = new Set(live.candidates.map(({ incarnation }) => incarnation));
  const chains = [...registers.values()].filter((chain) => chain !== undefined);
  return await mapLimit(chains, async (chain) => {
    const last = lastSegment(chain);
    const { logletId, sequencer } = last;
    const hasEnded = endOfSegment(last) !== undefined;
    const isRunning = !hasEnded && sequencer !== undefined && running.has(sequencer.incarnation);
    if (isRunning && !refused.has(logletId)) return chain;
    return (await reconfigure(logContext(cluster, chain.logId), { suspect: logletId })).chain;
  });
}

/** The returned `tails` covers only the loglets that were paused from before the instant until after it. */
async function pauseAll({ clock, logServers, random }: Cluster, loglets: readonly Segment[]) {
  const pauseId = random.ulid();
  const askEach = async (ask: (server: LogServer, own: LogletId[]) => Promise<PausedLoglet[]>) => {
    const replies = await askAll(logServers, logServers.keys(), async (server) => {
      const own = loglets.filter(({ sequencer }) => sequencer?.serverId === server.serverId);
      return { ok: true, value: own.length === 0 ? [] : await ask(server, own.map(idOf)) };
    });
    // Retrying cannot help if a server is too old to pause.
    for (const reply of replies)
      if (reply.kind === 'nothing' && reply.error instanceof NotOffered) throw reply.error;
    return valuesIn(replies).flat();
  };
  const startedAt = clock.now();
  const paused = await askEach((server, own) => server.pause(pauseId, own, LONGEST_PAUSE_MS));
  const resumed = await askEach((server, own) => server.resume(pauseId, own));
  // The pause lasts from the first request until the last sequencer has resumed.
  const pauseMs = clock.now() - startedAt;
  const lasted = new Set(resumed.filter(({ answer }) => answer.ok).map(idOf));
  const tails = new Map<LogletId, Position>();
  const refused = new Set<LogletId>();
  for (const { logletId, answer } of paused) {
    if (answer.ok && lasted.has(logletId)) tails.set(logletId, answer.value.tail);
    // `notPaused` is transient: the sequencer is busy, or another process is creating a restore point.
    if (!answer.ok && answer.refusal.code !== 'notPaused') refused.add(logletId);
  }
  return { tails, refused, pauseMs };
}

async function observeAfter(cluster: Cluster, chains: readonly Chain[]): Promise<StateAfter> {
  const registers = await readRegisters(cluster);
  const successors = chains.flatMap((chain) => {
    const register = registers.get(chain.logId);
    return (register && listSuccessors(register, idOf(lastSegment(chain)))) ?? [];
  });
  const idle = await Promise.all(
    successors.map(async (segment): Promise<[LogletId, Set<ServerId>]> => {
      const { copies } = await storesOf(segment, cluster.logServers).states();
      const sleeping = copies.filter(({ state }) => state.activatedAt === undefined);
      return [segment.logletId, new Set(sleeping.map(({ serverId }) => serverId))];
    }),
  );
  return { registers, idle: new Map(idle) };
}

async function readRegisters(cluster: Cluster): Promise<ReadonlyMap<LogId, Chain | undefined>> {
  const registers = await attempt(() => readAllRegisters(cluster));
  if (isPortError(registers)) throw metaStoreFailed(registers, 'No restore point was created.');
  return registers;
}

function idOf({ logletId }: { readonly logletId: LogletId }): LogletId {
  return logletId;
}
