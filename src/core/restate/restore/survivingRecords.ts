import type { Span } from '../../archive.ts';
import { ascending, grouped, largest, smallest } from '../../compare.ts';
import { logsText } from '../../text.ts';
import { showsExistence, splitLogletId } from '../logs/loglets.ts';
import { withoutHold } from '../nodes/inspection.ts';
import { heldSpans, nodeIdAt, type SetEvidence, type StoredLoglet } from '../rebuild/setEvidence.ts';
import { hasLogs, newestCopy } from '../sets.ts';
import {
  CHAINS,
  isReplicated,
  type Loglet,
  NODES,
  type NodesConfiguration,
  type Segment,
} from '../values.ts';

/** The surviving log-servers of a lost majority, and the chains by which their records are read. */
export interface Survivors {
  readonly nodes: NodesConfiguration;
  /** The newest chains that a register states. No base or end in them is calculated. */
  readonly logs: ReadonlyMap<number, readonly Segment[]>;
  /** The addresses of the survivors, by node id. */
  readonly reachable: ReadonlyMap<number, string>;
  /** The addresses of the survivors that have not joined, and so serve no records. */
  readonly waiting: readonly string[];
  /** The addresses of the log-servers that answer, and hold no loglet. */
  readonly blank: readonly string[];
  /**
   * - `current`: the metadata store has these chains, so no later ones exist.
   * - `remembered`: the survivors have run with these chains until now.
   * - `restarted`: a survivor has lost its memory, and with it the acknowledgements of its last seconds.
   */
  readonly knowledge: 'current' | 'remembered' | 'restarted';
}

/** Returns `undefined` if no register states the nodes and the chains. */
export function findSurvivors(evidence: SetEvidence): Survivors | undefined {
  const { sets, observed, stored } = evidence;
  const nodes = newestCopy(NODES, sets)?.set.nodes;
  const stating = newestCopy(CHAINS, sets.filter(hasLogs))?.set;
  if (nodes === undefined || stating?.chains === undefined) return undefined;
  const survivors = observed.flatMap(({ address, ident }) => {
    const id = nodeIdAt(evidence, nodes.nodes, address);
    const holdsLoglets = stored.get(address)?.some(showsExistence) === true;
    return id === undefined || !holdsLoglets ? [] : { id, address, isWaiting: ident?.node === undefined };
  });
  const waiting = survivors.filter(({ isWaiting }) => isWaiting).map(({ address }) => address);
  const isRemembered = stating.source === 'cache' && waiting.length === 0;
  return {
    nodes,
    logs: new Map([...stating.chains.logs].map(([logId, segments]) => [logId, withoutHold(segments)])),
    reachable: new Map(survivors.map(({ id, address }) => [id, address])),
    waiting,
    blank: [...stored].filter(([, copies]) => !copies.some(showsExistence)).map(([address]) => address),
    knowledge: stating.source === 'store' ? 'current' : isRemembered ? 'remembered' : 'restarted',
  };
}

/** If the last loglet of a log has no survivor, that log may hold back the cut of all others. */
export function coversEveryLog({ logs, reachable }: Survivors): boolean {
  return [...logs.values()].every(
    (segments) => segments.findLast(isReplicated)?.nodeset.some((id) => reachable.has(id)) !== false,
  );
}

const OBSTACLES = {
  hole: 'they follow a record that no surviving node holds',
  unnamed: 'the log continues in a segment that no saved chain names, so their LSNs are unknown',
  sealed: 'their segment was sealed, and no saved chain states where it ends',
  unarchived: 'the archive has no intact end at which they could be added',
  unjoined: 'a surviving node has not joined a metadata store, and cannot be given a temporary one',
} as const;

/** The records of one log that the survivors hold beyond the archive. Those in [from, to) can be archived. */
export interface SurvivingLog extends Span {
  readonly logId: number;
  /** Present if the survivors hold later records that may have been acknowledged. */
  readonly obstacle?: keyof typeof OBSTACLES;
}

interface LogRemains {
  readonly logId: number;
  readonly segments: readonly Segment[];
  /** The LSN after the last archived record. */
  readonly from: bigint;
  /** The survivors' copies of the log's loglets, with the records that they hold from that LSN on. */
  readonly copies: readonly StoredLoglet[];
}

