import { readFile, writeFile } from 'node:fs/promises';
import { expect } from 'vitest';
import { type NativeSite, SERVERS, STORE } from './nativeSite.ts';
import type { Scenario } from './scenario.ts';

export const DISKS_ARE_GONE = [/disks?\b.* still exist\?/, /^No/] as const;

export const SERVER_SCENARIOS: Scenario<NativeSite>[] = [
  {
    name: 'logservers-lost',
    async play(site, operator) {
      await site.application.pause();
      await site.host('s3').crash();
      await operator.guide({ answers: [[/return within minutes/, /^No/]] });
      await site.application.progress();
      await site.bootServers('s3');
      await operator.recover();
    },
  },
  {
    name: 'server-returned',
    async play(site, operator) {
      await site.replaceHosts('s2');
      await site.application.progress();
      await site.installServers('s2');
      await operator.recover({ answers: [DISKS_ARE_GONE] });
    },
  },
  {
    name: 'under-replicated',
    async play(site, operator) {
      await site.replaceDisks('s1');
      await site.application.progress();
      await site.earlier('vlog-dr admit s1 --apply --yes');
      await operator.recover();
    },
  },
  {
    name: 'log-stuck',
    async play(site, operator) {
      // A client that appends would finish the reconfiguration by itself.
      await site.application.pause();
      await site.earlier('vlog-dr seal payments --apply --yes');
      await operator.recover();
    },
  },
  {
    name: 'unsealable-until-servers-return',
    playbooks: ['loglet-unsealable'],
    async play(site, operator) {
      await site.moveLog('s1', 's2');
      await site.on(['s1', 's2'], (host) => host.crash());
      await operator.recover({
        answers: [[/return with its old disks/, /^Yes/]],
        chores: [[/Start the servers with their original data/, () => site.bootServers('s1', 's2')]],
      });
    },
  },
  {
    name: 'loglet-unsealable',
    statedLoss: /may lose positions (?:from )?(\d+)/,
    async play(site, operator) {
      // The follower misses the loglet, so its entries are lost with the disks.
      await site.admin.run('systemctl stop vlog-dr-backup');
      await site.moveLog('s1', 's2');
      await site.replaceDisks('s1', 's2');
      await site.admin.run('systemctl start vlog-dr-backup');
      await operator.recover({
        answers: [[/return with its old disks/, /^No/], DISKS_ARE_GONE],
        consents: /^(accept-loss payments|accept-unproven payments|old-metastore-destroyed)$/,
      });
    },
  },
  {
    name: 'unsealable-but-archived',
    playbooks: ['loglet-unsealable', 'segment-lost'],
    async play(site, operator) {
      await site.moveLog('s1', 's2');
      await site.application.pause();
      await site.untilArchived();
      await site.replaceDisks('s1', 's2');
      await operator.recover({
        answers: [
          [/return with its old disks/, /^No/],
          [/come back with its old disk/, /from the repository/],
          DISKS_ARE_GONE,
        ],
        consents: /^(accept-loss payments|accept-unproven payments|old-metastore-destroyed)$/,
      });
    },
  },
  {
    name: 'segment-lost',
    async play(site, operator) {
      await site.moveLog('s1', 's2');
      await site.moveLog(...SERVERS);
      await site.untilArchived();
      await site.replaceDisks('s1', 's2');
      await operator.recover({
        answers: [
          [/come back with its old disk/, /from the repository/],
          [/return within minutes/, /^No/],
          DISKS_ARE_GONE,
        ],
      });
    },
  },
  {
    name: 'entries-corrupt',
    async play(site, operator) {
      const host = site.host('s1');
      await host.run('systemctl stop vlog-dr-logserver');
      const [{ text }] = site.application.acknowledged;
      const file = host.path(`${STORE}/data.mdb`);
      await writeFile(file, (await readFile(file, 'latin1')).replaceAll(text, text.toUpperCase()), 'latin1');
      await host.run('systemctl start vlog-dr-logserver');
      await site.application.progress();
      // Damage is found only by reading.
      await site.earlier('! vlog-dr verify');
      await operator.recover({
        answers: [
          [/keep or replace the disk/, /^Replace/],
          [/Which server gets a new disk/, /^s1/],
        ],
        chores: [[/Do this: Stop s1/, () => site.replaceDisks('s1')]],
      });
    },
  },
  {
    name: 'move-log',
    async play(_, operator) {
      await operator.guide({
        answers: [
          [/^What now/, /move a log/],
          [/should the log leave/, /^s2/],
          [/Move the log back now/, /^Yes/],
        ],
      });
      await operator.recover();
    },
  },
  {
    name: 'upgrade-in-three-zones',
    playbooks: [],
    async play(site, operator) {
      await site.configure('minZones: 3');
      const refusal = await operator.type('vlog-dr reconfigure --all --exclude s1 --apply', {}, [5]);
      expect(refusal).toContain('E_NO_ADMISSIBLE_NODESET');
      const [procedure] = await site.readManual('reference/upgrade.md');
      for (const name of SERVERS) {
        // The application appends during the first restart, and is idle during the others.
        if (name !== 's1') await site.application.pause();
        for (const line of procedure.replaceAll('s1', name).trim().split('\n'))
          await operator.type(line, {}, line.includes('reconfigure') ? [0, 3] : [0]);
        await site.application.progress();
      }
    },
  },
];
