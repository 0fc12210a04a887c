import { positionsIn, type Span, union, within, without } from '../../../archive.ts';
import { consentArgs, type NextCommand, nextCommand } from '../../../commandLine.ts';
import { largest } from '../../../compare.ts';
import { encodeConsent } from '../../../consent.ts';
import { isRunningUnseen } from '../../../evidence.ts';
import type { ServerId } from '../../../ids.ts';
import type { LogletInfo } from '../../../native/reconstruct/logletInfo.ts';
import {
  isPermanent,
  joined,
  type MissingInterval,
  type SegmentVerdict,
} from '../../../native/reconstruct/segments.ts';
import { ownSpans } from '../../../native/stripes.ts';
import { inflect, listed, plural, ranges } from '../../../text.ts';
import type { Check } from '../../finding.ts';
import { type ClusterState, findLoglet, findVerdict, type LogState } from '../clusterState.ts';
import { planRedundancy } from '../redundancy.ts';
import { findUnrecorded } from '../unrecordedCopies.ts';
import { eachLog } from './each.ts';

const descriptorsDiffer = eachLog(({ rebuilt: { problems, rejected } }) => {
  const undecided = problems.filter(({ kind }) => kind === 'descriptors differ').map((one) => one.message);
  const decided = rejected
    .filter((one) => one.source === 'descriptor')
    .map(({ name, problem }) => `${name}: ${problem} It is not used.`);
  return [...undecided, ...decided].map((message) => ({ code: 'DESCRIPTORS_DIFFER', message }));
});

/**
 * Reports the damage that is known so far. Only a read detects damage, and `verify` reads everything. Retired
 * servers are skipped, because they are never repaired. Entries that only a retired server held are reported
 * as lost.
 */
const entriesCorrupt = eachLog((log) =>
  log.rebuilt.branching.path.flatMap((info) =>
    info.copies.flatMap(({ serverId, state, retired }) => {
      if (retired === true) return [];
      const needed = (state.corrupt ?? []).flatMap((span) => neededSpans(log, info, span));
      const corrupt = ownSpans(needed, state);
      const [first] = corrupt;
      if (first === undefined) return [];
      const damaged = plural(positionsIn(corrupt), 'damaged entry');
      return {
        code: 'ENTRIES_CORRUPT',
        logletId: info.logletId,
        serverIds: [serverId],
        // Copies can be repaired only below a final end, so the last loglet must be reconfigured first.
        ...(info === log.rebuilt.end?.tip && { next: nextCommand('reconfigure', log.logId) }),
        message:
          `${serverId} holds ${damaged} of segment ${info.index} of log ${log.logId}, ` +
          `the first at ${first.from}. ${others(log, info, corrupt)}`,
      };
    }),
  ),
);

/**
 * Returns the parts of a span that the log still needs. Positions that were trimmed or lie beyond the
 * segment's end belong to no log. Positions that were given up or archived are not expected from the servers.
 */
function neededSpans(log: LogState, info: LogletInfo, span: Span): Span[] {
  const segment = findVerdict(log, info.logletId);
  const givenUp = segment?.missing.filter(({ accepted }) => accepted) ?? [];
  const beyond = segment?.end === undefined ? [] : [{ from: segment.end, to: largest(segment.end, span.to) }];
  const trimmed = { from: 0n, to: log.rebuilt.trimPoint };
  return without(span, [trimmed, ...givenUp, ...(info.archived?.spans ?? []), ...beyond]);
}

/** Describes whether other servers hold the entries that are damaged on this one. */
function others(log: LogState, info: LogletInfo, corrupt: readonly Span[]): string {
  const gaps = findVerdict(log, info.logletId)?.missing ?? [];
  const alone = positionsIn(corrupt.flatMap((span) => within(span, gaps)));
  if (alone === 0n) return 'They are not served, and reads use the other copies.';
  if (alone === positionsIn(corrupt)) return 'No other reachable server has them.';
  return `No other reachable server has ${alone} of them.`;
}

/**
 * Reports positions that no returning server could supply: every member has answered, has lost its store, or
 * is retired.
 */
const segmentLost: Check<ClusterState> = ({ logs }) => {
  const next = acceptingLosses(logs);
  return logs.flatMap((log) => {
    const gaps = findGaps(log, isLost);
    if (gaps === undefined) return [];
    const { logId, register } = log;
    return {
      code: 'SEGMENT_LOST',
      logId,
      next: register === undefined ? null : next,
      message:
        `${gaps.positions} of log ${logId}, in ${gaps.segments}, are not on any server: ` +
        'every member of the nodeset has answered, was retired, or has a new disk. ' +
        `A backup of the log's data (\`vlog-dr restore ${logId}\`), or an old disk that was replaced, ` +
        `may still have them. To continue without them, add \`--accept-loss ${logId}\` to \`verify --apply\`.`,
    };
  });
};

