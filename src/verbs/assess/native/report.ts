import { coverageOf } from '../../../core/archive.ts';
import { type Chain, versionsBehind } from '../../../core/chain.ts';
import { describeDurability } from '../../../core/durability.ts';
import { isRunningUnseen } from '../../../core/evidence.ts';
import { groupByCause, reportFinding } from '../../../core/findings/causes.ts';
import {
  type ClusterState,
  findLaterCopies,
  findLoglet,
  findResponders,
  type LogState,
  type ServerView,
  withoutMetaStore,
} from '../../../core/findings/clusterState.ts';
import type { Finding } from '../../../core/findings/finding.ts';
import { severityOf } from '../../../core/findings/findings.ts';
import { computeMargin, type LastLoglet, lowerBound } from '../../../core/findings/lastLoglet.ts';
import { lossNow } from '../../../core/findings/service.ts';
import type { LogId, Position } from '../../../core/ids.ts';
import { chainsOf } from '../../../core/reconstruct/order.ts';
import type { SegmentVerdict } from '../../../core/reconstruct/segments.ts';
import type { Cluster } from '../../../engines/native/cluster.ts';
import type { Sequencers } from '../../../engines/native/clusterState.ts';
import { secondsSince } from '../../../plans/text.ts';
import { listStoredSegments } from '../../../repository/checks/dataCheck.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import type { AssessedLog, Assessment } from '../result.ts';

interface ReportInput {
  readonly cluster: { readonly id: string; readonly name: string };
  readonly takenAt: number;
  readonly state: ClusterState;
  readonly findings: readonly Finding[];
  readonly sequencers: Sequencers;
  readonly next: Assessment['next'];
  readonly data?: ReadonlyMap<LogId, DataStanding>;
}

/** Converts the cluster's state and findings to the printed report. Pure. */
export function buildReport(input: ReportInput): Assessment {
  const { state, findings, takenAt } = input;
  const logs = state.logs.map((log) => reportLog(log, input));
  const hasLostLog = findings.some((finding) => finding.code === 'METASTORE_LOST');
  const { problem, accessFailure: _, ...metaStore } = state.metaStore;
  const reported = findings.map(reportFinding);
  return {
    cluster: { ...input.cluster, engine: 'native', generation: state.generation ?? null },
    takenAt,
    metaStore: {
      ...metaStore,
      // A MetaStore that is reachable but has lost a chain must not be reported as healthy.
      ...(hasLostLog && { health: 'lost' }),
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
  return findings.some((finding) => severityOf(finding) !== 'info') ? 'attention' : 'ok';
}

function reportServer({ server, state }: ServerView): Assessment['logServers'][number] {
  const { answer, serverId, location, kind } = server;
  const generation = answer.kind === 'silent' ? undefined : answer.status.generation;
  return {
    id: serverId,
    state,
    ...(kind && { kind }),
    location,
    generation: generation ?? null,
    ...(answer.kind === 'silent' && { detail: answer.detail }),
  };
}

function reportLog(log: LogState, { sequencers, takenAt, state, data }: ReportInput): AssessedLog {
  const { logId, register, rebuilt, last } = log;
  const blind = withoutMetaStore(state, log);
  const tail = last && tailOf(last, sequencers);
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

function reportSegment(log: LogState, segment: SegmentVerdict): AssessedLog['segments'][number] {
  const { index, logletId, start, end, state, nodeset, durability, missing } = segment;
  const responders = findResponders(log, logletId);
  const later = findLaterCopies(log, logletId);
  const short =
    logletId === log.last?.info.logletId ? (log.short ?? []).map(({ copy }) => copy.serverId) : [];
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
    missing: missing.map(({ from, to }) => ({ from, to })),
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
type DataStanding = NonNullable<AssessedLog['data']>;

const MAX_POSITION = (1n << 63n) - 1n;

/**
 * Covers the logs that have entries in the repository. It only lists names: the manifests, and one loglet's
 * objects.
 */
export async function assessData(
  { archive }: Cluster,
  { logs }: ClusterState,
): Promise<Map<LogId, DataStanding>> {
  if (archive === undefined) return new Map();
  const found = await Promise.all(
    logs.map(async ({ logId, register }) => {
      // Every repository failure is reported as a separate finding.
      const standing = register && (await assessArchive(archive, register).catch(() => undefined));
      const isHeld =
        standing !== undefined && (standing.whole > 0 || standing.upTo > (register?.trimPoint ?? 0n));
      return isHeld ? [[logId, standing] as const] : [];
    }),
  );
  return new Map(found.flat());
}

async function assessArchive(archive: LogArchive, chain: Chain): Promise<DataStanding> {
  const { trimPoint, segments } = chain;
  const refs = await listStoredSegments(archive, chain);
  // The repository has every entry from the trim point to `upTo`, and a manifest of `whole` complete
  // segments.
  let upTo: Position | undefined;
  let whole = 0;
  for (const { logletId, start, end, archive: place } of segments) {
    const from = start > trimPoint ? start : trimPoint;
    const isWhole =
      refs.some((ref) => ref.logletId === logletId && ref.from <= from && ref.end === end) ||
      place?.spans.some((span) => span.from <= from && span.to === end) === true ||
      (end !== undefined && end <= from);
    if (isWhole) whole += 1;
    else if (upTo === undefined) {
      const to = end ?? MAX_POSITION;
      upTo = coverageOf(await archive.objects(chain.logId, logletId), { from, to }).gaps[0]?.from ?? to;
    }
  }
  return { upTo: upTo ?? trimPoint, whole };
}

/** Returns the tail that the sequencer has acknowledged, or else a lower bound of the committed tail. */
function tailOf(last: LastLoglet, { acknowledged }: Sequencers) {
  // Without any copy, the start of the loglet would be mistaken for its tail.
  if (last.live.length === 0 && last.info.segment?.loss === undefined) return undefined;
  const tail = acknowledged.get(last.info.logletId);
  return {
    tail: tail ?? lowerBound(last),
    kind: tail === undefined ? 'lowerBound' : 'acknowledged',
  } as const;
}
