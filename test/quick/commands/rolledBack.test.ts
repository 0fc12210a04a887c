import { describe, expect, test } from 'vitest';
import { assess } from '../../../src/commands/assess/native.ts';
import { applyRestore } from '../../../src/commands/restore/native/log/apply.ts';
import { observeAndPlan } from '../../../src/commands/restore/native/log/plan.ts';
import { nextCommand } from '../../../src/core/commandLine.ts';
import { logletId } from '../../../src/core/ids.ts';
import { recordMoment } from '../../../src/engines/native/archive/recordMoment.ts';
import { backupData } from '../../../src/engines/native/backup/backupData.ts';
import { createNativePoint } from '../../../src/engines/native/backup/createPoint.ts';
import { findPrunableData } from '../../../src/engines/native/backup/pruneData.ts';
import { prepareDataBackup } from '../../../src/engines/native/backup/repairData.ts';
import { openExport } from '../../../src/engines/native/observe/heldEntries.ts';
import { heldLog } from '../../../src/engines/native/observe/observePoint.ts';
import { observeReconfigure } from '../../../src/engines/native/reconfigure/observe.ts';
import { findOwnPast } from '../../../src/engines/native/restore/choosePoint.ts';
import { verify } from '../../../src/engines/native/verify/verify.ts';
import { reportDamage } from '../../../src/repository/checks/reportDamage.ts';
import { objectKey } from '../../../src/repository/native/data/format.ts';
import { Resolver } from '../../../src/repository/native/resolve/resolver.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import { RestorePoints } from '../../../src/repository/restorePoints.ts';
import { ageKeys, newIdentity } from '../../../src/repository/signed/age.ts';
import { EncryptedRepository } from '../../../src/repository/signed/encryptedRepository.ts';
import { PrivateKey } from '../../../src/repository/signed/key.ts';
import { SignedRepository } from '../../../src/repository/signed/signedRepository.ts';
import { printedAssessment } from '../../support/assessment.ts';
import { LOG, payloads, texts } from '../../support/cluster.ts';
import {
  backUpWithMoment,
  followAdvice,
  judgeLatest,
  openFindings,
  runCommand,
} from '../../support/followAdvice.ts';
import type { Layout } from '../../support/logletKinds.ts';
import { EVERY_LAYOUT, logEndingIn } from '../../support/logletKinds.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { applied, planned } from '../../support/recovery.ts';
import { newJournal } from '../../support/repairs.ts';

const CONSENTING = new Set([LOG]);
const BACKED_UP = ['first', 'a', 'b', 'c', 'd', 'e'];

type World = Awaited<ReturnType<typeof logEndingIn>>;

/** The log is backed up to position 6, and its stores are then restored to the copy that ends at 3. */
async function rolledBack(layout: Layout, repository?: Repository): Promise<World> {
  const world = await logEndingIn(layout, repository && { repository });
  await world.append('a', 'b');
  const putBack = world.takeCopy();
  await world.append('c', 'd', 'e');
  await backUpWithMoment(world.ops);
  expect(await openFindings(world.ops)).toEqual([]);
  putBack();
  return world;
}

async function exported({ ops, last }: World): Promise<string[]> {
  const request = { logId: LOG, logletId: last.logletId, stopped: [] };
  const { lines } = await openExport(ops, request, { entries: 0, missing: [] });
  const all: string[] = [];
  for await (const line of lines) all.push(Buffer.from(JSON.parse(line).base64, 'base64').toString());
  return all;
}

function createPoint({ ops, archive }: World) {
  const points = new RestorePoints(archive.repository);
  return createNativePoint({ cluster: ops, archive, points, writtenBy: 'a test' });
}

