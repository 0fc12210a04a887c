import { expect, test } from 'vitest';
import { SCHEMA } from '../../../../src/core/restate/values.ts';
import { describeWith } from '../../../support/programs.ts';
import { awaitAlarm, upTwoSites } from '../../../support/restate/twoSites.ts';

describeWith('s3', 'a standby of three nodes', () => {
  test('takes over after production and its follower are killed, and loses only what it states', async () => {
    const { sandbox, east, west, gate } = await upTwoSites();
    const [archiver, follower] = [east.archive(), west.follow()];
    await follower.until('following');
    await sandbox.bank.deployNextVersion();
    await west.caughtUp();

    expect((await west.ask('standby', 'promote', '--apply', '--yes')).error).toMatchObject({
      code: 'E_CONSENT_MISSING',
      message: expect.stringContaining('is still running'),
    });
    expect((await west.cluster.replicas())?.some(({ leads }) => leads)).toBe(false);
    expect(await west.cluster.registers.get(SCHEMA)).toBeUndefined();
    expect(await west.ask('assess')).toMatchObject({
      findings: expect.arrayContaining([expect.objectContaining({ code: 'STANDBY' })]),
      logs: [],
    });
    expect(gate.writes).toBe(0);

    // The load runs in bursts, so that a slow machine does not also have more records to copy.
    await sandbox.until(sandbox.startLoad(), 60);
    await sandbox.stopLoad();
    await sandbox.startJobs();
    await west.caughtUp();
    await sandbox.until(sandbox.startLoad(), 30);
    await Promise.all([archiver.stop('SIGKILL'), east.nodes('kill')]);
    await sandbox.stopLoad();
    const until = Date.now();
    gate.isReadOnly = false;
    const { loss, ...promoted } = await west.apply('promote');
    expect(promoted).toMatchObject({ configUpdated: true, isRecorded: true });
    sandbox.state = west.state;
    await sandbox.check({ restorePoint: { ...loss, until } });

    expect(await follower.until('ended')).toMatchObject({ isPromoted: true });
    await awaitAlarm(east.archive(), 'replaced');
  });
});
