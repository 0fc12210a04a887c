import { without } from '../../archive.ts';
import { ascending } from '../../compare.ts';
import { describeDurability } from '../../durability.ts';
import { isRunningUnseen } from '../../evidence.ts';
import type { Interval, LogId, LogletId, Position, ServerId } from '../../ids.ts';
import { versionsBehind } from '../../native/chain.ts';
import type { Loss } from '../../native/reconstruct/loss.ts';
import { chainsOf } from '../../native/reconstruct/order.ts';
import { isPermanent, joined, type SegmentVerdict } from '../../native/reconstruct/segments.ts';
import { secondsSince } from '../../quantities.ts';
import type { AssessedLog, Assessment } from '../assessment.ts';
import { groupByCause, reportFinding } from '../causes.ts';
import { type Finding, hasProblem } from '../finding.ts';
import {
  type ClusterState,
  findLaterCopies,
  findLoglet,
  findResponders,
  type LogState,
  type ServerView,
  withoutMetaStore,
} from './clusterState.ts';
import { computeMargin, type LastLoglet, lowerBound } from './lastLoglet.ts';
import { findUnrecorded } from './unrecordedCopies.ts';

interface ReportInput {
  readonly cluster: { readonly id: string; readonly name: string };
  readonly takenAt: number;
  readonly state: ClusterState;
  readonly findings: readonly Finding[];
  /** The tails that the sequencers have acknowledged. */
  readonly acknowledged: ReadonlyMap<LogletId, Position>;
  readonly next: Assessment['next'];
  readonly data?: ReadonlyMap<LogId, DataStanding>;
}

/** Converts the cluster's state and findings to the printed report. Pure. */
export function buildReport(input: ReportInput): Assessment {
  const { state, findings, takenAt } = input;
  const logs = state.logs.map((log) => reportLog(log, input));
  const hasLostLog = findings.some((finding) => finding.code === 'METASTORE_LOST');
  const isUnusable = findings.some((finding) => finding.code === 'METASTORE_ACCESS_FAILED');
  const { problem, accessFailure: _, ...metaStore } = state.metaStore;
  const reported = findings.map(reportFinding);
  return {
    cluster: { ...input.cluster, engine: 'native', generation: state.generation ?? null },
    takenAt,
    metaStore: {
      ...metaStore,
      // A MetaStore that is reachable but has lost a chain must not be reported as healthy.
      ...(hasLostLog && { health: 'lost' }),
      ...(isUnusable && { isUnusable: true }),
      problem: problem ?? null,
    },
    logServers: [...state.servers.values()].map(reportServer),
    logs,
    backup: worstBackup(logs),
    findings: reported,
    causes: groupByCause(reported),
    next: input.next,
    verdict: decideVerdict(state, findings),
  };
}

function decideVerdict(state: ClusterState, findings: readonly Finding[]): Assessment['verdict'] {
  const heard = [...state.servers.values()].some(
    ({ server, state }) => state !== 'unreachable' || isRunningUnseen(server),
  );
  if (!heard && state.metaStore.accessFailure === undefined && !state.observation.registerReadable)
    return 'unreachable';
  return hasProblem(findings) ? 'attention' : 'ok';
}

function reportServer({ server, state }: ServerView): Assessment['logServers'][number] {
  const { answer, serverId, location, kind } = server;
  const generation = answer.kind === 'silent' ? undefined : answer.status.generation;
  const hasAnswered = answer.kind === 'silent' && answer.accessFailure !== undefined;
  return {
    id: serverId,
    state,
    ...(state === 'unreachable' && hasAnswered && { isUnusable: true }),
    ...(kind && { kind }),
    location,
    generation: generation ?? null,
    ...(answer.kind === 'silent' && { detail: answer.detail }),
  };
}

function reportLog(log: LogState, { acknowledged, takenAt, state, data }: ReportInput): AssessedLog {
  const { logId, register, rebuilt, last } = log;
  const blind = withoutMetaStore(state, log);
  const tail = last && tailOf(last, acknowledged);
  return {
    logId,
    chainFrom: register === undefined ? 'evidence' : 'register',
    version: register?.version ?? rebuilt.versionSeen,
    trimPoint: rebuilt.trimPoint,
    tail: tail?.tail ?? null,
    tailKind: tail?.kind ?? 'unknown',
    tailIfSealed: rebuilt.end?.last.state === 'sealed' ? rebuilt.end.last.tail : null,
    segments: rebuilt.segments.map((segment) => reportSegment(log, asItStands(log, segment))),
    writable: last?.taking === 'appends',
    sequencer: last?.info.descriptor?.sequencer.serverId ?? null,
    taking: last?.taking ?? 'nothing: its last loglet is not known',
    unsealableAfterLossOf: { servers: last?.margin.servers ?? [], zones: last?.margin.zones ?? [] },
    loss: lossNow(log, tail?.tail),
    ifMetaStoreLost: {
      verdict: blind.verdict,
      problems: blind.problems.map((problem) => problem.message),
      wouldSettle: blind.problems.flatMap((problem) => problem.wouldSettle ?? []),
    },
    backup: reportBackup(log, takenAt, state),
    data: data?.get(logId) ?? null,
  };
}

/** Returns the last segment as it is now, without an end, instead of as a recovery would leave it. */
function asItStands({ last, rebuilt }: LogState, segment: SegmentVerdict): SegmentVerdict {
  if (segment.logletId !== rebuilt.end?.tip.logletId || last === undefined || last.live.length === 0)
    return segment;
  const { end: _, ...rest } = segment;
  const isSealed = last.live.some((copy) => copy.state.sealed);
  return { ...rest, state: isSealed ? 'sealed' : 'active', underReplicated: last.missing.length > 0 };
}