describe.each(EVERY_LAYOUT)('a %s loglet that ends below its backup', (layout) => {
  test('is critical, is not reconfigured, and has every backed-up entry after the advice', async () => {
    const { ops, append, backUp, client } = await rolledBack(layout);
    const assessment = await assess(ops);
    const { findings, logs } = assessment;
    expect(printedAssessment(assessment)).not.toContain('Log 1: OK');
    expect(findings[0]).toMatchObject({ code: 'TAIL_WENT_BACK', severity: 'critical' });
    expect(logs[0]?.loss.possiblyLost).toEqual([{ from: 3n }]);
    expect((await verify(ops)).verdict).toBe('loss');
    expect(await backUp()).toMatchObject({ outcome: 'partly', problem: { code: 'E_CONTRADICTION' } });
    await expect(observeReconfigure(ops, LOG, {})).rejects.toMatchObject({ code: 'E_CONTRADICTION' });
    expect(await followAdvice(ops)).toEqual(['seal', 'reconfigure', 'restore', 'repair']);
    await append('after');
    expect(await texts(client())).toEqual([...BACKED_UP, 'after']);
    expect(await openFindings(ops)).toEqual([]);
    expect(await backUp()).toMatchObject({ outcome: 'done' });
  });

  test('passes the check of the newest backup after a client has reused some of the positions', async () => {
    const { ops, append, backUp } = await rolledBack(layout);
    await append('x');
    // This also checks the state before the lost entries are dismissed.
    await backUpWithMoment(ops);
    await followAdvice(ops);
    await backUpWithMoment(ops);
    expect(await judgeLatest(ops)).toBe('newest');
    await append('y');
    await backUp();
    expect(await judgeLatest(ops)).toBe('older');
  });

  test('is recovered by restore alone', async () => {
    const { ops, append, client } = await rolledBack(layout);
    await runCommand(ops, nextCommand('restore'));
    await append('after');
    expect(await texts(client())).toEqual([...BACKED_UP, 'after']);
  });

  test('makes a rebuild unproven, which then continues above the backup', async () => {
    const { ops, cluster } = await rolledBack(layout);
    expect((await planned(ops)).logs).toMatchObject([
      { verdict: 'unproven', decision: 'refuse', loss: { possiblyLost: [{ from: 3n }] } },
    ]);
    const into = new MemoryMetaStore();
    await applied(ops, await planned(ops, { consent: { acceptUnproven: CONSENTING } }), { into });
    const rebuilt = { ...ops, metaStore: into };
    await followAdvice(rebuilt);
    const log = cluster.client({ logServers: ops.logServers, archive: ops.archive, metaStore: into });
    await log.append(payloads('after'));
    expect(await texts(log)).toEqual([...BACKED_UP, 'after']);
    expect(await openFindings(rebuilt)).toEqual([]);
  });

  test('stays critical after a client has reused the positions, until the lost entries are dismissed', async () => {
    const world = await rolledBack(layout);
    const { ops, append, backUp, client } = world;
    await append('w', 'x', 'y', 'z');
    const code = layout === 'zookeeper' ? 'BACKUP_DIFFERS' : 'POSITIONS_REUSED';
    expect((await backUp())?.outcome).toBe(layout === 'zookeeper' ? 'partly' : 'done');
    expect((await assess(ops)).findings[0]).toMatchObject({ code, severity: 'critical' });
    expect((await verify(ops)).verdict).toBe('loss');
    expect(await exported(world)).toEqual(['c', 'd', 'e']);
    expect(await followAdvice(ops)).toEqual(['log export', 'log dismiss']);
    expect((await verify(ops)).verdict).toBe('ok');
    expect(await exported(world)).toEqual(['c', 'd', 'e']);
    expect(await backUp()).toMatchObject({ outcome: 'done', upTo: 7n });
    expect(await texts(client())).toEqual(['first', 'a', 'b', 'w', 'x', 'y', 'z']);
  });
});

