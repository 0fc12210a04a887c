import { describe, expect, test } from 'vitest';
import * as history from '../support/compat/history.ts';
import {
  expectNothingLost,
  restart,
  SERVERS,
  startLastRelease,
  upgradeUnderLoad,
} from '../support/compat/upgrade.ts';
import { needs } from '../support/programs.ts';

/** A real build of the last release, mixed with the current code. */

/** Each command, and the accident that gives it work to do. */
const INTERRUPTED = [
  ['rebuild-metastore --from-loglets', 'sandbox lose-metastore'],
  ['force-new-cluster', 'sandbox lose-metastore'],
  ['reconfigure 1', 'sandbox status'],
  ['repair', 'sandbox corrupt s1'],
];

describe('a cluster of the last release', () => {
  // `test/upgrade/` does the same with the file MetaStore.
  test.runIf(needs('etcd'))('is upgraded under load on etcd and loses nothing', () =>
    upgradeUnderLoad('etcd'),
  );

  test('serves old clients from new servers while one of them has a damaged entry', async () => {
    const { old, current } = await startLastRelease();
    await history.damageAndLeaveRunOpen(old);
    for (const id of [...SERVERS, 'm1']) await restart(current, id);
    expect((await current.json('assess', 3)).findings).toContainEqual(
      expect.objectContaining({ code: 'ENTRIES_CORRUPT' }),
    );
    await old.run('sandbox load --entries 150 --reconfigure-every 30');
    await expectNothingLost(old);
  });

  test('is recovered by the new tool while its servers are still old', async () => {
    const { old, current } = await startLastRelease();
    await old.run('sandbox corrupt s1');
    await old.run('sandbox lose-metastore');
    await current.run('rebuild-metastore --from-loglets --apply --yes', 0, 3);
    await current.run('repair --apply --yes');
    const { logletId } = (await current.json('assess', 0, 3)).logs[0].segments[1];
    expect(await current.json(`log export 1 --loglet ${logletId} --out DIR/export.jsonl`)).toMatchObject({
      entries: 50,
    });
    expect(await current.json('verify', 0, 3)).toMatchObject({ checked: { segments: 3 } });
    await expectNothingLost(current);
    await current.run('restore-point create');
  });

  test.each(INTERRUPTED)(
    'resumes `%s` after the old tool was killed at any record',
    async (command, accident) => {
      const { old, current } = await startLastRelease();
      for (let record = 1; ; record += 1) {
        await old.run(accident);
        if (command === 'repair') await old.run('verify', 3);
        if (!(await old.killAtRecord(`${command} --apply --yes`, record))) {
          expect(record).toBeGreaterThan(3);
          break;
        }
        const { runId, state } = (await current.json('runs list')).runs.at(-1);
        if (state !== 'done') await current.run(`runs resume ${runId}`);
      }
      await current.run('sandbox load --entries 5');
      await expectNothingLost(current);
    },
  );
});
