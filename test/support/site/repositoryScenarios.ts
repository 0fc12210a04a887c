import { expect } from 'vitest';
import { emptyMetaStore } from './metaStoreScenarios.ts';
import { type NativeSite, SERVERS } from './nativeSite.ts';
import type { Scenario } from './scenario.ts';
import { DISKS_ARE_GONE } from './serverScenarios.ts';
import { LOSS_WITH_A_PAST, NEW_CONFIGURATION, TWO_TOTAL_LOSSES } from './totalLoss.ts';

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
    statedLoss: /(?:POSSIBLY LOST: from|may lose positions from) (\d+)/,
    async play(site, operator) {
      // Without the follower, the backup has entries after the last moment, and lacks the newest ones.
      await site.admin.run('systemctl stop vlog-dr-backup');
      await site.application.progress();
      const backedUp = site.application.acknowledged.map(({ text }) => text);
      await site.earlier('vlog-dr backup --log payments');
      await site.application.progress();
      await Promise.all([site.replaceDisks(...SERVERS), emptyMetaStore(site)]);
      await operator.recover({
        answers: [[/playbooks fit.*restore each log/, /restore each log/], DISKS_ARE_GONE],
        chores: [[/Keep `vlog-dr backup --follow/, () => site.startFollower()]],
        consents: /^(accept-loss payments|accept-unproven payments|old-metastore-destroyed)$/,
      });
      const missing = await site.application.listMissing();
      expect(missing.filter(({ text }) => backedUp.includes(text))).toEqual([]);
    },
  },
  TWO_TOTAL_LOSSES,
  LOSS_WITH_A_PAST,
  NEW_CONFIGURATION,
];