/** Decides how far the survivors' records continue the archive under LSNs that a register states. */
export function judgeSurvivingLog(remains: LogRemains, knowledge: Survivors['knowledge']): SurvivingLog {
  const { logId, segments, from, copies } = remains;
  const loglets = segments.filter(isReplicated);
  const newest = loglets.at(-1);
  const unnamed = copies.filter(
    (copy) => showsExistence(copy) && splitLogletId(copy.logletId).index > (newest?.index ?? -1),
  );
  const last = segments.at(-1);
  const { certain, possible } =
    last?.kind === 'replicated'
      ? boundEnd(last, copies, { knowledge, hasSuccessor: unnamed.length > 0 })
      : { certain: last?.base ?? 1n, possible: last?.base ?? 1n };
  const held = loglets.flatMap((loglet) => {
    const end = segments[segments.indexOf(loglet) + 1]?.base ?? possible;
    return heldSpans(loglet, copies)
      .map((span) => ({ from: span.from, to: smallest(span.to, end) }))
      .filter((span) => span.from < span.to);
  });
  const heldTo = held.map((span) => span.to).reduce(largest, from);
  const reached = findFirstHole(held, from);
  const to = largest(from, smallest(reached, certain));
  if (reached < smallest(heldTo, certain)) return { logId, from, to, obstacle: 'hole' };
  if (unnamed.some(({ localTail }) => localTail > 1n)) return { logId, from, to, obstacle: 'unnamed' };
  if (heldTo > to) return { logId, from, to, obstacle: unnamed.length > 0 ? 'unnamed' : 'sealed' };
  return { logId, from, to };
}

/**
 * Bounds the end of a chain's last segment. The records below `certain` belong to the log, and those from
 * `possible` on were never acknowledged.
 *
 * A loglet without an end may be ended behind any record that its sequencer has sent, as Restate's own seal does.
 * That also covers the acknowledgements that a killed log-server had not persisted. A sealed loglet may have an end
 * in a chain that is lost, and one with a successor does. Its last records may then be beyond that end.
 */
function boundEnd(
  { logletId, base }: Loglet,
  copies: readonly StoredLoglet[],
  { knowledge, hasSuccessor }: { readonly knowledge: Survivors['knowledge']; readonly hasSuccessor: boolean },
): { readonly certain: bigint; readonly possible: bigint } {
  const own = copies.filter((copy) => copy.logletId === logletId);
  const stored = base - 1n + own.map(({ localTail }) => localTail).reduce(largest, 1n);
  const acknowledged = base - 1n + own.map(({ knownGlobalTail }) => knownGlobalTail).reduce(largest, 1n);
  if (hasSuccessor) return { certain: base, possible: stored };
  const mayHaveEnd = knowledge !== 'current' && own.some(({ sealed }) => sealed);
  if (!mayHaveEnd) return { certain: stored, possible: stored };
  return { certain: acknowledged, possible: knowledge === 'remembered' ? acknowledged : stored };
}

function findFirstHole(held: readonly Span[], from: bigint): bigint {
  let reached = from;
  for (const span of held.toSorted((a, b) => ascending(a.from, b.from))) {
    if (span.from > reached) break;
    reached = largest(reached, span.to);
  }
  return reached;
}

/**
 * Whether a rebuild may keep records that cannot be archived. It too ends a log at a hole, and at the last known
 * acknowledgement. Only the partition state of a running survivor can carry it further.
 */
export function mayRebuildKeepMore(
  { waiting, reachable }: Survivors,
  logs: readonly SurvivingLog[],
): boolean {
  const haveAllRestarted = waiting.length === reachable.size;
  const stopsRebuild = ({ obstacle }: SurvivingLog): boolean =>
    haveAllRestarted && (obstacle === 'hole' || obstacle === 'sealed');
  return logs.some((log) => log.obstacle !== undefined && !stopsRebuild(log));
}

export function canArchive({ from, to }: SurvivingLog): boolean {
  return to > from;
}

/** The same log, if none of its records can be archived for this reason. */
export function withObstacle(log: SurvivingLog, obstacle: keyof typeof OBSTACLES): SurvivingLog {
  return canArchive(log) ? { ...log, to: log.from, obstacle } : log;
}

/** Says which records cannot be archived, in one sentence for each reason. */
export function describeObstacles(logs: readonly SurvivingLog[]): string[] {
  return [...grouped(logs, ({ obstacle }) => obstacle)].flatMap(([obstacle, some]) =>
    obstacle === undefined ? [] : describeUnarchived(some, OBSTACLES[obstacle]),
  );
}

export function describeUnarchived(logs: readonly { readonly logId: number }[], reason: string): string {
  const named = logsText(logs.map(({ logId }) => String(logId)));
  return `The last surviving records of ${named} cannot be archived, because ${reason}.`;
}
