import { largest } from '../../compare.ts';
import type { Observation } from '../../evidence.ts';
import type { Position } from '../../ids.ts';
import type { Segment } from '../chain.ts';
import { liveCopies } from './candidates.ts';
import { isMemberStore, type LogletInfo } from './logletInfo.ts';
import { givenTail, toLaterCopy } from './segments.ts';

/**
 * Later copies outlive the register that listed them, because each one records that it is a later copy and
 * where it ends. A copy on an unreachable server is assumed to be where a chain last listed it. Later copies
 * are not evidence of which entries were acknowledged.
 */
export function laterCopiesIn(
  info: LogletInfo,
  { trimPoint, end }: { readonly trimPoint: Position; readonly end: Position | undefined },
  { servers }: Pick<Observation, 'servers'>,
): Pick<Segment, 'copies'> {
  if (end === undefined) return {};
  if (info.laterCopies === undefined && !info.copies.some(({ state }) => state.later === true)) return {};
  const from = largest(info.start, trimPoint);
  const byId = new Map(servers.map((server) => [server.serverId, server]));
  const found = liveCopies(info)
    // A copy with lost or damaged entries is listed too, because it may be the only one of its other entries.
    .filter(({ state }) => state.later === true && state.firstHeld <= from && givenTail(state) >= end)
    .filter(({ storeId }) => !isMemberStore(info, storeId))
    .map((copy) => toLaterCopy(copy, byId.get(copy.serverId)?.location ?? ''));
  const listed = (info.laterCopies ?? []).filter(
    ({ serverId }) => (byId.get(serverId)?.answer.kind ?? 'silent') === 'silent',
  );
  const copies = [...found, ...listed].sort((a, b) => (a.serverId < b.serverId ? -1 : 1));
  return copies.length > 0 ? { copies } : {};
}
