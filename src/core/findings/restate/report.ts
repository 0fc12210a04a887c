import { largest } from '../../compare.ts';
import { decideVerdict } from '../../evidence.ts';
import { logId, type ServerId } from '../../ids.ts';
import {
  effectiveNodeset,
  fMajority,
  logletName,
  membersOf,
  sealSystem,
} from '../../restate/logs/loglets.ts';
import type { judgeAppends } from '../../restate/logs/workingCopies.ts';
import type { RebuiltSet } from '../../restate/rebuild/rebuildSet.ts';
import type { RebuiltLog, RebuiltSegment } from '../../restate/rebuild/rebuiltLog.ts';
import type { SetEvidence } from '../../restate/rebuild/setEvidence.ts';
import {
  type ClusterNode,
  formatReplication,
  type Loglet,
  nodeName,
  type Problem,
  toNodeId,
  toServerId,
} from '../../restate/values.ts';
import type { AssessedLog, Assessment } from '../assessment.ts';
import { type Margin, marginIn, NOT_EXAMINED } from '../margin.ts';
import type { CopyInfo } from './clusterState.ts';

interface LogEvidence {
  readonly nodes: readonly ClusterNode[];
  /**
   * Nodes that respond to queries about their stored records, whether or not they have joined the cluster.
   */
  readonly alive: ReadonlySet<number>;
  /** Nodes that take part in the cluster, including those that this machine cannot reach. */
  readonly running: ReadonlySet<number>;
  readonly appends: ReturnType<typeof judgeAppends>;
  readonly version: number;
  readonly chainFrom: AssessedLog['chainFrom'];
  readonly backup: Assessment['backup'];
  /** The problems that a rebuild would have if the MetaStore were lost now. */
  readonly withoutMetaStore: readonly Problem[];
}

type AssessedSegment = AssessedLog['segments'][number];

/**
 * Assesses the current state of a log. It reports only records that must be missing; `verify` checks every
 * record.
 */
export function assessLog(log: RebuiltLog, context: LogEvidence): AssessedLog {
  const toName = (id: string) => nodeName(context.nodes, toNodeId(id));
  const { version, chainFrom, backup, withoutMetaStore: problems } = context;
  const loglets = log.segments.flatMap((one) =>
    one.segment.kind === 'replicated' ? [{ ...one, segment: one.segment }] : [],
  );
  const [first, last] = [loglets[0], loglets.at(-1)];
  const margin = last && computeMargin(last.segment, context);
  const writable = context.appends === 'yes';
  const isSealed = log.last === 'sealed' || log.last === 'sealed in the chain';
  return {
    logId: logId(String(log.logId)),
    chainFrom,
    version,
    writable,
    backup,
    data: null,
    trimPoint: first === undefined ? 0n : first.segment.base + (first.observed?.trimPoint ?? 0n),
    verdict: log.verdict,
    sealable: margin?.majority ?? 'no',
    ...tailOf(last, isSealed),
    segments: loglets.map((one) => assessSegment(one, log, context)),
    sequencer: last === undefined ? null : nodeName(context.nodes, last.segment.sequencer.id),
    taking: describeAppends(context.appends, isSealed),
    unsealableAfterLossOf: {
      servers: (margin?.servers ?? []).map(toName),
      // Nodes without a location all belong to one unnamed zone.
      zones: (margin?.zones ?? []).filter((zone) => zone !== '/'),
    },
    loss: {
      lost: log.lost,
      possiblyLost: log.atRisk !== undefined && log.atRisk.to === undefined ? [log.atRisk] : [],
      unknownOutcomeResolved: log.atRisk?.to === undefined ? [] : [log.atRisk],
    },
    ifMetaStoreLost: {
      verdict: decideVerdict(problems),
      problems: problems.map(({ message }) => message),
      wouldSettle: problems.flatMap(({ wouldSettle = [] }) => wouldSettle.map((set) => set.map(toName))),
    },
  };
}

/**
 * Names the members that answer, but have lost their records: those of `wiped` in every segment, and the emptied
 * members in theirs.
 */
export function withShortCopies(
  log: AssessedLog,
  wiped: readonly string[],
  { emptiedMembers }: CopyInfo,
): AssessedLog {
  const segments = log.segments.map((segment) => {
    const emptied = emptiedMembers.find(({ loglet }) => loglet === segment.logletId)?.names ?? [];
    const shortCopies = segment.responders.filter((name) => wiped.includes(name) || emptied.includes(name));
    return shortCopies.length === 0 ? segment : { ...segment, shortCopies, underReplicated: true };
  });
  return { ...log, segments };
}

