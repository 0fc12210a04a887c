import { expect, test, vi } from 'vitest';
import { planDismiss } from '../../../src/commands/log/dismissal.ts';
import { PortError } from '../../../src/core/errors.ts';
import { openExport } from '../../../src/engines/native/observe/heldEntries.ts';
import { verify } from '../../../src/engines/native/verify/verify.ts';
import { LOG } from '../../support/cluster.ts';
import { logEndingIn } from '../../support/logletKinds.ts';

/** A repository that fails from the start is a finding. In these tests, it fails only a later request. */

const OUTAGE = new PortError('unavailable', { subject: 'list', message: 'the store answered 503' });

/** The repository holds entries at positions to which the log has since appended others. */
async function withReusedPositions() {
  const world = await logEndingIn('zookeeper');
  await world.append('a');
  const putBack = world.takeCopy();
  await world.append('b', 'c');
  await world.backUp();
  putBack();
  await world.append('x', 'y');
  return world;
}

test('verify reports a risk if it cannot read the backups of the chains', async () => {
  const { ops, backUp } = await logEndingIn('native');
  await backUp();
  expect((await verify(ops)).verdict).toBe('ok');
  const stage = ops.reporter.stage.bind(ops.reporter);
  const reporter = {
    ...ops.reporter,
    // The first stage begins after the cluster has been observed.
    stage: (title: string) => {
      vi.spyOn(ops.snapshots.repository, 'get').mockRejectedValue(OUTAGE);
      return stage(title);
    },
  };
  expect(await verify({ ...ops, reporter })).toMatchObject({
    verdict: 'risk',
    problems: [{ kind: 'backup', message: expect.stringContaining('503') }],
  });
});

test('verify fails if it cannot compare the entries with their backup', async () => {
  const { ops } = await withReusedPositions();
  expect((await verify(ops)).verdict).toBe('loss');
  vi.spyOn(ops.archive, 'objects').mockRejectedValue(OUTAGE);
  await expect(verify(ops)).rejects.toThrow('503');
});

test('a dismissal does not find nothing to do if it cannot list the backups', async () => {
  const { ops } = await withReusedPositions();
  expect((await planDismiss(ops, { logId: LOG })).decision).toBe('apply');
  vi.spyOn(ops.archive, 'loglets').mockRejectedValue(OUTAGE);
  expect(await planDismiss(ops, { logId: LOG })).toMatchObject({
    decision: 'refuse',
    problems: [expect.stringContaining('503')],
  });
});

test('an export warns that it lacks the entries of an unreadable repository', async () => {
  const { ops, last } = await withReusedPositions();
  vi.spyOn(ops.archive.repository, 'list').mockImplementation(() => {
    throw OUTAGE;
  });
  const warn = vi.fn();
  const request = { logId: LOG, logletId: last.logletId, stopped: [] };
  await openExport({ ...ops, reporter: { ...ops.reporter, warn } }, request, { entries: 0, missing: [] });
  expect(warn).toHaveBeenCalledWith(expect.stringContaining('503'));
});
