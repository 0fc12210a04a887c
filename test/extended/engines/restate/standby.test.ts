import { readFile, writeFile } from 'node:fs/promises';
import { expect, test, vi } from 'vitest';
import { parse } from 'yaml';
import { CHAINS, EPOCH_PREFIX, lastReplicated } from '../../../../src/core/restate/values.ts';
import { decodeChains, decodeEpoch } from '../../../../src/engines/restate/format/decode.ts';
import { encodeEpoch } from '../../../../src/engines/restate/format/encode.ts';
import { readRegister } from '../../../../src/engines/restate/standby/state.ts';
import { urlOf } from '../../../../src/lab/sandbox/layout.ts';
import { nodeConfigPath } from '../../../../src/lab/sandbox/restate/members.ts';
import { startCli } from '../../../support/cli.ts';
import { describeWith } from '../../../support/programs.ts';
import { replaceAllNodes } from '../../../support/restate/newNodes.ts';
import { recordEffects } from '../../../support/restate/production.ts';
import { awaitAlarm, type Site, upTwoSites } from '../../../support/restate/twoSites.ts';
import { eventually, isDone } from '../../../support/restate.ts';

const APPLY = ['--apply', '--yes'];

async function listCodes(site: Site): Promise<string[]> {
  return (await site.ask('assess')).findings.map(({ code }: { code: string }) => code);
}

async function empty({ cli, names }: Site): Promise<void> {
  await cli.must(0, 'empty-nodes', '--set-aside', names.join(), ...APPLY);
}

async function findLoglet({ cluster }: Site, logId: number) {
  const loglet = lastReplicated((await readRegister(cluster, CHAINS, decodeChains)).logs.get(logId) ?? []);
  if (loglet === undefined) throw new Error(`log ${logId} has no loglet`);
  return loglet;
}

/** Gives partition 0 an epoch far above the standby's, as a recovery of production's metadata does. */
async function raiseProductionEpoch({ cluster }: Site): Promise<void> {
  const key = `${EPOCH_PREFIX}0`;
  const before = await readRegister(cluster, key, (bytes) => decodeEpoch(0, bytes));
  const version = Math.floor(Date.now() / 1_000) + 50_000;
  const replicaSet = [1, 2, 3].filter((id) => id !== before.leader?.id);
  const raised = { ...before, version, currentVersion: version, epoch: BigInt(version), replicaSet };
  await cluster.registers.compareAndSet(key, before.version, {
    version,
    bytes: encodeEpoch(raised, BigInt(Date.now())),
  });
  await cluster.rereadEpochs();
  await eventually(
    'a leader with the raised epoch',
    async () => (await cluster.partitions())?.some(({ leaderEpoch }) => leaderEpoch >= version) === true,
  );
}

