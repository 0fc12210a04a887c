import type { Span } from '../archive.ts';
import { sha256 } from '../canonical.ts';
import { nextCommand } from '../commandLine.ts';
import { type LogId, type LogletId, logletId, type Position, type ServerId } from '../ids.ts';
import { isSealQuorum, quorumSystem } from '../quorum.ts';
import { listed, listOf, logsText, ranges } from '../text.ts';
import { type Chain, lastSegment, type Segment } from './chain.ts';
import type { Descriptor } from './descriptor.ts';
import { sameGeneration } from './generation.ts';

/** One log at a barrier. */
export interface PausedLog {
  /** The chain as it was read before the barrier. */
  readonly chain: Chain;
  /**
   * The tail of the last loglet, if it was unchanged from before the instant until after it. It is
   * `undefined` if the tail moved or is unknown.
   */
  readonly tail: Position | undefined;
}

/** What was read after the instant. */
export interface StateAfter {
  /** Every log that has a register. */
  readonly registers: ReadonlyMap<LogId, Chain | undefined>;
  /**
   * For each loglet, the stores that reported after the instant that they had never been activated for it.
   */
  readonly idle: ReadonlyMap<LogletId, ReadonlySet<ServerId>>;
}

export type Cut =
  /** For each log, the entries before its end belong to the restore point. */
  | { readonly shown: true; readonly ends: ReadonlyMap<LogId, Position> }
  | { readonly shown: false; readonly because: string };

/**
 * Determines whether there was an instant at which no log of the cluster accepted an append (protocol §10),
 * and where each log ended at that instant.
 */
export function findCut(paused: readonly PausedLog[], after: StateAfter): Cut {
  const ends = new Map<LogId, Position>();
  for (const { chain, tail } of paused) {
    if (tail === undefined) return notShown(chain, 'did not stay paused');
    const now = after.registers.get(chain.logId);
    if (now === undefined || !sameGeneration(now.generation, chain.generation))
      return notShown(chain, 'has a different register than before');
    const successors = listSuccessors(now, lastSegment(chain).logletId);
    if (successors === undefined) return notShown(chain, 'has a different chain than before');
    if (!successors.every((one) => isIdle(one, after.idle.get(one.logletId))))
      return notShown(chain, 'was reconfigured at the same time');
    ends.set(chain.logId, tail);
  }
  const unpaused = [...after.registers.keys()].find((logId) => !ends.has(logId));
  if (unpaused !== undefined) return { shown: false, because: `log ${unpaused} was created meanwhile` };
  return { shown: true, ends };
}

/** The segments after a loglet, or `undefined` if the chain does not contain the loglet. */
export function listSuccessors({ segments }: Chain, logletId: LogletId): readonly Segment[] | undefined {
  const index = segments.findIndex((segment) => segment.logletId === logletId);
  return index < 0 ? undefined : segments.slice(index + 1);
}

/**
 * If the idle stores form a seal quorum, no commit quorum was active, so nothing in the loglet was
 * acknowledged.
 */
function isIdle({ durability, nodeset }: Segment, idle: ReadonlySet<ServerId> = new Set()): boolean {
  return isSealQuorum(quorumSystem(durability, nodeset), idle);
}

function notShown({ logId }: Chain, what: string): Cut {
  return { shown: false, because: `log ${logId} ${what}` };
}

const ALPHABET = '0123456789ABCDEFGHJKMNPQRSTVWXYZ';
const TIME_LENGTH = 10;
const OWNER_LENGTH = 12;
const TRY_LENGTH = 4;
/**
 * The limit on attempts to restore a log. A retry is needed only if a disk was lost while the entries were
 * being written.
 */
export const MOST_TRIES = 32;

/**
 * The id of the first loglet that a restore gives a log. It is derived from the restore point and the log, so
 * an interrupted restore finds its earlier work, and the chain shows which point the log was restored from.
 * Each retry gets a different id.
 */
export function restoredLoglet(pointId: string, owner: string, tries: number): LogletId {
  return logletId(restoredPrefix(pointId, owner) + (ALPHABET[tries] ?? '0').padStart(TRY_LENGTH, '0'));
}

/** The time at which a ULID was made, by its maker's clock. */
export function timeOfId(id: string): number {
  return [...id.slice(0, TIME_LENGTH)].reduce((time, digit) => time * 32 + ALPHABET.indexOf(digit), 0);
}

export function isRestoredFrom(pointId: string, owner: string, loglet: LogletId): boolean {
  return loglet.startsWith(restoredPrefix(pointId, owner));
}

/** Whether two loglets are attempts to restore the same log from the same point. */
export function isSameRestore(a: LogletId, b: LogletId): boolean {
  return a.slice(0, -TRY_LENGTH) === b.slice(0, -TRY_LENGTH);
}

/** Whether the id has the form of a restored loglet's. Hardly any other id has. */
export function mayBeRestored(loglet: LogletId): boolean {
  return /^0+$/.test(loglet.slice(-TRY_LENGTH, -1));
}

