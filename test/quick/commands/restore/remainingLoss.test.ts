import { expect, test } from 'vitest';
import { observeAndPlan, restoreKind } from '../../../../src/commands/restore/native/log/plan.ts';
import { assertNotReadElsewhere } from '../../../../src/commands/restore/native/log/remainingLoss.ts';
import { lastSegment } from '../../../../src/core/native/chain.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import { LOG, texts } from '../../../support/cluster.ts';
import { logEndingIn } from '../../../support/logletKinds.ts';
import { newJournal, replaceDisk } from '../../../support/repairs.ts';

const ALL = ['first', 'a', 'b', 'c', 'd'];

/** A backed-up log with `a b` on s1 and s2, and `c d` in its last segment on s3 and s4. */
async function backedUp() {
  const world = await logEndingIn('native');
  const { cluster, ops, archive, client, append, backUp } = world;
  const moveTo = async (...servers) => lastSegment((await client().reconfigure({ servers })).chain);
  const middle = await moveTo('s1', 's2');
  await backUp();
  await append('a', 'b');
  const last = await moveTo('s3', 's4');
  await append('c', 'd');
  await backUp();
  const plan = () => observeAndPlan({ cluster: ops, archive }, LOG, new Set());
  const apply = (planned) => {
    restoreKind.refuseUnlessApplicable(planned);
    return restoreKind.apply(planned, { cluster: ops, journal: newJournal(ops).journal });
  };
  const rot = ({ logletId, nodeset }, position) => {
    for (const { serverId } of nodeset) cluster.server(serverId).disk.damage(logletId, position);
  };
  const lose = async ({ nodeset }) => {
    for (const { serverId } of nodeset) await replaceDisk(cluster, ops, serverId);
  };
  return { ...world, middle, last, moveTo, plan, apply, rot, lose };
}

test('an intact log needs no restore', async () => {
  expect((await (await backedUp()).plan()).decision).toBe('nothing to do');
});

test('a restore from another repository than the clients read is not OK before the repair', async () => {
  const { ops, middle, lose, plan } = await backedUp();
  await lose(middle);
  const run = { cluster: ops, journal: newJournal(ops).journal, repositoryInFile: 's3://own' };
  const { exit, text, next } = await restoreKind.apply(await plan(), run);
  expect([exit, String(next)]).toEqual([3, 'vlog-dr repair']);
  expect(text).toContain('Clients that use s3://own');
});

test('a repeated restore from another repository does not call the log readable', async () => {
  const { ops, middle, lose, plan, apply } = await backedUp();
  await expect(assertNotReadElsewhere(ops, LOG, 's3://own')).resolves.toBeUndefined();
  await lose(middle);
  await apply(await plan());
  await expect(assertNotReadElsewhere(ops, LOG, 's3://own')).rejects.toThrow('Clients that use s3://own');
});

test('a restore finds damage that no client has read yet', async () => {
  const { middle, rot, plan, apply, client } = await backedUp();
  rot(middle, 2n);
  expect((await apply(await plan())).exit).toBe(0);
  expect(await texts(client())).toEqual(ALL);
});

test('damage in the last segment is refused, with advice that brings the entry back', async () => {
  const { last, rot, plan, apply, client } = await backedUp();
  rot(last, 3n);
  const refused = await plan();
  expect(restoreKind.exitCode(refused)).toBe(3);
  expect(() => apply(refused)).toThrow('vlog-dr reconfigure 1 --apply');
  await client().reconfigure({});
  expect((await apply(await plan())).exit).toBe(0);
  expect(await texts(client())).toEqual(ALL);
});

test('a restore is not OK while another segment has unread damage, and its advice completes it', async () => {
  const { middle, last, moveTo, rot, lose, plan, apply, client } = await backedUp();
  await moveTo('s3', 's4');
  await lose(middle);
  rot(last, 3n);
  const { exit, text, next } = await apply(await plan());
  expect([exit, String(next)]).toEqual([3, 'vlog-dr restore 1']);
  expect(text).toMatch(/^WARN.*NOT RESTORED: .*position 3/s);
  expect((await apply(await plan())).exit).toBe(0);
  expect(await texts(client())).toEqual(ALL);
});

test('an old plan is not OK if another segment was lost since', async () => {
  const { middle, last, moveTo, lose, plan, apply } = await backedUp();
  await lose(middle);
  await moveTo('s1', 's2');
  const planned = await plan();
  expect(planned.verdict).toBe('whole');
  await lose(last);
  expect(await apply(planned)).toMatchObject({ exit: 3, text: expect.stringContaining('NOT RESTORED') });
});

test('an old plan is not OK if an object in the middle of a segment was damaged since', async () => {
  const { archive, append, backUp, moveTo, lose, plan, apply } = await backedUp();
  const long = await moveTo('s1', 's2');
  for (const text of ['e', 'f', 'g']) {
    await append(text.repeat(5_000_000));
    await backUp();
  }
  await moveTo('s3', 's4');
  await lose(long);
  const planned = await plan();
  const keys = (await toArray(archive.repository.list(''))).filter((key) =>
    key.includes(`/objects/${long.logletId}/`),
  );
  expect(keys).toHaveLength(3);
  const bytes = await archive.repository.get(keys[1]);
  await archive.repository.put(
    keys[1],
    bytes.map((byte, at) => (at === 100 ? byte ^ 1 : byte)),
  );
  expect(await apply(planned)).toMatchObject({ exit: 3, text: expect.stringContaining('positions 6 to 7') });
});

test('a restore does not call a log complete that has given the positions of its entries away', async () => {
  const { append, backUp, takeCopy, client, ops, archive } = await logEndingIn('native');
  await append('a');
  const putBack = takeCopy();
  await append('b', 'c');
  await backUp();
  putBack();
  await append('other');
  expect(await texts(client())).toEqual(['first', 'a', 'other']);
  const plan = await observeAndPlan({ cluster: ops, archive }, LOG, new Set());
  expect(plan.decision).toBe('refuse');
  expect(plan.problems.join()).toContain('log export');
});