/** Reports whether the positions are permanently lost and no operator has accepted the loss yet. */
export function isLost(gap: MissingInterval): boolean {
  return isPermanent(gap) && !gap.accepted;
}

/** Builds one command that accepts the losses of all affected logs, by naming each log or with `all`. */
export function acceptingLosses(logs: readonly LogState[]): NextCommand {
  const losing = logs.filter((log) => log.register !== undefined && findGaps(log, isLost) !== undefined);
  const consents = consentArgs(
    losing.map(({ logId }) => encodeConsent({ kind: 'accept-loss', subject: logId })),
  );
  return nextCommand('verify', '--apply', ...consents);
}

/** Reports one finding for each log, because a long chain on a lost server would otherwise fill the page. */
const segmentUnderReplicated = eachLog((log, state) => {
  const few = thin(log).filter((segment) => !lacksOnlyUnseenCopies(state, segment));
  if (few.length === 0) return [];
  const indices = few.map((segment) => String(segment.index));
  const shown = indices.length > 6 ? `${indices.slice(0, 6).join(', ')}, …` : indices.join(', ');
  const { next, because } = suggestCommand(state, log);
  return {
    code: 'SEGMENT_UNDER_REPLICATED',
    message:
      `${inflect(few.length, 'Segment')} ${shown} of log ${log.logId} ` +
      `${inflect(few.length, 'has', 'have')} fewer complete copies than ` +
      `${inflect(few.length, 'it', 'they')} should.${because}`,
    ...(next !== undefined && { next }),
  };
});

/**
 * Returns the under-replicated segments. The last segment is excluded, because its sequencer replicates it or
 * a reconfiguration ends it.
 */
function thin({ rebuilt }: LogState) {
  return rebuilt.segments.filter(
    (segment) =>
      segment.state === 'sealed' && segment.underReplicated && segment.logletId !== rebuilt.end?.tip.logletId,
  );
}

/** A copy on a running server that this machine could not examine is not known to be missing. */
function lacksOnlyUnseenCopies({ servers }: ClusterState, { nodeset, responders }: SegmentVerdict): boolean {
  const absent = nodeset.filter(({ serverId }) => !responders.includes(serverId));
  return (
    absent.length > 0 &&
    absent.every(({ serverId, storeId }) => isRunningUnseen(servers.get(serverId)?.server, storeId))
  );
}

/**
 * Suggests a command only if it would add copies. An unreachable server may return, so `repair` replaces its
 * copies only if `--replace` names it.
 */
function suggestCommand(state: ClusterState, log: LogState) {
  if (log.register === undefined) return { because: '' };
  const adds = (replace: readonly ServerId[]): boolean =>
    planRedundancy(state, log, new Set(replace)).some(
      ({ completions, newCopies }) => completions.length + newCopies.length > 0,
    );
  if (adds([])) return { because: '' };
  const silent = silentHolders(state, log);
  if (silent.length > 0 && adds(silent))
    return {
      next: nextCommand('repair', '--replace', silent.join(',')),
      because:
        ` If ${listed(silent)} ${inflect(silent.length, 'does', 'do')} not return soon, ` +
        'other servers can take the copies.',
    };
  return { next: null, because: ' No other server can take a copy now.' };
}

/** Returns the unreachable servers that hold segments with too few copies. */
function silentHolders(state: ClusterState, log: LogState): ServerId[] {
  const holders = planRedundancy(state, log)
    .filter(({ short }) => short > 0)
    .flatMap(({ info }) => [...info.nodeset, ...(info.laterCopies ?? [])])
    .map(({ serverId }) => serverId);
  return [...new Set(holders)].filter((id) => state.servers.get(id)?.state === 'unreachable').sort();
}

/**
 * Reports positions that are unreadable but not known to be lost, because unreachable servers may hold them.
 */
const segmentUnreadable = eachLog((log, { servers }) => {
  const isRunning = (id: ServerId): boolean => isRunningUnseen(servers.get(id)?.server);
  const gaps = findGaps(
    log,
    ({ wouldReturn, accepted }) => wouldReturn.length > 0 && !accepted && !wouldReturn.some(isRunning),
  );
  if (gaps === undefined) return [];
  const { mayReturn } = gaps;
  return {
    code: 'SEGMENT_UNREADABLE',
    serverIds: mayReturn,
    message:
      `${gaps.positions} of log ${log.logId}, in ${gaps.segments}, are not on any reachable server. ` +
      `${listed(mayReturn)} may have them, so do not wipe ${inflect(mayReturn.length, 'it', 'them')}.`,
  };
});

