import { coverageOf, type DataObject, type DisplacedEntries, type Span } from '../../../core/archive.ts';
import { largest, smallest } from '../../../core/compare.ts';
import { attempt, ignorePortError, isPortError } from '../../../core/errors.ts';
import type { Observation } from '../../../core/evidence.ts';
import type { LogId, LogletId, Position } from '../../../core/ids.ts';
import { type Chain, endOfSegment, type Segment } from '../../../core/native/chain.ts';
import { isEnsemble, LOGLET_TRAITS } from '../../../core/native/logletKinds.ts';
import { backedUpOf } from '../../../core/native/reconstruct/beyondEnd.ts';
import { findRolledBackTail, tailAnswers } from '../../../core/native/tail.ts';
import { openLoglet, storesOf } from '../../../log/loglets/kinds.ts';
import { weighObject } from '../../../repository/native/data/dataObject.ts';
import { encodeAs } from '../../../repository/native/inheritance/author.ts';
import { isRestoredLoglet } from '../../../repository/native/resolve/restoredLoglets.ts';
import { ENTRY_OVERHEAD_BYTES } from '../../../system/budget.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { collectEntries, readSpan } from '../client/readSpan.ts';
import type { Cluster, DataBackup } from '../cluster.ts';

/**
 * Which objects of a ZooKeeper loglet to compare: the one that reaches furthest, those that a backup counts
 * as held, or all.
 *
 * Of any other loglet only the newest object is compared. Its sequencer assigns each position once and never
 * resumes, so its entries can differ only if the memory of that process was rolled back too.
 */
export type Depth = 'newest' | 'held' | 'all';

/**
 * Entries of the repository at positions where the servers hold other entries, and the objects that contain
 * them.
 */
export interface Difference extends DisplacedEntries {
  readonly objects: readonly DataObject[];
}

export interface Comparison {
  readonly difference?: Difference;
  /** The positions that the repository holds beyond the tail of an open loglet. */
  readonly rolledBack?: Span;
  /** False if some of the chosen entries could not be read from the servers or from the repository. */
  readonly isComplete: boolean;
}

/** Compares a segment with its objects in the repository, which must have been listed before this call. */
export async function compareWithBackup(
  deps: DataBackup,
  { logId, trimPoint }: Chain,
  { segment, objects, depth }: { segment: Segment; objects: readonly DataObject[]; depth: Depth },
): Promise<Comparison> {
  const from = largest(segment.start, trimPoint);
  const live = objects.filter(({ to }) => to > from);
  if (live.length === 0) return { isComplete: true };
  const to = live.map((object) => object.to).reduce(largest);
  const { copies } = await storesOf(segment, deps.cluster.logServers).states();
  if (copies.length === 0) return { isComplete: false };
  const answers = tailAnswers(copies);
  const end = endOfSegment(segment);
  const tail = end === undefined ? findRolledBackTail(segment, answers, to) : undefined;
  const stored = answers.map(({ localTail }) => localTail).reduce(largest);
  const span = { from, to: smallest(smallest(to, stored), end ?? to) };
  const { used } = coverageOf(live, span);
  const isThorough = LOGLET_TRAITS[segment.kind].mayReassignPositions && (depth !== 'newest' || span.to < to);
  const chosen = isThorough ? (depth === 'all' ? live : used) : used.slice(-1);
  const compare = (object: DataObject) =>
    deps.cluster.budget.take(weighComparison(object), () =>
      compareObject(deps, { logId, segment, span }, object),
    );
  const results = await TaskPool.each(chosen, OBJECTS_AT_A_TIME, compare);
  const isComplete = !results.includes('unknown');
  if (!results.some(isPosition))
    return { isComplete, ...(tail !== undefined && { rolledBack: { from: tail, to } }) };
  const all = chosen === live ? results : await TaskPool.each(live, OBJECTS_AT_A_TIME, compare);
  // The objects beyond the stored entries continue the history that the servers have forgotten.
  const displaced = live.filter((object, at) => isPosition(all[at]) || object.to > span.to);
  const { logletId, index } = segment;
  const first = [...results, ...all].filter(isPosition).reduce(smallest);
  const last = displaced.map((object) => object.to).reduce(largest, first);
  return { isComplete, difference: { logId, logletId, index, from: first, to: last, objects: displaced } };
}

