import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { Build } from '../../../support/compat/build.ts';
import { LAST_RELEASE } from '../../../support/compat/upgrade.ts';
import { describeWith } from '../../../support/programs.ts';
import { NativeSite, SERVERS } from '../../../support/site/nativeSite.ts';
import { RestateSite } from '../../../support/site/restateSite.ts';
import { checkScenario } from '../../../support/site/scenario.ts';
import { CONFIG, type Site } from '../../../support/site/site.ts';
import { destroyCluster } from '../../../support/site/totalLoss.ts';

/** The changelog asks for these after an upgrade. */
const CHECKS = ['backups verify', 'verify', 'assess', 'doctor'];
const CONFIRMING = { answers: [[/these addresses/, 'y']] } as const;

/** Returns a time at which the application was idle, and the number of its entries until then. */
async function markMoment({ application }: Site) {
  await application.hurry();
  await sleep(5_000);
  await application.pause();
  // The archive records an idle cluster every few seconds.
  await sleep(8_000);
  const marked = { time: new Date().toISOString(), entries: application.acknowledged.length };
  await sleep(1_000);
  await application.progress();
  return marked;
}

async function checkUpgraded(site: Site): Promise<void> {
  await site.application.progress();
  for (const command of CHECKS) await site.operator.type(`vlog-dr ${command}`, {}, [0]);
  await site.application.pause();
  expect(await site.application.listMissing()).toEqual([]);
  await site.application.progress();
}

async function restore(site: Site, { time, entries }: Awaited<ReturnType<typeof markMoment>>): Promise<void> {
  const { application, operator } = site;
  const later = application.acknowledged.slice(entries);
  await operator.type(`vlog-dr restore --to ${time} --apply`, {}, [0]);
  expect([entries, later.length]).not.toContain(0);
  expect(await application.listMissing()).toEqual(later);
  await application.restartWithout(later);
  await site.startFollower();
}

async function upgradeLogServer(site: NativeSite, name: string): Promise<void> {
  const [block] = await site.readManual('reference/upgrade.md');
  for (const line of block.replace('ssh s1', `ssh ${name}`).trim().split('\n')) {
    const screen = await site.operator.type(line, {}, line.includes('reconfigure') ? [0, 3] : [0]);
    if (screen.endsWith('exit 3')) await site.operator.type(line, {}, [0]);
  }
}

async function prepare<S extends Site>(site: S): Promise<S> {
  site.release = (await Build.ofCommit(LAST_RELEASE)).root;
  onTestFinished(() => site.lab?.destroy());
  return site;
}

describeWith(
  ['hosts', 'etcd', 's3', 'tmux', 'dpkg-deb'],
  'a busy site of the last release is upgraded, loses every disk, and returns to a moment before the upgrade',
  () => {
    test('native', async () => {
      await checkScenario(await prepare(new NativeSite('etcd')), {
        name: 'upgraded-native',
        playbooks: [],
        async play(site, operator) {
          const marked = await markMoment(site);
          await site.upgradeTool();
          await operator.type('vlog-dr assess && vlog-dr backup', {}, [0]);
          await operator.type('systemctl restart vlog-dr-backup', {}, [0]);
          await site.untilFollowerIsHealthy();
          for (const name of SERVERS) await upgradeLogServer(site, name);
          await site.application.restartWithout([]);
          await checkUpgraded(site);

          await site.admin.run('systemctl kill --signal=KILL vlog-dr-backup; systemctl stop vlog-dr-backup');
          await destroyCluster(site);
          await site.loseAdminFiles();
          await operator.type((await site.readManual('native/total-loss.md'))[0], CONFIRMING, [0]);
          await restore(site, marked);
        },
      });
    });

    test('Restate', async () => {
      await checkScenario(await prepare(new RestateSite('built-in')), {
        name: 'upgraded-restate',
        playbooks: [],
        async play(site, operator) {
          await site.installServerProgram();
          await site.admin.run(
            `sed -i '1i processControl: {kind: systemd, automatic: true, sudo: true}' ${CONFIG}`,
          );
          await operator.type('until vlog-dr backups verify --data; do sleep 2; done', {}, [0]);
          const marked = await markMoment(site);
          await site.upgradeTool();
          await operator.type('vlog-dr assess && systemctl restart vlog-dr-backup', {}, [0]);
          await site.untilFollowerIsHealthy();
          await checkUpgraded(site);

          await site.admin.run('systemctl kill --signal=KILL vlog-dr-backup; systemctl stop vlog-dr-backup');
          await site.admin.run('systemctl stop application');
          await site.replaceNodes();
          await site.loseAdminFiles();
          const repository = `s3://${site.bucket.name}/orders --repo-endpoint ${site.s3.endpoint}`;
          const init = `vlog-dr init --from-repository ${repository} --out ${CONFIG} && chmod g+r ${CONFIG}`;
          await operator.type(init, CONFIRMING, [0]);
          await restore(site, marked);
        },
      });
    });
  },
);
