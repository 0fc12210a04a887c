import { positionsIn, type Span, within, without } from '../../../core/archive.ts';
import { nextCommand } from '../../../core/commandLine.ts';
import { attempt, ignorePortError, isPortError, PortError } from '../../../core/errors.ts';
import { type ClusterState, findVerdict, type LogState } from '../../../core/findings/native/clusterState.ts';
import { lowerBound } from '../../../core/findings/native/lastLoglet.ts';
import type { Position } from '../../../core/ids.ts';
import { findSegment, type Segment } from '../../../core/native/chain.ts';
import { isDescribedBy } from '../../../core/native/descriptor.ts';
import { liveCopies, liveMembers } from '../../../core/native/reconstruct/candidates.ts';
import type { LogletInfo } from '../../../core/native/reconstruct/logletInfo.ts';
import { givenTail, uncoveredInAnyStripe } from '../../../core/native/reconstruct/segments.ts';
import { inflect, listed, ranges } from '../../../core/text.ts';
import type { VerifyProblem } from '../../../core/verification.ts';
import { reportDamage } from '../../../repository/checks/reportDamage.ts';
import type { DecodedObject } from '../../../repository/native/data/dataObject.ts';
import { objectKey } from '../../../repository/native/data/format.ts';
import { LogArchive } from '../../../repository/native/data/logArchive.ts';
import type { Piece } from '../../../repository/native/resolve/cover.ts';
import { listArchivedNeeds } from '../../../repository/native/resolve/needs.ts';
import { toReadError } from '../../../repository/native/resolve/resolution.ts';
import { Resolver } from '../../../repository/native/resolve/resolver.ts';
import { mapAhead } from '../../../system/concurrency.ts';
import type { Cluster } from '../cluster.ts';
import { type CopyComparison, type CopySpan, common, compareCopies } from '../observe/compareCopies.ts';

export type LogCheck = Awaited<ReturnType<typeof verifyLog>>;

/**
 * The number of segments that are verified concurrently. Several logs are verified at once too, so it must
 * stay low enough for a server to answer each digest request in time.
 */
const SEGMENTS_AHEAD = 4;

/** Reads every copy of every segment of one log, up to where its positions are determined. */
export async function verifyLog(
  cluster: Cluster,
  log: LogState,
  { servers }: ClusterState,
  progress: (detail: string) => void,
) {
  const { path } = log.rebuilt.branching;
  const total = { segments: 0, copies: 0, positions: 0n, entries: 0, bytes: 0, descriptors: 0 };
  const problems: VerifyProblem[] = [];
  const comparisons = mapAhead(path.entries(), SEGMENTS_AHEAD, async ([index, info]) => {
    const next = path[index + 1];
    const end = next?.start ?? (log.last === undefined ? info.start : lowerBound(log.last));
    return { index, info, next, compared: await compareSegment(cluster, log, info, end) };
  });
  for await (const { index, info, next, compared } of comparisons) {
    progress(`segment ${info.index}, ${index + 1} of ${path.length}`);
    total.segments += 1;
    total.copies += compared.copies;
    total.positions += compared.positions;
    total.entries += compared.entries;
    total.bytes += compared.bytes;
    total.descriptors += info.copies.length;
    const listedAs = log.register && findSegment(log.register, info.logletId);
    const archived = listedAs && (await verifyArchived(cluster, log, listedAs, listHeld(info, compared)));
    total.entries += archived?.entries ?? 0;
    total.bytes += archived?.bytes ?? 0;
    problems.push(...(archived?.problems ?? []));
    const silent = info.nodeset
      .map((member) => member.serverId)
      .filter((id) => servers.get(id)?.state === 'unreachable');
    problems.push(
      ...dataProblems(log, info, compared, silent),
      ...descriptorProblems(log, info),
      ...(next === undefined ? [] : openProblems(log, info)),
    );
  }
  return { ...total, problems };
}

/**
 * Reading a large log takes hours. If a copy stops because the log was trimmed meanwhile, the comparison
 * restarts from the new trim point.
 */
async function compareSegment(
  { logServers, metaStore }: Cluster,
  { logId, rebuilt }: LogState,
  info: LogletInfo,
  end: Position,
): Promise<CopyComparison> {
  for (let { trimPoint } = rebuilt; ; ) {
    const compared = await compareCopies(logServers, info.logletId, spansOf(info, trimPoint, end));
    if (compared.stopped.size === 0) return compared;
    const now = await ignorePortError(() => metaStore.get(logId));
    if (now === undefined || now.trimPoint <= trimPoint) return compared;
    trimPoint = now.trimPoint;
  }
}

