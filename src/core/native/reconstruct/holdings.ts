import { z } from 'zod';
import { type Frozen, logletIdSchema, positionSchema, serverIdSchema } from '../../codec/common.ts';
import { type NextCommand, nextCommand, shellText } from '../../commandLine.ts';
import { grouped, largest, smallest } from '../../compare.ts';
import type { LogId, LogletId, Position } from '../../ids.ts';
import type { Chain } from '../chain.ts';
import { separateStripes } from '../stripes.ts';
import { committedLowerBound, tailAnswers } from '../tail.ts';
import type { Branching } from './branch.ts';
import { highestCommitted, highestTail, isMemberStore, type LogletInfo } from './logletInfo.ts';

/** The entries that servers hold of a loglet outside the chain. */
export const holdingSchema = z.strictObject({
  logletId: logletIdSchema,
  index: z.number().int().min(0),
  from: positionSchema,
  /** Entries below this position were certainly acknowledged. Later ones may have been. */
  acknowledged: positionSchema,
  to: positionSchema,
  servers: z.array(serverIdSchema),
  /**
   * Set if each server holds only one stripe. `start` is the loglet's first position, which is in stripe 0.
   */
  stripes: z.strictObject({ count: z.number().int().min(2), start: positionSchema }).exactOptional(),
  /** In milliseconds, by the clock of the client that created the loglet. */
  createdAt: z.number().exactOptional(),
});
export type Holding = Frozen<z.infer<typeof holdingSchema>>;

/** One side of a fork. It is named after its first loglet that the other sides do not share. */
export const sideSchema = z.strictObject({
  logletId: logletIdSchema,
  /** Absent until the operator has chosen a side. */
  kept: z.boolean().exactOptional(),
  loglets: z.array(holdingSchema),
});
type Side = Frozen<z.infer<typeof sideSchema>>;

/**
 * An entry was certainly acknowledged if a store knows that it was committed, or if a commit quorum stored it
 * before any repair (protocol §4). Later entries may have been acknowledged. `next` is the start of the
 * loglet's successor. Entries that copies hold from there on were never part of any log.
 */
function toHolding(info: LogletInfo, next?: Position): Holding {
  const { logletId, index, start, durability, nodeset, descriptor, close } = info;
  const copies = info.copies.filter(
    ({ storeId, state }) => state.later !== true && isMemberStore(info, storeId),
  );
  const tail = highestTail(copies, start);
  const to = [next ?? tail, close?.end ?? tail].reduce(smallest, tail);
  const first =
    copies.length === 0 ? start : copies.map(({ state }) => state.firstHeld).reduce(smallest, tail);
  const from = smallest(first, to);
  const stored = durability && committedLowerBound({ nodeset, durability, start }, tailAnswers(copies));
  const known = highestCommitted(copies, stored ?? start);
  return {
    logletId,
    index,
    from,
    acknowledged: largest(smallest(known, to), from),
    to,
    servers: copies.filter(({ state }) => state.localTail > state.firstHeld).map(({ serverId }) => serverId),
    ...stripesIn(info),
    ...(descriptor && { createdAt: descriptor.createdAt }),
  };
}

function stripesIn({ nodeset, start }: LogletInfo): Pick<Holding, 'stripes'> {
  const count = separateStripes(nodeset);
  return count === undefined ? {} : { stripes: { count, start } };
}

/**
 * Lists the holdings of loglets that are all on one side of a fork, or in no fork. Each loglet ends where its
 * successor starts.
 */
export function listHoldings(loglets: readonly LogletInfo[]): Holding[] {
  const children = grouped(loglets, ({ predecessor }) => predecessor);
  return loglets.map((info) => {
    const starts = children.get(info.logletId)?.map(({ start }) => start);
    return toHolding(info, starts?.reduce(largest, info.start));
  });
}

/**
 * Returns the given-up entries that returning servers still hold: those at or above the position of an
 * accepted loss. The log continued without them. Most were acknowledged, but a copy that has since been
 * closed no longer shows how many.
 */
export function givenUpIn(info: LogletInfo): Holding | undefined {
  const { segment, close } = info;
  const from = segment?.loss?.from ?? (close?.lossAccepted ? close.end : undefined);
  return from === undefined ? undefined : heldBeyond(info, from);
}

export function heldBeyond(info: LogletInfo, from: Position): Holding | undefined {
  const { logletId, index, copies } = info;
  const holders = copies.filter(({ state }) => state.localTail > from);
  if (holders.length === 0) return undefined;
  const to = highestTail(holders, from);
  const acknowledged = smallest(highestCommitted(holders, from), to);
  const servers = holders.map(({ serverId }) => serverId);
  return { logletId, index, from, acknowledged, to, servers, ...stripesIn(info) };
}

/** Lists the sides of every fork, whether or not one was chosen. */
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

/**
 * Returns the acknowledged entries that a recovery left out of the chain and that no operator has dismissed.
 */
export function lostBeside(
  { path, otherSides, abandoned }: Branching,
  register: Pick<Chain, 'dismissed'> | undefined,
): Holding[] {
  if (abandoned.length === 0) return [];
  const beside = new Set(abandoned.map(({ logletId }) => logletId));
  const dismissed = new Set(register?.dismissed);
  return listHoldings([...path, ...otherSides, ...abandoned]).filter(
    ({ logletId, from, acknowledged }) =>
      beside.has(logletId) && !dismissed.has(logletId) && acknowledged > from,
  );
}

/**
 * Each side of a fork ended the last common loglet at its own position. Returns that loglet's entries from
 * the lowest of those ends to this side's end. They belong only to a side that included them.
 */
function ownEndOf(first: LogletInfo, ties: readonly LogletInfo[], path: readonly LogletInfo[]): Holding[] {
  const from = ties.map(({ start }) => start).reduce(smallest, first.start);
  const parent = path.find(({ logletId }) => logletId === first.predecessor);
  if (parent === undefined || from === first.start) return [];
  return [{ ...toHolding(parent), from, acknowledged: from, to: first.start }];
}

/** `all` is in ascending order of index, except where the path ends and the other sides begin. */
function withDescendants(first: LogletInfo, all: readonly LogletInfo[]): LogletInfo[] {
  const found: LogletInfo[] = [first];
  const children = grouped(all, ({ predecessor }) => predecessor);
  for (const one of found) found.push(...(children.get(one.logletId) ?? []));
  return found;
}

/** Formats the positions of a holding, such as `40 to 78 acknowledged, 78 to 80 perhaps acknowledged`. */
export function positionsText({
  from,
  acknowledged,
  to,
}: Pick<Holding, 'from' | 'acknowledged' | 'to'>): string {
  if (from === to) return 'no entries';
  return [
    ...(acknowledged > from ? [`${from} to ${acknowledged} acknowledged`] : []),
    ...(to > acknowledged ? [`${acknowledged} to ${to} possibly acknowledged`] : []),
  ].join(', ');
}

/** Returns the command that exports the entries that servers hold of a loglet to a file. */
export function exportCommand(log: LogId, loglet: LogletId): NextCommand {
  return nextCommand('log export', log, '--loglet', loglet, '--out', `log-${log}-${loglet}.jsonl`);
}

/** Returns the command that appends the entries of an exported file to the log. */
export function appendCommand(log: LogId, file: string): string {
  return `vlog-dr log append ${log} --exported < ${shellText([file])}`;
}
