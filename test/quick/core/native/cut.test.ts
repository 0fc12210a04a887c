import { expect, test } from 'vitest';
import { type LogletId, logId, logletId, type ServerId, serverId } from '../../../../src/core/ids.ts';
import type { Chain } from '../../../../src/core/native/chain.ts';
import { findCut, type PausedLog, type StateAfter } from '../../../../src/core/native/restorePoint.ts';
import { LOG, TestCluster } from '../../../support/cluster.ts';

/**
 * Returns a log that was paused at 5, and a later chain in which that log continues in a new loglet. The log
 * is on s1, s2 and s3, with majority durability.
 */
async function scene() {
  const world = await TestCluster.start({ servers: 3, durability: { kind: 'majority' } });
  const chain = (await world.metaStore.get(LOG)) as Chain;
  const [last] = chain.segments;
  if (last === undefined) throw new Error('no segment');
  const successor = { ...last, index: 1, logletId: logletId('01JD0000000000000000000NXT'), start: 5n };
  const wentOn = { ...chain, version: 2, segments: [{ ...last, end: 5n }, successor] };
  const paused: PausedLog = { chain, tail: 5n };
  return { chain, paused, wentOn, successor: successor.logletId };
}

function after(chain: Chain, idle: readonly [LogletId, readonly string[]][] = []): StateAfter {
  const sets = idle.map(([id, names]): [LogletId, Set<ServerId>] => [id, new Set(names.map(serverId))]);
  return { registers: new Map([[LOG, chain]]), idle: new Map(sets) };
}

test('finds a cut when a paused log still ends with the same loglet', async () => {
  const { chain, paused } = await scene();
  expect(findCut([paused], after(chain))).toEqual({ shown: true, ends: new Map([[LOG, 5n]]) });
});

test('ignores a successor only if a seal quorum of its servers never activated it', async () => {
  const { paused, wentOn, successor } = await scene();
  expect(findCut([paused], after(wentOn, [[successor, ['s1', 's3']]]))).toMatchObject({ shown: true });
  expect(findCut([paused], after(wentOn, [[successor, ['s1']]]))).toMatchObject({ shown: false });
});

test('finds no cut if a log was not paused, the generation changed, or the tail is unknown', async () => {
  const { chain, paused } = await scene();
  const look = after(chain);
  const created = new Map([...look.registers, [logId('new'), { ...chain, logId: logId('new') }]]);
  expect(findCut([paused], { ...look, registers: created })).toMatchObject({ shown: false });
  const recovered = { ...chain, generation: { ...chain.generation, number: 2 } };
  expect(findCut([paused], after(recovered))).toMatchObject({ shown: false });
  expect(findCut([{ ...paused, tail: undefined }], look)).toMatchObject({ shown: false });
});

test('finds no cut if the chain no longer contains the paused loglet', async () => {
  const { paused, wentOn } = await scene();
  expect(findCut([paused], after({ ...wentOn, segments: wentOn.segments.slice(1) }))).toEqual({
    shown: false,
    because: `log ${LOG} has a different chain than before`,
  });
});
