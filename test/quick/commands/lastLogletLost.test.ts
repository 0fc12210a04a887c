import { describe, expect, test } from 'vitest';
import { applySeal } from '../../../src/commands/seal/native/apply.ts';
import { sealedText, sealSummary, sealText } from '../../../src/commands/seal/native/text.ts';
import { nextCommand } from '../../../src/core/commandLine.ts';
import { PortError } from '../../../src/core/errors.ts';
import { texts } from '../../support/cluster.ts';
import { followAdvice, openFindings, runCommand, sealPlan } from '../../support/followAdvice.ts';
import { EVERY_LAYOUT, type Layout, logEndingIn } from '../../support/logletKinds.ts';
import { admit, newJournal, wipe } from '../../support/repairs.ts';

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

test('a seal names the positions that a lagging stripe lacks, and the advice gives up only those', async () => {
  const durability = { kind: 'count', copies: 1 } as const;
  const { cluster, ops, last, append, client } = await logEndingIn('separately striped', { durability });
  const lost = last.sequencer?.stripes?.[1]?.serverId ?? '';
  const lagging =
    last.nodeset.find(({ stripe, serverId }) => stripe === 1 && serverId !== lost)?.serverId ?? '';
  await append('a', 'b');
  await cluster.clock.sleep(100);
  cluster.server(lagging).kill();
  await append('c', 'd', 'e', 'f');
  await cluster.clock.sleep(100);
  wipe(cluster, lost);
  cluster.server(lagging).restart();
  const gaps = [{ stripe: 1, from: 4n, to: 7n }];
  const plan = await sealPlan(ops);
  expect(plan).toMatchObject({ tail: 7n, gaps });
  expect(sealText(plan)).toContain('ON NO REACHABLE SERVER: the positions of stripe 1 from 4 to 7.');
  expect(sealSummary(plan)).toContain('stripe 1 from 4 to 7');
  const result = await applySeal({ cluster: ops, plan, journal: newJournal(ops).journal });
  expect(result).toMatchObject({ tail: 7n, gaps });
  expect(sealedText(plan, result)).not.toContain('All entries');
  expect((await sealPlan(ops)).decision).toBe('nothing to do');
  await followAdvice(ops);
  expect(await openFindings(ops)).toEqual([]);
  expect(await append('after')).toMatchObject({ positions: [7n] });
  expect(await texts(client(), { from: 5n, to: 6n })).toEqual(['e']);
});

test('the plan of a seal names an unreadable repository among its assumptions', async () => {
  const { ops, archive } = await wiped('zookeeper', { isBackedUp: true });
  archive.repository.list = () => {
    throw new PortError('unavailable', { subject: 'list', message: 'down' });
  };
  expect((await sealPlan(ops)).assumptions.join()).toContain('holds no entry of this loglet at or above 1');
});