function describeAppends(appends: LogEvidence['appends'], isSealed: boolean): string {
  if (appends === 'yes') return 'appends';
  if (appends === 'not examined') return NOT_EXAMINED;
  return isSealed ? 'nothing: sealed' : 'nothing: members missing';
}

function tailOf(
  last: RebuiltSegment | undefined,
  isSealed: boolean,
): Pick<AssessedLog, 'tail' | 'tailKind' | 'tailIfSealed'> {
  const { segment, end, observed } = last ?? {};
  if (segment === undefined || (end === undefined && observed === undefined))
    return { tail: null, tailKind: 'unknown', tailIfSealed: null };
  if (end !== undefined || observed === undefined)
    return { tail: end ?? null, tailKind: 'lowerBound', tailIfSealed: end ?? null };
  const { committed, reachable } = observed.bounds;
  return {
    tail: segment.base + committed - 1n,
    tailKind: 'lowerBound',
    tailIfSealed: isSealed ? segment.base + reachable - 1n : null,
  };
}

function assessSegment(
  { segment, end, observed }: RebuiltSegment & { readonly segment: Loglet },
  { lost }: RebuiltLog,
  context: LogEvidence,
): AssessedSegment {
  const { base, index, replication, nodeset } = segment;
  const margin = computeMargin(segment, context);
  const members = effectiveNodeset(membersOf(nodeset, context.nodes));
  return {
    index,
    logletId: logletName(segment.logletId),
    start: base,
    end: end ?? null,
    state: end !== undefined || observed?.state === 'sealed' ? 'sealed' : 'active',
    durability: formatReplication(replication),
    nodeset: nodeset.map((id) => nodeName(context.nodes, id)),
    responders: nodeset.filter((id) => context.alive.has(id)).map((id) => nodeName(context.nodes, id)),
    sealable: margin.sealable,
    lossesUntilUnsealable: margin.losses ?? null,
    underReplicated: members.some(({ serverId }) => !isUp(context, toNodeId(serverId))),
    missing: lost.filter(({ from }) => from >= base && (end === undefined || from < end)),
  };
}

function computeMargin(
  { nodeset, replication }: Loglet,
  context: LogEvidence,
): Margin & { readonly majority: ReturnType<typeof fMajority> } {
  const members = membersOf(nodeset, context.nodes);
  const answering = new Set<ServerId>(nodeset.filter((id) => isUp(context, id)).map(toServerId));
  const margin = marginIn(sealSystem(replication, members), members, answering);
  const majority = fMajority(replication, members, answering);
  return { ...margin, majority, sealable: majority !== 'no' };
}

function isUp({ alive, running }: LogEvidence, id: number): boolean {
  return alive.has(id) || running.has(id);
}

export function assessPartitions(
  evidence: SetEvidence,
  rebuilt: RebuiltSet,
  { partitionCopies }: CopyInfo,
): NonNullable<Assessment['partitions']> {
  return (evidence.partitions ?? []).map(({ partitionId, leader, currentReplicaSet }) => {
    const own = (evidence.replicas ?? []).filter((one) => one.partitionId === partitionId);
    const answer = evidence.answers?.get(partitionId);
    const archived = own.flatMap(({ archivedLsn }) => (archivedLsn === undefined ? [] : [archivedLsn]));
    const copies = partitionCopies.find((one) => one.partitionId === partitionId);
    return {
      id: partitionId,
      leader: leader === undefined ? null : nodeName(rebuilt.nodes, leader.id),
      replicas: currentReplicaSet.map((id) => nodeName(rebuilt.nodes, id)),
      broken: own.flatMap(({ node, broken }) =>
        broken === undefined ? [] : [`${nodeName(rebuilt.nodes, node.id)}: ${broken}`],
      ),
      ...(copies && { working: { replicas: copies.working, wanted: copies.wanted } }),
      ...(answer !== undefined && { answers: answer.state }),
      ...(answer?.detail !== undefined && { detail: answer.detail }),
      archivedLsn: archived.length === 0 ? null : archived.reduce(largest).toString(),
    };
  });
}
