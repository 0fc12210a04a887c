import { z } from 'zod';
import type { Chain } from '../chain.ts';
import { type Frozen, logletIdSchema, positionSchema, serverIdSchema } from '../codec/common.ts';
import { shellText } from '../commandLine.ts';
import type { LogId, LogletId, Position } from '../ids.ts';
import { committedLowerBound, tailAnswer } from '../tail.ts';
import type { Branching } from './branch.ts';
import type { LogletInfo } from './logletInfo.ts';

/** What servers hold of a loglet that is not in the chain. */
export const holdingSchema = z.strictObject({
  logletId: logletIdSchema,
  index: z.number().int().min(0),
  from: positionSchema,
  /** Certainly acknowledged below it; from there on perhaps. */
  acknowledged: positionSchema,
  to: positionSchema,
  servers: z.array(serverIdSchema),
  /** Milliseconds, by the clock of whoever made it. */
  createdAt: z.number().exactOptional(),
});
export type Holding = Frozen<z.infer<typeof holdingSchema>>;

/** One side of a fork. It is named by its first loglet: the first that the other sides do not have. */
export const sideSchema = z.strictObject({
  logletId: logletIdSchema,
  /** Absent while nobody has chosen. */
  kept: z.boolean().exactOptional(),
  loglets: z.array(holdingSchema),
});
type Side = Frozen<z.infer<typeof sideSchema>>;

/**
 * An entry was certainly acknowledged where a store knows that it was committed, or a commit quorum stored it before any
 * repair (protocol §4). What lies above may have been. `next`: where the loglet's successor starts; what copies hold from
 * there on was never part of any log.
 */
function toHolding(info: LogletInfo, next?: Position): Holding {
  const { logletId, index, start, durability, nodeset, descriptor, close } = info;
  const copies = info.copies.filter(({ storeId }) => nodeset.some((member) => member.storeId === storeId));
  const tail = highest(
    copies.map(({ state }) => state.localTail),
    start,
  );
  const to = lowest([next ?? tail, close?.end ?? tail], tail);
  const from =
    copies.length === 0
      ? start
      : lowest(
          copies.map(({ state }) => state.firstHeld),
          tail,
        );
  const answers = copies.map(({ serverId, state }) => tailAnswer(serverId, state));
  const stored = durability && committedLowerBound({ nodeset, durability, start }, answers);
  const known = highest(
    copies.map(({ state }) => state.knownCommitted),
    stored ?? start,
  );
  return {
    logletId,
    index,
    from: lowest([from], to),
    acknowledged: highest([lowest([known], to)], lowest([from], to)),
    to,
    servers: copies.filter(({ state }) => state.localTail > state.firstHeld).map(({ serverId }) => serverId),
    ...(descriptor && { createdAt: descriptor.createdAt }),
  };
}

/** What is held of loglets that are all on one side of a fork, or in none: each ends where the next of them starts. */
export function listHoldings(loglets: readonly LogletInfo[]): Holding[] {
  return loglets.map((info) => {
    const successors = loglets.filter((one) => one.predecessor === info.logletId);
    return toHolding(
      info,
      successors[0] &&
        highest(
          successors.map(({ start }) => start),
          info.start,
        ),
    );
  });
}

/**
 * What came back of a loglet from the position on where a loss was accepted. The log went on without it, and most of it was
 * acknowledged: a copy that was closed since does not tell any more how much.
 */
export function givenUpIn({ logletId, index, copies, segment, close }: LogletInfo): Holding | undefined {
  const from = segment?.loss?.from ?? (close?.lossAccepted ? close.end : undefined);
  const holders = copies.filter(({ state }) => from !== undefined && state.localTail > from);
  if (from === undefined || holders.length === 0) return undefined;
  const to = highest(
    holders.map(({ state }) => state.localTail),
    from,
  );
  const known = highest(
    holders.map(({ state }) => state.knownCommitted),
    from,
  );
  const servers = holders.map(({ serverId }) => serverId);
  return { logletId, index, from, acknowledged: lowest([known], to), to, servers };
}

/** The sides of every fork, chosen between or not. */
export function listSides({ path, forks, decided, otherSides }: Branching): Side[] {
  const all = [...path, ...otherSides];
  const sidesIn = (ties: readonly LogletInfo[]): Side[] =>
    ties.map((first) => ({
      logletId: first.logletId,
      loglets: [...ownEndOf(first, ties, path), ...listHoldings(withDescendants(first, all))],
    }));
  return [
    ...forks.flatMap(sidesIn),
    ...decided.flatMap((ties) =>
      sidesIn(ties).map((side, index) => ({ ...side, kept: path.includes(ties[index] as LogletInfo) })),
    ),
  ];
}

/** Acknowledged entries that a recovery left out of the chain, and that nobody has dealt with. */
export function lostBeside(
  { path, otherSides, abandoned }: Branching,
  register: Pick<Chain, 'dismissed'> | undefined,
): Holding[] {
  const beside = new Set(abandoned.map(({ logletId }) => logletId));
  const dismissed = new Set(register?.dismissed);
  return listHoldings([...path, ...otherSides, ...abandoned]).filter(
    ({ logletId, from, acknowledged }) =>
      beside.has(logletId) && !dismissed.has(logletId) && acknowledged > from,
  );
}

/** Each side ended the last common loglet itself. What one of them took in beyond the other is that side's alone. */
function ownEndOf(first: LogletInfo, ties: readonly LogletInfo[], path: readonly LogletInfo[]): Holding[] {
  const from = lowest(
    ties.map(({ start }) => start),
    first.start,
  );
  const parent = path.find(({ logletId }) => logletId === first.predecessor);
  if (parent === undefined || from === first.start) return [];
  return [{ ...toHolding(parent), from, acknowledged: from, to: first.start }];
}

/** `all` ascend by index, but for where the path ends. */
function withDescendants(first: LogletInfo, all: readonly LogletInfo[]): LogletInfo[] {
  const found: LogletInfo[] = [first];
  for (const one of found) found.push(...all.filter(({ predecessor }) => predecessor === one.logletId));
  return found;
}

function highest(positions: readonly Position[], least: Position): Position {
  return positions.reduce((most, one) => (one > most ? one : most), least);
}

function lowest(positions: readonly Position[], most: Position): Position {
  return positions.reduce((least, one) => (one < least ? one : least), most);
}

/** `40 to 78 acknowledged, 78 to 80 perhaps acknowledged` */
export function positionsText({
  from,
  acknowledged,
  to,
}: Pick<Holding, 'from' | 'acknowledged' | 'to'>): string {
  if (from === to) return 'no entries';
  return [
    ...(acknowledged > from ? [`${from} to ${acknowledged} acknowledged`] : []),
    ...(to > acknowledged ? [`${acknowledged} to ${to} perhaps acknowledged`] : []),
  ].join(', ');
}

/** Writes what servers hold of a loglet to a file. */
export function exportCommand(log: LogId, loglet: LogletId): string {
  return `vlog-dr log export ${log} --loglet ${loglet} --out log-${log}-${loglet}.jsonl`;
}

/** Appends what such a file holds at the end of the log. */
export function appendCommand(log: LogId, file: string): string {
  return `vlog-dr log append ${log} --exported < ${shellText([file])}`;
}