/** The servers whose copy of a restored segment is still being filled. */
function listUnfilled(log: LogState, { logletId, end = 0n }: SegmentVerdict): ServerId[] {
  const info = findLoglet(log, logletId);
  if (info?.archive === undefined && info?.descriptor?.restored === undefined) return [];
  return info.copies
    .filter(({ state }) => state.localTail < end && end > log.rebuilt.trimPoint)
    .map(({ serverId }) => serverId);
}

function reportSegment(log: LogState, segment: SegmentVerdict): AssessedLog['segments'][number] {
  const { index, logletId, start, end, state, nodeset, durability, missing } = segment;
  const responders = findResponders(log, logletId);
  const unrecorded = findUnrecorded(log, logletId)?.spans.flatMap((span) => without(span, missing)) ?? [];
  const later = findLaterCopies(log, logletId);
  const short =
    logletId === log.last?.info.logletId
      ? (log.short ?? []).map(({ copy }) => copy.serverId)
      : listUnfilled(log, segment);
  const { kind = 'native', sequencer } = findLoglet(log, logletId)?.descriptor ?? {};
  const margin = durability && computeMargin({ nodeset, durability }, new Set(responders));
  return {
    index,
    logletId,
    start,
    end: end ?? null,
    state,
    ...(kind !== 'native' && { kind }),
    ...(sequencer?.stripes && { stripes: sequencer.stripes.length }),
    durability: durability === undefined ? null : describeDurability(durability),
    nodeset: nodeset.map((member) => member.serverId),
    responders,
    ...(later.length > 0 && { laterCopies: later }),
    ...(short.length > 0 && { shortCopies: short }),
    sealable: margin?.sealable ?? false,
    lossesUntilUnsealable: margin === undefined ? 0 : (margin.losses ?? null),
    underReplicated: segment.underReplicated || short.length > 0,
    missing: [...missing, ...unrecorded]
      .sort((a, b) => ascending(a.from, b.from))
      .map(({ from, to }) => ({ from, to })),
  };
}

function reportBackup(log: LogState, now: number, { observation }: ClusterState): AssessedLog['backup'] {
  const { register, snapshot } = log;
  const evidence = chainsOf(observation, log.logId).find(
    (one) => one.source === 'snapshot' && one.chain === snapshot,
  );
  const takenAt = evidence?.takenAt;
  return {
    lastVersion: snapshot?.version ?? null,
    behind: register && snapshot ? versionsBehind(register, snapshot) : null,
    ageSeconds: takenAt === undefined ? null : secondsSince(takenAt, now),
  };
}

/** A log without a backup is the worst. The others are ranked by versions behind, then by age. */
function worstBackup(logs: readonly AssessedLog[]): Assessment['backup'] {
  const distance = ({ backup }: AssessedLog): number =>
    backup.lastVersion === null ? Number.POSITIVE_INFINITY : (backup.behind ?? 0);
  const [worst] = [...logs].sort(
    (a, b) => distance(b) - distance(a) || (b.backup.ageSeconds ?? 0) - (a.backup.ageSeconds ?? 0),
  );
  return worst?.backup ?? { lastVersion: null, behind: null, ageSeconds: null };
}

/** How much of a log's entries the repository has, judging by object names. */
export type DataStanding = NonNullable<AssessedLog['data']>;

/** Returns the tail that the sequencer has acknowledged, or else a lower bound of the committed tail. */
function tailOf(last: LastLoglet, acknowledged: ReportInput['acknowledged']) {
  // Without any copy, the start of the loglet would be mistaken for its tail.
  if (last.live.length === 0 && last.info.segment?.loss === undefined) return undefined;
  const tail = acknowledged.get(last.info.logletId);
  return {
    tail: tail ?? lowerBound(last),
    kind: tail === undefined ? 'lowerBound' : 'acknowledged',
  } as const;
}

/**
 * Computes what would be lost if all unreachable servers never came back.
 *
 * A live register proves that nothing follows its last segment, so the servers need not prove that too.
 * Positions after a fork are still possibly lost, because the register holds only one side. Positions below
 * `known` are known to have been acknowledged.
 */
export function lossNow({ register, rebuilt }: LogState, known: Position | undefined): Omit<Loss, 'safe'> {
  const gaps = rebuilt.segments.flatMap((segment) => segment.missing);
  const gone = gaps.filter(isPermanent).map(({ from, to }) => ({ from, to }));
  const silent = gaps.filter((gap) => !isPermanent(gap)).map(({ from, to }) => ({ from, to }));
  const last = rebuilt.end?.last;
  const beyond =
    register === undefined
      ? rebuilt.loss.possiblyLost.filter((one) => one.to === undefined)
      : last?.state === 'unsealable'
        ? [{ from: last.tailAcceptingLoss }]
        : [];
  const { found } = rebuilt.beyondEnd;
  const rolledBack = found === undefined ? [] : [{ from: found }];
  const forked = rebuilt.branching.forks.flat().map(({ start }) => ({ from: start }));
  return {
    lost: joined(gone),
    possiblyLost: joined([...silent, ...beyond, ...rolledBack, ...forked]),
    unknownOutcomeResolved: above(known, rebuilt.loss.unknownOutcomeResolved),
  };
}

/**
 * Drops the positions below `known`. A store knows that they were acknowledged, even if the surviving copies
 * alone cannot prove it.
 */
function above(known: Position | undefined, intervals: readonly Interval[]): Interval[] {
  if (known === undefined) return [...intervals];
  return intervals
    .filter(({ to }) => to === undefined || known < to)
    .map(({ from, to }) => ({ from: from < known ? known : from, ...(to !== undefined && { to }) }));
}
