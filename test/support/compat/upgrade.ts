import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { Build, CHECKOUT, Operator, type Running, until } from './build.ts';
import { temporaryDir } from './fixtures.ts';
import * as history from './history.ts';

export const LAST_RELEASE = 'bf3ed296';
export const SERVERS = ['s1', 's2', 's3', 's4'];

export async function startLastRelease(metaStore = 'file') {
  const build = await Build.ofCommit(LAST_RELEASE);
  const dir = await temporaryDir();
  const [old, current] = [new Operator(build, dir), new Operator(new Build(CHECKOUT), dir)];
  await history.startLoaded(old, metaStore);
  return { old, current };
}

export function inBackground(operator: Operator, line: string) {
  const running = operator.start(line);
  onTestFinished(async () => void (await running.stop()));
  return running;
}

function isMetaStoreFailing(follower: Running): boolean {
  const count = (pattern: RegExp) => follower.output().match(pattern)?.length ?? 0;
  return count(/ALARM metaStoreFailing/g) > count(/cleared: metaStoreFailing/g);
}

const countAcknowledged = async ({ dir }: Operator) =>
  (await readFile(join(dir, 'acked.jsonl'), 'utf8')).split('\n').length - 1;

export async function expectProgress(operator: Operator) {
  const before = await countAcknowledged(operator);
  await until('more acknowledged entries', async () => (await countAcknowledged(operator)) > before + 50);
}

export async function expectNothingLost(operator: Operator) {
  const checked = await countAcknowledged(operator);
  expect(await operator.json('verify --acked DIR/acked.jsonl')).toMatchObject({ ok: true, checked });
  return checked;
}

/** `sandbox start` runs the server from the build of the command that starts it. */
export async function restart(operator: Operator, id: string) {
  await operator.run(`sandbox kill ${id}`);
  await operator.run(`sandbox start ${id}`);
}

/**
 * Follows docs/reference/upgrade.md while a client of the release appends, and checks that nothing is lost.
 */
export async function upgradeUnderLoad(metaStore: string) {
  const { old, current } = await startLastRelease(metaStore);
  await history.loseMetaStore(old);
  await old.run('apply DIR/plans/rebuild-metastore.json --yes');
  await history.damageAndLeaveRunOpen(old);
  const load = inBackground(old, 'sandbox load --forever --json');
  const oldFollower = inBackground(old, 'backup --follow');
  await expectProgress(old);

  // Upgrade the tool first. It must work with the old servers, including the one that reports a damaged
  // entry.
  const { logServers, findings } = await current.json('assess', 3);
  expect(logServers.map(({ state }: { state: string }) => state)).toEqual(SERVERS.map(() => 'ok'));
  expect(findings).toContainEqual(expect.objectContaining({ code: 'ENTRIES_CORRUPT' }));
  const [{ runId }] = (await current.json('guide', 3)).open;
  const resumed = await current.json(`playbook resume ${runId} --answers DIR/answers.yaml --yes`, 0, 3);
  expect(resumed.outcome).toBe('done');
  await current.run('backup --data');

  // Upgrade the follower. The old follower keeps running, to show that it also works with new servers.
  const follower = inBackground(current, 'backup --follow');
  for (const id of SERVERS) {
    const move = `reconfigure --all --exclude ${id} --apply --yes`;
    await until(`the log to leave ${id}`, async () => (await current.run(move, 0, 3)).code === 0);
    await restart(current, id);
    await until('a healthy cluster', async () => (await current.json('assess', 0, 3)).verdict === 'ok');
    await expectProgress(old);
  }
  if (metaStore === 'file') await restart(current, 'm1');

  // Old clients must be able to append, reconfigure and read on the new servers.
  const { version } = (await old.json('assess', 0, 3)).logs[0];
  await old.run('reconfigure 1 --apply --yes');
  await expectProgress(old);
  // A follower that is still backing off from the MetaStore's restart finds that version in the repository
  // afterwards, and reports only later ones.
  await until('the old follower', async () => {
    const reported = oldFollower.output().matchAll(/version (\d+) of generation/g);
    if ([...reported].some(([, one]) => Number(one) > version)) return true;
    await old.run('reconfigure 1 --apply --yes');
    return false;
  });
  expect(JSON.parse((await load.stop()).stdout)).toMatchObject({ failed: 0 });
  await expectNothingLost(old);
  for (const one of [oldFollower, follower]) {
    // A follower backs off while the MetaStore restarts, and clears its alarm only after its next full check.
    await until('the follower to reach the MetaStore again', async () => !isMetaStoreFailing(one));
    expect((await one.stop()).code, one.output()).toBe(0);
  }

  await current.run('sandbox load --entries 50 --reconfigure-every 25');
  const checked = await expectNothingLost(current);
  await current.run('backup --data');
  await current.run('backups verify --data');
  expect(await current.json('verify')).toMatchObject({ verdict: 'ok' });
  console.log(`${LAST_RELEASE}, ${metaStore}: ${checked} acknowledged entries, none lost`);
}
