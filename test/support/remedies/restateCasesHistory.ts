import { cp, rename, rm } from 'node:fs/promises';
import { onTestFinished } from 'vitest';
import { createSecondSite } from '../../../src/lab/sandbox/restate/secondSite.ts';
import { CliSandbox } from '../cli.ts';
import { Site } from '../restate/twoSites.ts';
import type { RestateCase, RestateLab } from './restateLab.ts';

function locateRehearsal(lab: RestateLab): string {
  return `${lab.sandbox.cli.dir}.rehearsal`;
}

/** Accidents after which the cluster no longer continues the history in the repository. */
export const HISTORY_CASES: readonly RestateCase[] = [
  {
    accident: 'a log is trimmed while the follower is down',
    codes: ['ARCHIVE_GAP'],
    programs: ['s3'],
    cause: async (lab) => {
      await lab.follow();
      await lab.awaitRestorable();
      await lab.killFollower();
      await lab.pay();
      await lab.trimLog();
    },
    tasks: [[/^Next: keep the follower running\. ARCHIVE_GAP/, (lab) => lab.skipWaitingPeriods()]],
  },
  {
    accident: 'the volume of the only node is replaced by an older copy',
    codes: ['LOG_ROLLED_BACK'],
    cause: async (lab) => {
      await lab.must('sandbox kill n1');
      await cp(lab.file('data', 'n1'), lab.file('image'), { recursive: true });
      await lab.start('n1');
      await lab.follow();
      await lab.awaitRestorable();
      await lab.must('sandbox kill n1');
      await rm(lab.file('data', 'n1'), { recursive: true });
      await rename(lab.file('image'), lab.file('data', 'n1'));
      await lab.must('sandbox start n1');
      await lab.awaitProblem('LOG_ROLLED_BACK');
    },
    tasks: [[/Restore the moment that the finding names/, (lab, screen) => lab.restoreNamedMoment(screen)]],
  },
  {
    accident: 'the configuration is made for a node that has provisioned itself on a new disk',
    codes: ['RESTORE_AVAILABLE'],
    cause: async (lab) => {
      await lab.loseAllDisks();
      await lab.provisionItself();
      await lab.must(
        `init --driver restate --address ${lab.sandbox.address('n1')} --repository file://${lab.repository} --out new.yaml`,
      );
    },
    tasks: [
      [
        /Read \S+\.unconfirmed/,
        (lab) => rename(lab.file('recovered.yaml.unconfirmed'), lab.file('recovered.yaml')),
      ],
    ],
    answers: {
      disks: 'gone',
      'auto-provision': 'disabled',
      'empty.set-aside.n1': 'set-aside n1',
      moment: 'latest',
    },
  },
  {
    accident: 'a rehearsal restores the cluster under its own name',
    codes: ['RESTORED_ELSEWHERE'],
    cause: async (lab) => {
      const { cli, state } = lab.sandbox;
      await lab.must('backup');
      await lab.must('sandbox kill n1');
      const site = new Site(await createSecondSite({ dir: cli.dir, state }, locateRehearsal(lab)));
      onTestFinished(() => site.cli.down());
      await site.cli.must(0, 'restore', '--to', 'latest', '--apply', '--yes');
      await lab.start('n1');
    },
    tasks: [
      [
        /Stop the cluster that is not production.*`vlog-dr backup/,
        async (lab) => {
          await new CliSandbox(locateRehearsal(lab)).must(0, 'sandbox', 'kill', 'b1');
          await lab.must('backup');
          await lab.skipWaitingPeriods();
        },
      ],
    ],
  },
];