describeWith('s3', 'a standby of three nodes', () => {
  test('survives restarts, seals, trims and outages, and is promoted by an interrupted run', async () => {
    const { sandbox, east, west, gate } = await upTwoSites();
    let [archiver, follower] = [east.archive(), west.follow()];
    const load = sandbox.startLoad();
    await eventually(
      'the start of the seeding',
      async () => 'phase' in (await west.ask('standby', 'status')),
    );
    await Promise.all([follower.stop('SIGKILL'), archiver.stop('SIGKILL')]);
    [archiver, follower] = [east.archive(), west.follow('--trim-every', '3s')];
    await follower.until('following');
    const second = west.follow();
    await second.until('following');
    await west.caughtUp();
    await second.stop('SIGKILL');

    // The records that a stopped node misses are trimmed, so it must load a snapshot that the standby took.
    await west.nodes('kill', 'b3');
    await west.caughtUp('standbyDegraded');
    const addresses = west.state.logServers.map(({ port }) => urlOf(port));
    const { logletId } = await findLoglet(west, 0);
    const readCopy = async () => (await west.cluster.copies(addresses[0], [logletId]))[0];
    const { localTail } = await readCopy();
    await eventually('a trim', async () => (await readCopy()).trimPoint >= localTail - 1n);
    await west.nodes('kill', 'b2');
    expect(await listCodes(west)).toEqual(['STANDBY_DEGRADED', 'STANDBY']);
    await west.nodes('kill');
    await west.nodes('start');
    await west.caughtUp();

    await west.cluster.records.seal(addresses[0], await findLoglet(west, 1), 0n);
    await eventually('a seal', () => isDone(west.cluster.seal({ logId: 2, reason: 'test' })));
    gate.refusing = '/';
    await sandbox.bank.deployNextVersion();
    await raiseProductionEpoch(east);
    const failures = await follower.metric('standby_failures_total');
    await eventually('a failure', async () => (await follower.metric('standby_failures_total')) > failures);
    gate.refusing = undefined;
    await sandbox.startJobs();
    await west.caughtUp();
    expect((await findLoglet(west, 2)).index).toBeGreaterThan(0);
    expect(gate.writes).toBe(0);

    // The promotion itself must apply the payments that the stopped follower has missed.
    await follower.stop('SIGKILL');
    await sandbox.until(load, 60);
    const archivedAt = Date.now();
    await eventually(
      'the payments in the archive',
      async () => (await west.ask('standby', 'status')).loss.at >= archivedAt,
    );
    await sandbox.until(load, 60);
    await Promise.all([archiver.stop('SIGKILL'), east.nodes('kill')]);
    await sandbox.stopLoad();
    const until = Date.now();
    const effects = await recordEffects(sandbox, async () => {
      await east.configure({ standby: west.config });
      expect((await east.ask('guide')).next).toBe(
        `vlog-dr playbook run restate-failover --config ${west.config}`,
      );
      await eventually(
        'the proposal',
        async () => (await west.ask('guide')).proposals[0]?.playbook === 'restate-failover',
      );
    });
    expect(effects).toEqual({ deploymentConnections: 0, changedSnapshotKeys: [] });

    gate.isReadOnly = false;
    await west.nodes('kill', 'b1');
    await eventually(
      'a plan without b1',
      async () => (await west.ask('standby', 'promote', '--production-fenced')).decision === 'apply',
    );
    expect((await west.cli.run(['standby', 'promote', ...APPLY], { killAtRecord: 7 })).signal).toBe(
      'SIGKILL',
    );
    expect(await listCodes(west)).toEqual(['PROMOTION_UNFINISHED', 'STANDBY']);
    const { runs } = await west.ask('runs', 'list');
    const { loss } = await west.cli.json(0, 'runs', 'resume', runs[0].runId);
    expect(loss.at).toBeGreaterThanOrEqual(archivedAt);
    sandbox.state = west.state;
    await west.nodes('start', 'b1');
    const paid = Object.values(await sandbox.bank.readBooks()).flatMap((book) => book.paid);
    expect(loss.calls.filter(({ idempotencyKey }) => paid.includes(idempotencyKey))).toEqual([]);
    await sandbox.check({ restorePoint: { ...loss, until } });

    await east.nodes('start');
    const returned = east.archive();
    await awaitAlarm(returned, 'replaced');
    expect(await listCodes(east)).toEqual(['CLUSTER_REPLACED']);
    expect(await returned.stop()).toBe(3);
    expect([...returned.seen('history'), ...returned.seen('registers')]).toEqual([]);
    await west.cli.must(0, 'backup', '--data');
    await west.cli.must(0, 'backups', 'verify');
  });

  test('loses no acknowledged call in a switchover and a failback', async () => {
    const { sandbox, east, west, gate } = await upTwoSites();
    const archiver = east.archive();
    const load = sandbox.startLoad();
    await west.follow().until('following');
    await west.caughtUp();
    const switchover = ['standby', 'switchover', ...APPLY, '--production'];
    expect((await west.ask(...switchover, west.config)).error.message).toContain('but the standby follows');

    // If the last records cannot reach the standby, production continues.
    const failing = startCli([...switchover, east.config, '--config', west.config], { holdAtRecord: 3 });
    await failing.held;
    gate.refusing = 'restate-records';
    failing.goOn();
    expect((await failing.ended).stderr).toContain('production is no longer paused');
    gate.refusing = undefined;
    await sandbox.until(load, 20);

    await sandbox.startJobs();
    await west.caughtUp();
    gate.isReadOnly = false;
    load.hurry(1_000);
    expect(await west.apply('switchover', '--production', east.config)).not.toHaveProperty('loss');
    await awaitAlarm(archiver, 'replaced');
    await archiver.stop();
    expect(await listCodes(east)).toEqual(['CLUSTER_REPLACED']);
    // Neither a release nor a restart lets the old cluster acknowledge a call.
    const { logs } = await sandbox.chains();
    await east.cli.run(['restore-point', 'release']);
    await east.nodes('kill');
    await east.nodes('start');
    await eventually('the old store', () => isDone(sandbox.chains()));
    expect((await sandbox.bank.pay()).outcome).not.toBe('acknowledged');
    for (const [logId, segments] of (await sandbox.chains()).logs)
      expect(segments.at(-1)).toEqual({ ...logs.get(logId)?.at(-1), permanent: true });
    sandbox.state = west.state;
    await sandbox.check();

    const westArchiver = west.archive();
    await empty(east);
    const back = sandbox.startLoad();
    await east.follow().until('following');
    await sandbox.startJobs();
    await east.caughtUp();
    // Without a follower, the switchover archives the last records itself.
    await westArchiver.stop('SIGKILL');
    await sandbox.until(back, 20);
    await east.apply('switchover', '--production', west.config);
    sandbox.state = east.state;
    await empty(west);
    await sandbox.check();
  });

  test('that is lost after the permanent seal is replaced by a restore, and not by a rebuild', async () => {
    const { sandbox, east, west, gate, partitionSnapshots } = await upTwoSites(1);
    const archiver = east.archive();
    const load = sandbox.startLoad();
    const follower = west.follow();
    await follower.until('following');
    await sandbox.until(load, 10);
    await west.caughtUp();
    gate.isReadOnly = false;
    const afterSeal = { killAtRecord: 1, env: { TEST_AT_RECORD_LIKE: '"done","step":"stop production"' } };
    await west.cli.run(['standby', 'switchover', '--production', east.config, ...APPLY], afterSeal);
    await Promise.all([follower.stop('SIGKILL'), archiver.stop('SIGKILL')]);
    await west.nodes('kill');
    const { error } = await east.ask('rebuild-metastore', '--from-loglets', ...APPLY);
    expect(error.message).toContain('A switchover has sealed');
    vi.stubEnv('RESTATE_WORKER__SNAPSHOTS__DESTINATION', partitionSnapshots.url);
    await replaceAllNodes(sandbox, ['x1']);
    await east.cli.must(0, 'restore', '--to', 'latest', ...APPLY);
    await sandbox.check();
  });

  test('is seeded again after a restore of production, and is promoted without the repository', async () => {
    const { sandbox, east, west, gate, repository, partitionSnapshots } = await upTwoSites();
    let archiver = east.archive();
    await archiver.until('base');
    expect((await east.cli.must(4, 'standby', 'follow')).stderr).toContain('neither empty nor a standby');
    await west.configure({ partitionSnapshots });
    expect((await west.cli.must(4, 'standby', 'follow')).stderr).toContain('destination of its own');
    await west.configure({
      partitionSnapshots: { ...partitionSnapshots, url: `${partitionSnapshots.url}-west` },
    });
    const follower = west.follow();
    await follower.until('following');
    await west.caughtUp();

    await archiver.stop();
    await east.nodes('wipe');
    const { fingerprint } = await east.cli.json(0, 'restore', '--to', 'latest', ...APPLY);
    archiver = east.archive();
    await awaitAlarm(follower, 'seedAgain');
    expect(await follower.metric('standby_ready')).toBe(0);
    expect(await west.ask('standby', 'promote')).toMatchObject({
      decision: 'refuse',
      needs: ['--production-fenced', '--accept-loss cluster'],
    });
    await empty(west);
    // The restore may have been a rehearsal, so the configuration must name its cluster.
    await awaitAlarm(follower, 'standbyFailing');
    await follower.stop();
    await west.configure({
      cluster: { name: parse(await west.cli.text('vlog-dr.yaml')).cluster.name, fingerprint },
    });
    expect(await west.follow().until('following')).toMatchObject({ source: fingerprint });

    await sandbox.until(sandbox.startLoad(), 40);
    await sandbox.startJobs();
    await west.caughtUp();
    await gate.stop();
    await Promise.all([archiver.stop('SIGKILL'), east.nodes('kill')]);
    await sandbox.stopLoad();
    const until = Date.now();
    await west.cli.must(4, 'standby', 'promote', ...APPLY);
    const { loss, isRecorded } = await west.apply(
      'promote',
      '--production-fenced',
      '--accept-loss',
      'cluster',
    );
    expect([isRecorded, loss?.archivedUntil]).toEqual([false, undefined]);
    sandbox.state = west.state;
    await sandbox.check({ restorePoint: { ...loss, until } });

    // The first base of the new cluster tells the repository about the promotion.
    await west.configure({ repository });
    await west.cli.must(0, 'backup', '--data');
    await awaitAlarm(east.archive(), 'replaced');
  });

  test('needs no signing key, resists repairs, and notices a production that returns', async () => {
    const { sandbox, east, west, repository } = await upTwoSites();
    const { key, file } = await east.cli.json(0, 'keys', 'create');
    await east.configure({ repository: { ...repository, keys: { trusted: [key], file } } });
    await west.configure({ repository: { ...repository, keys: { trusted: [key] } } });
    const archiver = east.archive();
    const load = sandbox.startLoad();
    await west.follow().until('following');
    await west.caughtUp();
    for (const command of [
      ['repair'],
      ['reconfigure', '0'],
      ['seal', '0'],
      ['rebuild-metastore', '--from-loglets'],
    ])
      expect((await west.ask(...command, ...APPLY)).error, command.join(' ')).toBeDefined();
    expect((await west.ask('restore-point', 'create')).error).toBeDefined();

    await west.nodes('pause', 'b1');
    await west.caughtUp('standbyDegraded');
    await west.nodes('kill');
    await west.nodes('start', 'b2');
    await eventually('an answer of b2', () =>
      isDone(west.cluster.identify(urlOf(west.state.logServers[1].port))),
    );
    expect(await listCodes(west)).toEqual(['STANDBY_DEGRADED', 'STANDBY']);
    await west.nodes('start');
    await west.caughtUp();

    // Frozen nodes accept connections and never answer, like a region that is cut off.
    await east.nodes('pause');
    const plan = west.cli.file('plan.json');
    await west.cli.must(0, 'standby', 'promote', '--plan-out', plan);
    await east.nodes('resume');
    await sandbox.until(load, 20);
    expect((await west.ask('apply', plan, '--yes')).error.message).toContain('is still running');

    await sandbox.applied();
    await west.caughtUp();
    await Promise.all([archiver.stop('SIGKILL'), east.nodes('pause')]);
    const promoted = await west.apply('promote');
    expect(promoted).toMatchObject({ isRecorded: false, loss: { calls: [] } });
    sandbox.state = west.state;
    await sandbox.check();
  });
});

test('a seeding whose base was pruned meanwhile starts again from a newer base', async () => {
  const { sandbox, east, west } = await upTwoSites(1);
  await east.archive().until('base');
  const file = nodeConfigPath(west.cli.dir, west.names[0]);
  const settings = await readFile(file, 'utf8');
  const restartWith = async (text: string) => {
    await west.nodes('kill');
    await writeFile(file, text);
    await west.nodes('start');
  };
  await restartWith(settings.replace(/\[worker\.snapshots\].*/s, ''));
  expect((await west.cli.run(['standby', 'follow'])).stderr).toContain('no snapshot destination');
  for (const _ of [1, 2]) {
    await sandbox.until(sandbox.startLoad({ isPaced: false }), 5);
    await sandbox.applied();
    await east.cli.must(0, 'restore-point', 'create');
  }
  await east.cli.must(0, 'backups', 'prune', '--keep', '1', '--apply', '--yes');
  await restartWith(settings);
  await west.follow().until('following');
  await west.caughtUp();
});
