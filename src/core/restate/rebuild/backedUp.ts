import type { Span } from '../../archive.ts';
import { containsCommitQuorum } from '../../quorum.ts';
import { listed } from '../../text.ts';
import { membersOf, writeSystem } from '../logs/loglets.ts';
import { type ClusterNode, type Problem, toServerId } from '../values.ts';
import type { RebuiltSet } from './rebuildSet.ts';
import { type RebuiltLog, withProblem } from './rebuiltLog.ts';
import { type BackedUpEnd, listBlankNodes, type SetEvidence } from './setEvidence.ts';

/** The logs of a set after they were compared with the repository. */
export interface ComparedSet extends RebuiltSet {
  /** The logs that end before a record that the repository knows of. */
  readonly shortLogs: readonly number[];
}

/**
 * Compares the rebuilt logs with the repository. A log-server with a new disk answers like one that was never
 * sent a record, so the answers alone would prove an empty log.
 *
 * The repository must be read before the log-servers. Otherwise a healthy log would seem to lack the records
 * that were archived in between.
 */
export function compareWithBackups(
  rebuilt: RebuiltSet,
  evidence: SetEvidence,
  ends: readonly BackedUpEnd[],
): ComparedSet {
  const blank = listBlankNodes(rebuilt.nodes, evidence);
  const shortLogs: number[] = [];
  const logs = rebuilt.logs.map((log): RebuiltLog => {
    const own = ends.filter(({ logId }) => logId === log.logId);
    const missing = findMissing(log, own);
    const hadRecords =
      own.some(({ end }) => end > 1n) || log.segments.some(({ observed }) => observed?.exists);
    if (missing === undefined)
      return withProblem(log, hadRecords ? doubtBlankNodes(log, blank, rebuilt.nodes) : undefined);
    shortLogs.push(log.logId);
    const message =
      `Log ${log.logId} reached ${missing.to} according to the repository, ` +
      `but it ends at ${missing.from} on the log-servers. Their disks were lost or replaced.`;
    return withProblem({ ...log, lost: [...log.lost, missing] }, { weighs: 'loss', message });
  });
  return { ...rebuilt, logs, shortLogs };
}

/** Returns `undefined` if the log is long enough, or if unreachable nodes could hold the rest of it. */
function findMissing({ segments }: RebuiltLog, ends: readonly BackedUpEnd[]): Span | undefined {
  const last = segments.at(-1);
  const highest = last?.observed?.bounds.highest;
  if (last === undefined || highest === undefined) return undefined;
  const from = last.segment.base + highest - 1n;
  // If a register has a later segment, it says where the earlier one ended. A recovery may have shortened it
  // on purpose.
  const registered = segments.findLast((one) => one.from === 'register')?.segment.index ?? -1;
  const to = ends
    .filter(({ segmentIndex }) => segmentIndex >= registered)
    .reduce((most, { end }) => (end > most ? end : most), from);
  return to > from ? { from, to } : undefined;
}

/**
 * The newest records are in no backup. If a write quorum has lost its disks, such records may have left no
 * trace.
 */
function doubtBlankNodes(
  { logId, segments }: RebuiltLog,
  blank: readonly ClusterNode[],
  nodes: readonly ClusterNode[],
): Problem | undefined {
  const last = segments.at(-1);
  if (last?.segment.kind !== 'replicated' || last.observed === undefined) return undefined;
  const { nodeset, replication } = last.segment;
  const members = blank.filter(({ id }) => nodeset.includes(id));
  const system = writeSystem(replication, membersOf(nodeset, nodes));
  const names = listed(members.map(({ name }) => name));
  if (!containsCommitQuorum(system, new Set(members.map(({ id }) => toServerId(id))))) return undefined;
  return {
    weighs: 'unproven',
    message: `Log ${logId} may lack records that only ${names} stored, because the disks of these nodes are empty.`,
  };
}