const OBJECTS_AT_A_TIME = 4;

function weighComparison(object: DataObject): number {
  return weighObject(object) + ENTRY_OVERHEAD_BYTES * Number(object.to - object.from);
}

/** A position is the first one at which an object differs from the servers. */
type ObjectResult = Position | 'same' | 'unknown';

function isPosition(result: ObjectResult | undefined): result is Position {
  return typeof result === 'bigint';
}

/**
 * The name of an object contains its digest, so an object is downloaded only if it differs, or if the servers
 * hold only a part of it.
 */
async function compareObject(
  { cluster, archive }: DataBackup,
  { logId, segment, span }: { logId: LogId; segment: Segment; span: Span },
  object: DataObject,
): Promise<ObjectResult> {
  const [from, to] = [largest(object.from, span.from), smallest(object.to, span.to)];
  if (from >= to) return 'same';
  const chunks = readSpan(openLoglet(segment, cluster.logServers), { from, to }, cluster.clock);
  const location = { clusterId: archive.clusterId, logId, logletId: segment.logletId };
  const stored = await collectEntries(chunks, { ...location, from, sizeBytes: object.sizeBytes });
  if (stored.count === 0) return 'unknown';
  const isWhole = stored.from === object.from && stored.to === object.to;
  const encode = () => encodeAs(archive, { logId, logletId: segment.logletId }, object, stored);
  const encoded = isWhole ? await attempt(encode) : undefined;
  if (encoded !== undefined) return isPortError(encoded) ? 'unknown' : 'same';
  const saved = await ignorePortError(() => archive.readObject(logId, segment.logletId, object));
  if (saved === undefined) {
    // A restored loglet never changes. Its digests differ if the record that names an object's author is lost.
    const isRestored = await isRestoredLoglet(archive, { logId, logletId: segment.logletId });
    return isWhole && !isRestored ? from : 'unknown';
  }
  return stored.findDifference(saved) ?? (stored.to === to ? 'same' : 'unknown');
}

const SEGMENTS_AT_A_TIME = 4;

/**
 * Finds the segments whose entries differ from their backup. The depth `newest` covers only the ZooKeeper
 * loglets that may still change, so that an assessment stays quick. An unreachable repository is reported by
 * its own finding.
 */
export async function findDifferences(
  cluster: Cluster,
  observation: Observation,
  depth: Exclude<Depth, 'held'>,
): Promise<Difference[]> {
  const { archive } = cluster;
  if (archive === undefined) return [];
  const open = listOpenOnEnsemble(observation);
  const wanted = observation.registers.flatMap(({ logId, chain }) => {
    const backedUp = new Map(backedUpOf(observation, logId).map((one) => [one.logletId, one]));
    const isWanted = ({ logletId, kind }: Segment): boolean => {
      const held = backedUp.get(logletId);
      if (held === undefined || kind === 'archive') return false;
      if (!LOGLET_TRAITS[kind].mayReassignPositions) return depth === 'all' && !held.hasManifest;
      return depth === 'all' || !held.hasManifest || open.has(logletId);
    };
    return (backedUp.size === 0 ? [] : chain.segments)
      .filter(isWanted)
      .map((segment) => ({ chain, segment }));
  });
  const found = await TaskPool.each(wanted, SEGMENTS_AT_A_TIME, async ({ chain, segment }) => {
    const list = () => archive.objects(chain.logId, segment.logletId);
    // The full comparison decides a verdict or a plan, so it must not skip a segment.
    const objects = depth === 'all' ? await list() : ((await ignorePortError(list)) ?? []);
    return (
      (await compareWithBackup({ cluster, archive }, chain, { segment, objects, depth })).difference ?? []
    );
  });
  return found.flat();
}

function listOpenOnEnsemble({ servers }: Observation): Set<LogletId> {
  const states = servers.flatMap(({ kind, answer }) =>
    isEnsemble({ kind }) && answer.kind === 'answered' ? answer.loglets : [],
  );
  return new Set(states.flatMap(({ close, descriptor }) => (close === undefined ? descriptor.logletId : [])));
}
