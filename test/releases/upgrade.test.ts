import { describe, expect, test } from 'vitest';
import { Build } from '../support/compat/build.ts';
import { RELEASES } from '../support/compat/fixtures.ts';
import * as history from '../support/compat/history.ts';
import {
  expectNothingLost,
  restart,
  SERVERS,
  startRelease,
  upgradeUnderLoad,
} from '../support/compat/upgrade.ts';
import { rebuildManyLogs } from '../support/manyLogs.ts';
import { needs } from '../support/programs.ts';
import { takeTonight } from '../support/rotation.ts';

/** Real builds of each release, mixed with the current code. */

const metaStores = needs('etcd') ? ['file', 'etcd'] : ['file'];
/** These releases know neither striped loglets nor batches of MetaStore requests. */
const BEFORE_STRIPES = ['dda11f9d', '3c403f12'];
/** Each command, and the accident that gives it work to do. */
const INTERRUPTED = [
  ['rebuild-metastore --from-loglets', 'sandbox lose-metastore'],
  ['force-new-cluster', 'sandbox lose-metastore'],
  ['reconfigure 1', 'sandbox status'],
  ['repair', 'sandbox corrupt s1'],
];

describe.each(RELEASES)('a cluster of %s', (release) => {
  const turn = RELEASES.indexOf(release);

  test.each(takeTonight(metaStores, turn))(
    'is upgraded under load and loses nothing (MetaStore: %s)',
    (metaStore) => upgradeUnderLoad(release, metaStore),
  );

  test('serves old clients from new servers while one of them has a damaged entry', async () => {
    const { old, current } = await startRelease(release);
    await history.damageAndLeaveRunOpen(old);
    for (const id of [...SERVERS, 'm1']) await restart(current, id);
    expect((await current.json('assess', 3)).findings).toContainEqual(
      expect.objectContaining({ code: 'ENTRIES_CORRUPT' }),
    );
    await old.run('sandbox load --entries 150 --reconfigure-every 30');
    await expectNothingLost(old);
  });

  test.runIf(BEFORE_STRIPES.includes(release))(
    'gets no striped loglet until its servers are upgraded, and old clients then fail without harm',
    async () => {
      const { old, current } = await startRelease(release);
      const stripe = 'reconfigure 1 --stripes 2 --apply --yes';
      const refused = await current.start(stripe).ended;
      expect(refused.stderr).toMatch(/E_VERSION_TOO_OLD.*s1, s2, s3 and s4 must be upgraded/s);
      for (const id of [...SERVERS, 'm1']) await restart(current, id);
      await current.run(stripe);
      await current.run('sandbox load --entries 20');

      const { version } = (await current.json('assess', 0, 3)).logs[0];
      const reading = await old.start('log read 1').ended;
      expect(reading.code).not.toBe(0);
      expect(reading.stderr).toMatch(/segments\.\d+\.kind/);
      for (const line of [
        'reconfigure 1',
        'rebuild-metastore --from-loglets --accept-loss 1 --accept-unproven 1',
      ])
        expect((await old.start(`${line} --apply --yes`).ended).code).toBeGreaterThan(3);
      expect((await current.json('assess', 0, 3)).logs[0].version).toBe(version);
      await expectNothingLost(current);
    },
  );

  test('is recovered by the new tool while its servers are still old', async () => {
    const { old, current } = await startRelease(release);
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

    const { code, stderr } = await current.start('restore-point create').ended;
    if (release === 'dda11f9d') expect(stderr).toContain('E_VERSION_TOO_OLD');
    else expect(code).toBe(0);
  });

  test.each(takeTonight(INTERRUPTED, turn))(
    'resumes `%s` after the old tool was killed at any record',
    async (command, accident) => {
      const { old, current } = await startRelease(release);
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

test.each(BEFORE_STRIPES)(
  'a rebuild of many logs falls back to single requests on servers of %s, which do not support batches',
  async (release) => {
    const logs = 40;
    const requests = await rebuildManyLogs(await Build.ofCommit(release), { logs, metaStore: 'file' });
    expect(requests['/v1/batch/compare-and-set']).toBeGreaterThan(0);
    expect(requests['/v1/logs/ID/compare-and-set']).toBeGreaterThanOrEqual(2 * logs);
  },
);