/** Whether the entries that were restored from this point are still read from the repository. */
export function isUncopied(pointId: string, { logId, segments: [first], trimPoint }: Chain): boolean {
  return (
    first?.archive !== undefined &&
    (first.end ?? 0n) > trimPoint &&
    isRestoredFrom(pointId, logId, first.logletId)
  );
}

/** The owner of a loglet is its log. A log that gets another name must not look like part of a whole restore. */
export function nameRenamed(source: LogId, logId: LogId): string {
  return `${source} as ${logId}`;
}

export function restoredPrefix(pointId: string, owner: string): string {
  const bytes = Buffer.from(sha256(`${pointId}/${owner}`), 'hex');
  const name = [...bytes.subarray(0, OWNER_LENGTH)].map((byte) => ALPHABET[byte % 32]).join('');
  return pointId.slice(0, TIME_LENGTH) + name;
}

export function describeFullDisks(servers: readonly { readonly serverId: ServerId }[]): string {
  const names = listed(servers.map(({ serverId }) => serverId));
  return servers.length === 1 ? `The disk of ${names} is full.` : `The disks of ${names} are full.`;
}

/** The way to a log's past that leaves a running cluster as it is. */
export function describeRestoreAs(logId?: string, time?: string): string {
  const purpose = 'To bring back the past entries of one log beside the running logs';
  if (logId === undefined || time === undefined)
    return `${purpose}, use \`restore ${logId ?? 'LOG'} --to TIME --as NEW_LOG\`.`;
  return `${purpose}, run \`${nextCommand('restore', logId, '--to', time, '--as', `${logId}-restored`)}\`.`;
}

interface PointEvidence {
  readonly cluster: { readonly clusterId: string };
  readonly point: {
    readonly id: string;
    readonly cluster: { readonly id: string };
    readonly logs: readonly { readonly logId: LogId }[];
  };
  readonly logs: readonly { readonly problems: readonly string[] }[];
  readonly registers: ReadonlyMap<LogId, Chain>;
  readonly strangers: readonly { readonly serverId: ServerId; readonly logId: LogId }[];
  readonly servers: readonly ServerId[];
  readonly complaints: string;
  /** The cluster would keep an id that the point's cluster has replaced, and that has backups of its own. */
  readonly keepsReplacedId?: boolean;
  /** An earlier run has restored this point, so a trim may have removed a restored segment since. */
  readonly isEarlier?: boolean;
}

/** The reasons why a point cannot be restored into a cluster. Pure. */
export function findPointObstacles(observed: PointEvidence): string[] {
  const { cluster, point, logs, registers, strangers, servers, complaints } = observed;
  if (cluster.clusterId === point.cluster.id || observed.keepsReplacedId)
    return [
      'The MetaStore or a server still holds data of the cluster that was backed up. ' +
        'A restored cluster needs a new id, and only empty servers with an empty MetaStore can take one. ' +
        `Run \`vlog-dr assess\` to see what can be recovered from that data. ${describeRestoreAs()}`,
    ];
  const taken = point.logs.filter(({ logId }) => {
    const first = registers.get(logId)?.segments[0];
    if (first === undefined || (observed.isEarlier && first.index > 0)) return false;
    return !isRestoredFrom(point.id, logId, first.logletId);
  });
  const holders = new Set(
    strangers.filter(({ logId }) => !registers.has(logId)).map(({ serverId }) => serverId),
  );
  return listOf(
    taken.length > 0 &&
      `The cluster already has logs with the same names: ${taken.map(({ logId }) => logId).join(', ')}. ${describeRestoreAs()}`,
    holders.size > 0 &&
      `${[...holders].join(', ')} hold loglets of these logs that are not in the MetaStore. ` +
        'Do not empty these servers, because they may have newer entries. Run `vlog-dr assess` instead.',
    servers.length === 0 && `No server can store the logs${complaints && `: ${complaints}`}.`,
    ...logs.flatMap(({ problems }) => problems),
  );
}

/** Whether `restore --as` has created this loglet, whose id is then derived from another name. */
export function isRestoredAs({ restored, logId, logletId }: Descriptor): boolean {
  return restored !== undefined && !isRestoredFrom(restored.point, logId, logletId);
}

export function describeLogGaps(
  logs: readonly { readonly logId: string; readonly gaps?: readonly Span[] }[],
): string[] {
  return logs.flatMap(({ logId, gaps }) =>
    gaps === undefined
      ? []
      : `Log ${logId} lacks positions ${ranges(gaps)}, which an operator gave up earlier.`,
  );
}

/** Returns a warning if some logs of the point may lack their oldest entries. */
export function findPointDoubt(point: {
  readonly writtenBy: string;
  readonly logs: readonly { readonly logId: LogId; readonly mayLackStart?: true }[];
}): string | undefined {
  const logIds = point.logs.filter(({ mayLackStart }) => mayLackStart).map(({ logId }) => logId);
  if (logIds.length === 0) return undefined;
  return (
    `The point may lack the oldest entries of ${logsText(logIds)}. It was created by ${point.writtenBy}, ` +
    'which left out entries that were trimmed during the upload, and entries before an accepted loss.'
  );
}
