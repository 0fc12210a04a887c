import { describe, expect, test } from 'vitest';
import { nextCommand } from '../../../src/core/commandLine.ts';
import { PortError } from '../../../src/core/errors.ts';
import { texts } from '../../support/cluster.ts';
import { followAdvice, openFindings, runCommand, sealPlan } from '../../support/followAdvice.ts';
import { EVERY_LAYOUT, type Layout, logEndingIn } from '../../support/logletKinds.ts';
import { admit, wipe } from '../../support/repairs.ts';

/** Appends `a`, `b` and `c` at positions 1 to 3, and then gives every store of the last loglet a new disk. */
async function wiped(layout: Layout, { isBackedUp = false } = {}) {
  const world = await logEndingIn(layout);
  await world.append('a', 'b');
  if (isBackedUp) await world.backUp();
  await world.append('c');
  for (const { serverId } of world.last.nodeset) {
    if (layout === 'zookeeper') world.zookeeper.wipe();
    else wipe(world.cluster, serverId);
  }
  for (const { serverId } of world.last.nodeset) await admit(world.ops, serverId);
  return world;
}

describe.each(EVERY_LAYOUT)('a %s last loglet whose stores all have new disks', (layout) => {
  test('is sealed only with --accept-loss, after which the log can be reconfigured', async () => {
    const { ops, append } = await wiped(layout);
    expect(await sealPlan(ops, new Set())).toMatchObject({ decision: 'refuse', needs: ['--accept-loss 1'] });
    expect(await runCommand(ops, nextCommand('seal'))).toMatchObject({ tail: 1n, lossFrom: 1n });
    expect((await sealPlan(ops)).decision).toBe('nothing to do');
    await runCommand(ops, nextCommand('reconfigure'));
    expect(await append('after')).toEqual({ outcome: 'acknowledged', positions: [1n] });
  });

  test('is sealed above its backed-up entries, which the advice then restores', async () => {
    const { ops, append, client } = await wiped(layout, { isBackedUp: true });
    expect(await runCommand(ops, nextCommand('seal'))).toMatchObject({ lossFrom: 3n });
    expect(await followAdvice(ops)).toContain('restore');
    await append('after');
    expect(await texts(client())).toEqual(['first', 'a', 'b', 'after']);
    expect(await openFindings(ops)).toEqual([]);
  });

  test('takes appends again after the advice of assess', async () => {
    const { ops, append } = await wiped(layout);
    await followAdvice(ops);
    expect(await openFindings(ops)).toEqual([]);
    expect((await append('after')).outcome).toBe('acknowledged');
  });
});

test('a log leaves an unreachable ensemble with --accept-loss, and ignores its entries when it returns', async () => {
  const { ops, zookeeper, append, client } = await logEndingIn('zookeeper');
  await append('given up');
  zookeeper.isDown = true;
  await runCommand(ops, nextCommand('seal'));
  await runCommand(ops, nextCommand('reconfigure'));
  await append('after');
  zookeeper.isDown = false;
  await followAdvice(ops);
  expect(await openFindings(ops)).toEqual([]);
  expect(await texts(client())).toEqual(['first', 'after']);
});

test('the plan of a seal names an unreadable repository among its assumptions', async () => {
  const { ops, archive } = await wiped('zookeeper', { isBackedUp: true });
  archive.objects = () => Promise.reject(new PortError('unavailable', { subject: 'list', message: 'down' }));
  expect((await sealPlan(ops)).assumptions.join()).toContain('holds no entry of this loglet at or above 1');
});