/** Reports restored positions that the repository cannot supply, and that no server holds either. */
const restoredUnreadable = eachLog((log) => {
  const isAffected = (gap: MissingInterval): boolean =>
    !gap.accepted && within(gap, findLoglet(log, gap.logletId)?.archive?.spans ?? []).length > 0;
  const gaps = findGaps(log, isAffected);
  if (gaps === undefined) return [];
  const info = log.rebuilt.branching.path.find(({ logletId }) =>
    findVerdict(log, logletId)?.missing.some(isAffected),
  );
  const reason =
    info?.archived?.unreachable ?? 'Their objects are damaged or missing in the configured repository.';
  return {
    code: 'RESTORED_ENTRIES_UNREADABLE',
    message:
      `${gaps.positions} of log ${log.logId}, in ${gaps.segments}, were restored from repository ` +
      `${info?.archive?.repositoryId}, and cannot be read. ${reason} If that repository or a copy of it ` +
      'still holds them, configure it and run `vlog-dr repair --apply` to copy them to the LogServers. ' +
      'Until they are copied or given up, no new moment or restore point is complete.',
  };
});

/** Reports positions that servers hold, but that no reader can find until a repair has recorded their copies. */
const copiesUnrecorded = eachLog((log, state) => {
  const found = log.rebuilt.segments.flatMap(({ logletId }) => findUnrecorded(log, logletId) ?? []);
  if (found.length === 0) return [];
  const copies = found.flatMap((one) => one.copies);
  const serverIds = [...new Set(copies.map(({ serverId }) => serverId))].sort();
  const canRepair = planRedundancy(state, log).some(({ live, laterCopies }) =>
    live.some((copy) => copies.includes(copy) && laterCopies.some(({ storeId }) => storeId === copy.storeId)),
  );
  const remedy = canRepair
    ? 'Run the repair again'
    : 'Recover the other missing positions or accept their loss, run the repair again';
  return {
    code: 'COPIES_UNRECORDED',
    serverIds,
    message:
      `Positions ${ranges(union(found.flatMap(({ spans }) => spans)))} of log ${log.logId} cannot be read or ` +
      'backed up. Their only reachable copies belong to an unfinished repair, and are not in the chain yet. ' +
      `${remedy}, and do not wipe ${listed(serverIds)}.`,
    ...(!canRepair && { next: null }),
  };
});

/** A restore is finished only when the LogServers hold the entries again. */
const onlyInRepository = eachLog((log, state) => {
  const { path } = log.rebuilt.branching;
  if (!path.some(({ archive }) => archive !== undefined)) return [];
  const restored = planRedundancy(state, log).filter(
    ({ info, from, end, restored }) =>
      restored !== undefined || within({ from, to: end }, info.archived?.spans ?? []).length > 0,
  );
  if (restored.length === 0) return [];
  const canRepair = restored.some((segment) => segment.restored !== undefined);
  const obstacle = restored.some(({ info }) =>
    findVerdict(log, info.logletId)?.missing.some(({ accepted }) => !accepted),
  )
    ? ' First recover the missing positions, or accept their loss.'
    : ' Too few servers can take a copy now.';
  return {
    code: 'SEGMENT_ONLY_IN_REPOSITORY',
    message:
      `${inflect(restored.length, 'Segment')} ${some(restored.map(({ info }) => String(info.index)))} of ` +
      `log ${log.logId} ${inflect(restored.length, 'is', 'are')} still read from the repository. ` +
      `Keep the repository until a repair has copied the entries to the LogServers.${canRepair ? '' : obstacle}`,
    ...(!canRepair && { next: null }),
  };
});

/**
 * A summary of a log's gaps that fits in one sentence. A lost zone would fill pages if it were listed segment
 * by segment.
 */
interface Gaps {
  /** The missing positions as text, such as `Positions 0 to 20 (exclusive)`. */
  readonly positions: string;
  readonly segments: string;
  readonly mayReturn: readonly ServerId[];
}

const LISTED = 4;

export function findGaps(log: LogState, kind: (gap: MissingInterval) => boolean): Gaps | undefined {
  const segments = log.rebuilt.segments.filter((segment) => segment.missing.some(kind));
  const gaps = segments.flatMap((segment) => segment.missing.filter(kind));
  if (gaps.length === 0) return undefined;
  const runs = joined(gaps.map(({ from, to }) => ({ from, to }))).map(({ from, to }) => `${from} to ${to}`);
  const indices = segments.map((segment) => String(segment.index));
  return {
    positions: `Positions ${some(runs)} (exclusive)`,
    segments: `${inflect(indices.length, 'segment')} ${some(indices)}`,
    mayReturn: [...new Set(gaps.flatMap((gap) => gap.wouldReturn))].sort(),
  };
}

function some(all: readonly string[]): string {
  const rest = all.length - LISTED;
  return rest > 0 ? `${all.slice(0, LISTED).join(', ')} and ${rest} more` : all.join(', ');
}

export const segmentChecks: readonly Check<ClusterState>[] = [
  descriptorsDiffer,
  entriesCorrupt,
  segmentLost,
  segmentUnderReplicated,
  segmentUnreadable,
  restoredUnreadable,
  copiesUnrecorded,
  onlyInRepository,
];