describe('after a client has reused the positions of a restore point', () => {
  async function reused(): Promise<World> {
    const world = await logEndingIn('native');
    await world.append('a', 'b');
    const putBack = world.takeCopy();
    await world.append('c', 'd', 'e');
    await createPoint(world);
    putBack();
    await world.cluster.clock.sleep(1_000);
    await world.append('w');
    return world;
  }

  async function findLatest({ ops, archive }: World): Promise<number> {
    return (await findOwnPast(ops, new RestorePoints(archive.repository), 'latest')).point.at;
  }

  test('assess names the later moment that a restore chooses, and the entries that it lacks', async () => {
    const world = await reused();
    const deps = { cluster: world.ops, archive: world.archive, writtenBy: 'a test' };
    const { at } = await recordMoment(deps, await backupData(deps, [LOG]));
    const assessment = await assess(world.ops);
    expect(await findLatest(world)).toBe(at);
    expect(assessment.ifAllLost).toEqual({ restorableAt: at, lostEntries: 0n });
    expect(printedAssessment(assessment).replace(/\s+/g, ' ')).toContain(
      'This does not count the earlier entries at the reused positions of log 1',
    );
  });

  test('assess counts the new entries as lost until they are backed up', async () => {
    const world = await reused();
    const { ifAllLost } = await assess(world.ops);
    expect(ifAllLost).toEqual({ restorableAt: await findLatest(world), lostEntries: 1n });
  });
});

test.each(['native', 'zookeeper'] as const)(
  'a %s loglet that ends below the trim point is critical without a backup, and continues above it',
  async (layout) => {
    const { ops, append, takeCopy, client } = await logEndingIn(layout);
    const putBack = takeCopy();
    await append('a', 'b', 'c');
    await client().trim(3n);
    putBack();
    expect(await openFindings(ops)).toContain('TAIL_WENT_BACK');
    await followAdvice(ops);
    expect(await append('after')).toMatchObject({ positions: [3n] });
    expect(await openFindings(ops)).toEqual([]);
  },
);

describe('a ZooKeeper loglet that has assigned backed-up positions again', () => {
  test('is restored with its new entries once the old ones are dismissed', async () => {
    const { ops, append, client, zookeeper } = await rolledBack('zookeeper');
    await append('x');
    await expect(runCommand(ops, nextCommand('restore'))).rejects.toThrow('"refuse"');
    await client().reconfigure({ kind: 'native' });
    expect(await followAdvice(ops)).toEqual(['log export', 'log dismiss']);
    zookeeper.wipe();
    await followAdvice(ops);
    expect(await texts(client())).toEqual(['first', 'a', 'b', 'x']);
  });

  test('is dismissed in a signed and encrypted repository', async () => {
    const [{ key }, identity] = [PrivateKey.generate(), await newIdentity()];
    const encrypted = new EncryptedRepository(
      new MemoryRepository(),
      ageKeys([identity.recipient], [identity]),
    );
    const world = await rolledBack(
      'zookeeper',
      new SignedRepository(encrypted, { trusted: [key], own: key }),
    );
    await world.append('x');
    expect(await followAdvice(world.ops)).toEqual(['log export', 'log dismiss']);
    expect(await openFindings(world.ops)).toEqual([]);
    expect(await exported(world)).toEqual(['c', 'd', 'e']);
  });

  test('is found by backup and verify although its newest object is unchanged', async () => {
    const { ops, append, backUp, takeCopy } = await logEndingIn('zookeeper');
    const putBack = takeCopy();
    for (const text of ['old', 'heartbeat']) {
      await append(text);
      await backUp();
    }
    putBack();
    await append('new', 'heartbeat');
    expect(await backUp()).toMatchObject({ outcome: 'partly', upTo: 1n });
    expect((await verify(ops)).problems).toMatchObject([{ code: 'BACKUP_DIFFERS' }]);
  });

  test('is found by backup although the old object is known to be damaged', async () => {
    const { ops, archive, last, append } = await rolledBack('zookeeper');
    const [object] = await archive.objects(LOG, last.logletId);
    const key = objectKey(archive.clusterId, LOG, last.logletId, object);
    await archive.repository.put(key, Buffer.from('rot'));
    await reportDamage(ops, archive, new Map([[key, 'It has rotted.']]));
    await append('w', 'x', 'y', 'z');
    const backUp = async () => (await backupData(await prepareDataBackup(ops), [LOG]))[0];

    // Older moments name only positions, so they would be restored with the new entries.
    expect(await backUp()).toMatchObject({ problem: { code: 'E_CONTRADICTION' }, sentObjects: 0 });
    expect(await followAdvice(ops)).toEqual(['log export', 'log dismiss']);
    expect(await backUp()).toMatchObject({ outcome: 'done', upTo: 7n });
  });

  test('gets no restore point until the dismissal, which leaves the older points intact', async () => {
    const world = await logEndingIn('zookeeper');
    const putBack = world.takeCopy();
    await world.append('old');
    const { point } = await createPoint(world);
    putBack();
    await world.append('new');
    await expect(createPoint(world)).rejects.toMatchObject({ code: 'E_CONTRADICTION' });
    await followAdvice(world.ops);
    const later = (await createPoint(world)).point;
    const logs = [point, later].flatMap((one) => (one.engine === 'native' ? one.logs : []));
    expect(new Set(logs.map(({ segments }) => segments.at(-1)?.manifest.digest)).size).toBe(2);
    for (const log of logs) expect((await heldLog(new Resolver(world.archive), log)).problems).toEqual([]);
  });

  test('is not restored over an entry that was appended after the plan', async () => {
    const { ops, archive, append, client } = await rolledBack('zookeeper');
    const plan = await observeAndPlan({ cluster: ops, archive }, LOG, CONSENTING);
    await append('x');
    const applying = applyRestore({ cluster: ops, archive, plan, journal: newJournal(ops).journal });
    await expect(applying).rejects.toMatchObject({ code: 'E_PLAN_OUT_OF_DATE' });
    expect(await texts(client())).toEqual(['first', 'a', 'b', 'x']);
  });
});