/**
 * The spans to read from each copy. Entries above a final end are only quarantined, and those below the trim
 * point are not guaranteed. Positions that were given up are read from any copy that has them again; a copy
 * that was made without them reports them as corrupt.
 */
function spansOf(info: LogletInfo, trimPoint: Position, end: Position): CopySpan[] {
  return liveCopies(info).flatMap(({ serverId, state }) => {
    const held = common({ from: state.firstHeld, to: givenTail(state) }, { from: trimPoint, to: end });
    const lacking = (info.lost ?? []).flatMap((span) => within(span, state.corrupt ?? []));
    return without(held, lacking).map((span) => ({ serverId, stripe: state.stripe?.index, ...span }));
  });
}

function dataProblems(
  log: LogState,
  info: LogletInfo,
  compared: CopyComparison,
  silent: readonly string[],
): VerifyProblem[] {
  const { logId } = log;
  const about = { logId, logletId: info.logletId } as const;
  const where = `segment ${info.index} of log ${logId}`;
  const problems: VerifyProblem[] = [];
  for (const [serverId, all] of compared.damaged) {
    // A repair cannot restore positions that no copy has. They are reported below.
    const positions = all.flatMap((span) => without(span, compared.nowhere));
    if (positions.length === 0) continue;
    problems.push({
      ...about,
      weighs: 'risk',
      kind: 'damaged',
      message: `${serverId} holds damaged entries of ${where}: ${counted(positions)}. They are not served.`,
      servers: [serverId],
      positions,
      next: nextCommand('repair'),
    });
  }
  for (const [serverId, why] of compared.stopped)
    problems.push({
      ...about,
      weighs: 'risk',
      kind: 'unreadable copy',
      message:
        `The copy of ${where} on ${serverId} could not be read to its end: ${why}. ` +
        'The rest of that copy is not verified.',
      servers: [serverId],
      next: null,
    });
  if (compared.different.length > 0)
    problems.push({
      ...about,
      weighs: 'loss',
      kind: 'different',
      message:
        `Copies of ${where} hold different entries at ${counted(compared.different)}. ` +
        'It is unknown which entry was acknowledged, so do not change these copies.',
      servers: liveCopies(info).map((copy) => copy.serverId),
      positions: [...compared.different],
      next: null,
    });
  // Gaps that the loglet states already show are reported as separate findings.
  const reported = findVerdict(log, info.logletId)?.missing ?? [];
  const gone = compared.nowhere.flatMap((span) =>
    without(span, [...reported, ...(info.archived?.spans ?? [])]),
  );
  if (gone.length > 0)
    problems.push({ ...about, ...goneProblem(where, gone, [...silent, ...compared.stopped.keys()]) });
  return problems;
}

/** Reports positions that are damaged on every reachable copy. An unreachable copy may still be intact. */
function goneProblem(where: string, positions: Span[], mayHave: readonly string[]): VerifyProblem {
  const what = `In ${where}, ${counted(positions)} cannot be read from any reachable server`;
  const isLost = mayHave.length === 0;
  return {
    weighs: isLost ? 'loss' : 'risk',
    kind: isLost ? 'lost' : 'unreachable',
    message: isLost
      ? `${what}, although every member of its nodeset answered. ` +
        "They are lost, unless a backup of the log's data has them."
      : `${what}. ${listed(mayHave)} may have them.`,
    positions,
    next: null,
  };
}

function counted(spans: readonly Span[]): string {
  const count = positionsIn(spans);
  return count === 1n ? `position ${spans[0]?.from}` : `${count} positions starting at ${spans[0]?.from}`;
}

/** The chain and the stores must agree on a loglet's servers, policy and sequencer. */
function descriptorProblems({ logId, register }: LogState, info: LogletInfo): VerifyProblem[] {
  const segment = register && findSegment(register, info.logletId);
  if (segment === undefined) return [];
  const differing = info.copies.filter(({ state }) => !isDescribedBy(segment, state.descriptor));
  if (differing.length === 0) return [];
  const servers = differing.map((copy) => copy.serverId);
  const message =
    `The descriptor of ${info.logletId} on ${listed(servers)} does not match the register of ` +
    `log ${logId} for segment ${info.index}. These copies are not used.`;
  const about = { logId, logletId: info.logletId, servers };
  return [{ weighs: 'risk', kind: 'descriptor', ...about, message, next: nextCommand('assess') }];
}

