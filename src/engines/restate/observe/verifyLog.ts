import type { Span } from '../../../core/archive.ts';
import { nextCommand } from '../../../core/commandLine.ts';
import { ascending } from '../../../core/compare.ts';
import { attempt, ignorePortError, isPortError, type PortError } from '../../../core/errors.ts';
import { logId as asLogId } from '../../../core/ids.ts';
import { containsCommitQuorum } from '../../../core/quorum.ts';
import type { DigestRange } from '../../../core/restate/evidence.ts';
import { logletName, membersOf, writeSystem } from '../../../core/restate/logs/loglets.ts';
import { type ClusterNode, lastReplicated, type Segment, toServerId } from '../../../core/restate/values.ts';
import { listed } from '../../../core/text.ts';
import type { VerifyProblem } from '../../../core/verification.ts';
import type { RestateCluster } from '../cluster.ts';
import { extendLike } from '../registers/extend.ts';

interface LogRequest {
  readonly cluster: RestateCluster;
  readonly logId: number;
  /** Must be found before the segments are read. Otherwise it could belong to a later segment than the last one. */
  readonly tail: { readonly lsn: bigint } | PortError;
  readonly segments: readonly Segment[];
  readonly nodes: readonly LocatedNode[];
  /** The last LSN that a working replica of the log's partition has applied, or 0. */
  readonly applied: bigint;
  readonly probe: boolean;
}

export async function verifyLog(request: LogRequest) {
  const { cluster, logId: id, segments, nodes } = request;
  const logId = asLogId(String(id));
  const problems: VerifyProblem[] = [];
  const orProblem = <T>(kind: VerifyProblem['kind'], what: string, answer: T | PortError): T | undefined => {
    if (!isPortError(answer)) return answer;
    problems.push({ weighs: 'risk', kind, logId, message: `${what}: ${answer.message}.`, next: null });
    return undefined;
  };
  const tail = orProblem('no tail', `Cannot find the tail of log ${id}`, request.tail);
  const checked: RecordCheck[] = [];
  for (const [index, segment] of segments.entries()) {
    const end = segments[index + 1]?.base ?? tail?.lsn;
    if (segment.kind !== 'replicated' || end === undefined) continue;
    const found = await checkRecords(cluster, segment, end, nodes);
    checked.push(found);
    const own = findProblems(found, logletName(segment.logletId), request.applied);
    problems.push(...own.map((one) => ({ ...one, logId })));
  }
  const last = lastReplicated(segments);
  if (request.probe && last !== undefined) {
    const reachable = nodes.filter(({ address }) => address !== undefined).map(({ node }) => node);
    const extended = await attempt(() => extendLike(cluster, { logId: id, last, nodes: reachable }));
    orProblem('no new segment', `Cannot add a new segment to log ${id}`, extended);
  }
  return { segments: checked, problems };
}

function findProblems(
  { missing, thin, silent }: RecordCheck,
  logletId: string,
  applied: bigint,
): VerifyProblem[] {
  const about = { logletId, next: null };
  const problems: VerifyProblem[] = [];
  if (missing.length > 0 && silent.length > 0)
    problems.push({
      ...about,
      weighs: 'risk',
      kind: 'unreachable',
      servers: silent,
      positions: missing,
      message:
        `Some records of loglet ${logletId} are not on any reachable node. ` +
        `Do not delete the data of ${listed(silent)}, which may hold them.`,
    });
  else if (missing.length > 0 && missing.every(({ to }) => to <= applied + 1n))
    problems.push({
      ...about,
      weighs: 'risk',
      kind: 'too few copies',
      next: nextCommand('repair'),
      positions: missing,
      message:
        `Some records of loglet ${logletId} are not on any node. No work is lost, because their partition has ` +
        'applied them, but a new replica cannot replay them.',
    });
  else if (missing.length > 0)
    problems.push({
      ...about,
      weighs: 'loss',
      kind: 'lost',
      next: nextCommand('repair'),
      positions: missing,
      message: `Some records of loglet ${logletId} are not on any node.`,
    });
  const unqueried = silent.length > 0 ? `, not counting ${listed(silent)}, which could not be queried` : '';
  if (thin.length > 0)
    problems.push({
      ...about,
      weighs: 'risk',
      kind: 'too few copies',
      next: silent.length === 0 ? nextCommand('repair') : null,
      positions: thin.map(({ from, to }) => ({ from, to })),
      message: `Some records of loglet ${logletId} are on fewer nodes than they should be${unqueried}.`,
    });
  return problems;
}

