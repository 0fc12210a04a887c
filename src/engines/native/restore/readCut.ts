import { attempt, isPortError, type PortError } from '../../../core/errors.ts';
import type { Position } from '../../../core/ids.ts';
import type { Entry } from '../../../core/native/chain.ts';
import type { Piece } from '../../../repository/native/resolve/cover.ts';
import type { LogOfCut, Need } from '../../../repository/native/resolve/needs.ts';
import { listNeeds, narrowNeed } from '../../../repository/native/resolve/needs.ts';
import { toReadError } from '../../../repository/native/resolve/resolution.ts';
import { OBJECTS_AT_A_TIME, type Resolver } from '../../../repository/native/resolve/resolver.ts';
import { TaskPool } from '../../../system/concurrency.ts';

/** How a restore gets the entries of its cut, whether it copies them first or opens the logs first. */

/** Called before an object's damage is thrown. It may throw a better error. */
export type OnUnreadable = (key: string, error: PortError) => Promise<void>;

export interface ObjectRead {
  readonly need: Need;
  readonly piece: Piece;
}

/** Finds the objects with the entries from a position on. Every manifest is checked against its digest. */
export async function resolveLog(
  resolver: Resolver,
  log: LogOfCut,
  onUnreadable: OnUnreadable | undefined,
  from: Position = log.from,
): Promise<ObjectRead[]> {
  const needs = listNeeds(log).flatMap((whole) => narrowNeed(whole, [{ from, to: log.end }]));
  const resolved = await TaskPool.each(needs, OBJECTS_AT_A_TIME, (need) => resolver.resolve(need));
  const holes = resolved.flatMap((one) => one.holes);
  const [hole] = holes;
  if (hole === undefined)
    return needs.flatMap((need, index) => resolved[index]?.pieces.map((piece) => ({ need, piece })) ?? []);
  const error = toReadError(log.logId, holes);
  await onUnreadable?.(hole.problem?.key ?? error.subject, error);
  throw error;
}

export async function readPiece(
  resolver: Resolver,
  { need, piece }: ObjectRead,
  onUnreadable: OnUnreadable | undefined,
): Promise<Iterable<Entry>> {
  const entries = await attempt(() => resolver.read(need, piece), 'corrupt', 'notFound');
  if (!isPortError(entries)) return entries;
  await onUnreadable?.(piece.key, entries);
  throw entries;
}