/** A store that missed the end of a loglet serves fewer entries than it could, but no entry is lost. */
function openProblems({ logId }: LogState, info: LogletInfo): VerifyProblem[] {
  const open = liveMembers(info).filter((copy) => copy.state.close === undefined);
  if (open.length === 0) return [];
  const servers = open.map((copy) => copy.serverId);
  const message =
    `${listed(servers)} ${inflect(servers.length, 'does', 'do')} not know that segment ` +
    `${info.index} of log ${logId} has ended.`;
  const about = { logId, logletId: info.logletId, servers };
  return [{ weighs: 'note', kind: 'not closed', ...about, message, next: nextCommand('repair') }];
}

/** The positions of a segment's archive that the servers can supply too. */
function listHeld(info: LogletInfo, { nowhere }: CopyComparison): Span[] {
  return (info.archive?.spans ?? []).flatMap((span) =>
    without(span, [...uncoveredInAnyStripe(span, info, liveCopies(info)), ...nowhere]),
  );
}

/** Reads every object that the chain's manifest names, and checks it against its digest. */
async function verifyArchived(cluster: Cluster, log: LogState, segment: Segment, onServers: readonly Span[]) {
  const { archive } = cluster;
  const { logId } = log;
  const { archive: place, index, logletId } = segment;
  const result = { problems: [] as VerifyProblem[], entries: 0, bytes: 0 };
  if (place === undefined) return result;
  const about = { logId, logletId } as const;
  const where = `segment ${index} of log ${logId}`;
  if (archive === undefined) {
    const message =
      `The entries of ${where} are in repository ${place.repositoryId}, ` +
      'but no repository is configured, so they are not verified.';
    result.problems.push({ ...about, weighs: 'risk', kind: 'backup', message, next: null });
    return result;
  }
  // Gaps that the observation already shows are reported as findings.
  const excused = [
    { from: 0n, to: log.rebuilt.trimPoint },
    ...(segment.lost ?? []),
    ...(findVerdict(log, logletId)?.missing ?? []),
  ];
  const report = (spans: readonly Span[], error: PortError, isRecoverable = false): void => {
    const needed = spans.flatMap((span) => without(span, excused));
    const gone = isRecoverable ? [] : needed.flatMap((span) => without(span, onServers));
    const holders = isRecoverable ? 'other objects' : 'the servers';
    const message = `The backup of ${where} cannot be read, but ${holders} have its entries: ${error.message}.`;
    if (gone.length > 0) result.problems.push({ ...about, ...toProblem(where, gone, error) });
    else if (needed.length > 0)
      result.problems.push({
        ...about,
        weighs: 'risk',
        kind: 'backup',
        message,
        next: nextCommand('repair'),
      });
  };
  const resolver = new Resolver(new LogArchive(archive));
  const intact = new Map<string, undefined>();
  const onRead = ({ key }: Piece, entries: DecodedObject): void => {
    intact.set(key, undefined);
    result.entries += entries.count;
    result.bytes += entries.payloadBytes;
  };
  for (const need of listArchivedNeeds(archive, logId, segment)) {
    const resolution = await attempt(() => resolver.verify(need, () => true, onRead));
    if (isPortError(resolution)) {
      report([need], resolution);
      continue;
    }
    const { holes, lost } = resolution;
    for (const hole of holes) report([hole], toReadError(logId, [hole]));
    for (const object of lost) {
      const key = objectKey(archive.clusterId, logId, logletId, object);
      const message = resolver.damage.get(key);
      if (message === undefined) continue;
      const error = new PortError('corrupt', { subject: `read ${key}`, message });
      report(within(need, without(object, holes)), error, true);
    }
  }
  await reportDamage(cluster, archive, new Map([...intact, ...resolver.damage]));
  return result;
}

function toProblem(where: string, spans: readonly Span[], error: PortError): VerifyProblem {
  const isLost = error.failure === 'corrupt' || error.failure === 'notFound';
  return {
    weighs: isLost ? 'loss' : 'risk',
    kind: isLost ? 'lost' : 'unreachable',
    message:
      `In ${where}, positions ${ranges(spans)} (exclusive) exist only in the repository, ` +
      `and cannot be read from it: ${error.message}.`,
    positions: spans.map(({ from, to }) => ({ from, to })),
    next: null,
  };
}
