import { expect } from 'vitest';
import { emptyMetaStore } from './metaStoreScenarios.ts';
import { type NativeSite, SERVERS } from './nativeSite.ts';
import type { Scenario } from './scenario.ts';
import { DISKS_ARE_GONE } from './serverScenarios.ts';

/**
 * Takes a backup, lets the application append beyond it, and destroys every disk of the cluster. Returns a
 * check that the entries from before the backup can be read.
 */
async function loseAllDisks(site: NativeSite, backup: string): Promise<() => Promise<void>> {
  const backedUp = site.application.acknowledged.map(({ text }) => text);
  await site.earlier(backup);
  await site.application.progress();
  await Promise.all([site.replaceDisks(...SERVERS), emptyMetaStore(site)]);
  return async () => {
    const missing = await site.application.listMissing();
    expect(missing.filter(({ text }) => backedUp.includes(text))).toEqual([]);
  };
}

export const REPOSITORY_SCENARIOS: Scenario<NativeSite>[] = [
  {
    name: 'test-restore',
    async play(_, operator) {
      await operator.guide({ answers: [[/^What now/, /test restore/]] });
    },
  },
  {
    name: 'repository-lost',
    async play(site, operator) {
      // The follower would write lost objects again while the bucket is being emptied.
      await site.admin.run('systemctl kill --signal=STOP vlog-dr-backup');
      await site.bucket.delete();
      await site.admin.run('systemctl kill --signal=CONT vlog-dr-backup');
      await operator.recover({
        answers: [
          [/data permanently lost/, /^Yes/],
          [/name the new repository/, /^Yes/],
        ],
        chores: [[/A new bucket must already exist/, () => site.bucket.create()]],
        consents: /^repository-destroyed$/,
      });
    },
  },
  {
    name: 'restore-in-place',
    statedLoss: /POSSIBLY LOST: from (\d+)/,
    async play(site, operator) {
      const expectRestored = await loseAllDisks(site, 'vlog-dr backup --data');
      await operator.recover({
        answers: [[/playbooks fit.*restore each log/, /restore each log/], DISKS_ARE_GONE],
        consents: /^(accept-loss payments|accept-unproven payments|old-metastore-destroyed)$/,
      });
      await expectRestored();
    },
  },
  {
    name: 'all-disks-lost',
    playbooks: ['all-disks-lost', 'cluster-lost'],
    statedLoss: /log from end bytes\D+ payments \d+ (\d+)/,
    async play(site, operator) {
      const expectRestored = await loseAllDisks(site, 'vlog-dr restore-point create');
      const answers = [
        DISKS_ARE_GONE,
        [/addresses belong to the cluster/, 'y'],
        [/Which restore point/, 'latest'],
      ] as const;
      const followPage = async (page: string) =>
        operator.type((await site.readManual(page)).join(''), { answers }, [0]);
      await operator.recover({
        answers,
        chores: [
          [/native\/total-loss\.md/, followPage],
          [/Give your clients the new configuration/, () => site.admin.run('systemctl restart application')],
          [/Create restore points of the new cluster/, () => site.startFollower()],
        ],
      });
      await expectRestored();
    },
  },
];