test('a prune keeps the only copy of the entries whose positions were reused', async () => {
  const { append, backUp, takeCopy, archive } = await logEndingIn('native');
  await append('kept');
  await backUp();
  const putBack = takeCopy();
  await append('lost');
  await backUp();
  putBack();
  await append('new');
  await backUp();
  const needs = {
    logId: LOG,
    from: 0n,
    chains: [],
    points: undefined,
    storedBefore: Infinity,
    damage: new Set(),
  };
  expect(await findPrunableData(archive, needs)).toEqual({
    unneeded: [],
    expired: [],
    superseded: [],
    keepsDuplicates: false,
  });
});

describe('a rebuild', () => {
  test('is unproven if the repository holds entries of a later loglet that no other source knows', async () => {
    const { ops, archive } = await logEndingIn('native');
    const entries = payloads('later').map((payload) => ({ position: 1n, payload, crc: 0 }));
    await archive.putObject(LOG, logletId(ops.random.ulid()), entries);
    expect((await planned(ops)).logs).toMatchObject([
      { verdict: 'unproven', problems: [{ kind: 'backup beyond the end' }] },
    ]);
  });

  test('is unproven after positions were reused, until the lost entries are dismissed', async () => {
    const { ops, append } = await rolledBack('native');
    await append('x');
    expect((await planned(ops)).logs).toMatchObject([{ verdict: 'unproven' }]);
    await followAdvice(ops);
    expect((await planned(ops)).logs).toMatchObject([{ verdict: 'proven' }]);
  });
});

test('entries that are appended and backed up during an observation are not taken for a rollback', async () => {
  const { ops, archive, append, backUp } = await logEndingIn('zookeeper');
  const list = archive.loglets.bind(archive);
  archive.loglets = async () => {
    await append('more');
    await backUp();
    return list();
  };
  expect(await openFindings(ops)).toEqual([]);
  expect((await planned(ops)).logs).toMatchObject([{ verdict: 'proven' }]);
});