/** The ranges of offsets that each node of a loglet holds, by node id. */
type HeldRanges = ReadonlyMap<number, readonly DigestRange[]>;

/** A node of the cluster and the address at which it answers. A node without an address is unreachable. */
export interface LocatedNode {
  readonly node: ClusterNode;
  readonly address?: string;
}

/** The records of one segment that the nodes hold. Spans are given as LSNs. */
export interface RecordCheck {
  readonly positions: bigint;
  readonly copies: number;
  /** The records that no reachable node has. */
  readonly missing: readonly Span[];
  /** The records that are on too few nodes to be durable, with the ids of those nodes. */
  readonly thin: readonly (Span & { readonly holders: readonly number[] })[];
  /** The members that did not report their records and have not been given up. */
  readonly silent: readonly string[];
}

/**
 * Looks for the records of [segment.base, end) on every node. Restate repairs under-replicated records when
 * it seals a loglet. Records below a trim point are not required.
 */
export async function checkRecords(
  cluster: RestateCluster,
  segment: Extract<Segment, { kind: 'replicated' }>,
  end: bigint,
  nodes: readonly LocatedNode[],
): Promise<RecordCheck> {
  const last = end - segment.base;
  if (last < 1n) return { positions: 0n, copies: 0, missing: [], thin: [], silent: [] };
  const held = new Map<number, readonly DigestRange[]>();
  const silent: string[] = [];
  const own = nodes.filter(({ node }) => segment.nodeset.includes(node.id));
  await Promise.all(
    own.map(async ({ node, address }) => {
      // With many records the request may time out, although they are all there.
      const request = { logletId: segment.logletId, from: 1n, to: last };
      const ranges = address && (await ignorePortError(() => cluster.digest(address, request)));
      if (ranges) held.set(node.id, ranges);
      else if (node.storageState !== 'disabled') silent.push(node.name);
    }),
  );
  const known = nodes.map(({ node }) => node);
  const system = writeSystem(segment.replication, membersOf(segment.nodeset, known));
  const missing: Span[] = [];
  const thin: RecordCheck['thin'][number][] = [];
  for (const { from, to } of toPieces(held, last)) {
    // A record that one node has trimmed is no longer needed, even if the trim has not reached the others.
    if ([...held.values()].some((ranges) => findState(ranges, from) === 'trimmed')) continue;
    const holders = [...held].filter(([, ranges]) => findState(ranges, from) !== 'missing').map(([id]) => id);
    const range = { from: segment.base + from - 1n, to: segment.base + to - 1n };
    if (holders.length === 0) missing.push(range);
    else if (!containsCommitQuorum(system, new Set(holders.map(toServerId))))
      thin.push({ ...range, holders });
  }
  return { positions: last, copies: held.size, missing, thin, silent: silent.sort() };
}

/** Splits [1, last] into spans of which each node holds either all records or none. */
function toPieces(held: HeldRanges, last: bigint): Span[] {
  const cuts = new Set<bigint>([1n, last + 1n]);
  for (const { from, to } of [...held.values()].flat()) {
    if (from > 1n && from <= last) cuts.add(from);
    if (to < last) cuts.add(to + 1n);
  }
  const sorted = [...cuts].sort(ascending);
  return sorted.slice(0, -1).map((from, index) => ({ from, to: sorted[index + 1] ?? from }));
}

function findState(ranges: readonly DigestRange[], offset: bigint): DigestRange['state'] {
  return ranges.find(({ from, to }) => from <= offset && offset <= to)?.state ?? 'missing';
}
