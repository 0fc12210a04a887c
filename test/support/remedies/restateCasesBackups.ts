import { rename, rm, truncate, writeFile } from 'node:fs/promises';
import { DAY_MS } from '../../../src/core/quantities.ts';
import { MAX_LAG_MS } from '../../../src/core/restate/restore/archiveReport.ts';
import { openTestRestores } from '../../../src/repository/checks/documents.ts';
import { realClock } from '../realClock.ts';
import type { RestateCase, RestateLab } from './restateLab.ts';

const BATCHES = /\/batches\/.*\.records$/;
const SETS = /\/sets\/.*\.json$/;

/** Makes payments and archives them. Returns the file of their batch. */
async function archivePayments(lab: RestateLab): Promise<string> {
  const earlier = await lab.listObjects(BATCHES);
  await lab.pay();
  await lab.must('backup');
  return (await lab.listObjects(BATCHES)).find((file) => !earlier.includes(file));
}

/** Accidents of the repository, and those that need a restore from it. */
export const BACKUP_CASES: readonly RestateCase[] = [
  {
    accident: 'an expiry rule deletes the backups of the registers',
    codes: ['BACKUP_MISSING'],
    cause: async (lab) => {
      for (const file of await lab.listObjects(SETS)) await rm(file);
    },
  },
  {
    accident: 'the volume of the repository is not mounted',
    codes: ['REPOSITORY_UNREACHABLE'],
    cause: async (lab) => {
      await rename(lab.repository, `${lab.repository}.old`);
      await writeFile(lab.repository, '');
    },
    tasks: [
      [
        /Correct the repository's address, credentials or mount/,
        async (lab) => {
          await rm(lab.repository);
          await rename(`${lab.repository}.old`, lab.repository);
        },
      ],
    ],
  },
  {
    accident: 'the newest backup of the registers is truncated',
    codes: ['SNAPSHOT_BROKEN'],
    cause: async (lab) => truncate((await lab.listObjects(SETS)).at(-1), 100),
  },
  {
    accident: 'a batch of records in the archive is deleted',
    codes: ['ARCHIVE_DAMAGED'],
    cause: async (lab) => {
      await lab.must('backup');
      const batch = await archivePayments(lab);
      await archivePayments(lab);
      await rm(batch);
    },
  },
  {
    accident: 'the records of a restore point are deleted',
    codes: ['RESTORE_POINT_DAMAGED'],
    cause: async (lab) => {
      await lab.must('restore-point create');
      for (const file of await lab.listObjects(/\/chunks\/sha256-/)) await rm(file);
    },
  },
  {
    accident: 'a test restore fails because its temporary node cannot start',
    codes: ['TEST_RESTORE_FAILED'],
    cause: async (lab) => {
      await lab.must('backup');
      const env = { VLOG_DR_RESTATE_SERVER: '/bin/false' };
      await lab.sandbox.cli.run(['backups', 'test-restore', '--record'], { env });
    },
  },
  {
    accident: 'the follower is killed',
    codes: ['ARCHIVE_BEHIND'],
    cause: async (lab) => {
      await lab.follow();
      await lab.awaitRestorable();
      await lab.killFollower();
      await lab.pay();
      await realClock.sleep(MAX_LAG_MS);
      await lab.awaitProblem('ARCHIVE_BEHIND');
    },
  },
  {
    accident: 'the only node comes back with an empty disk, and provisions itself',
    codes: ['CLUSTER_LOST', 'NODES_NOT_EMPTY'],
    cause: async (lab) => {
      await lab.loseAllDisks();
      await lab.provisionItself();
    },
  },
  {
    accident: 'the follower that ran daily test restores was replaced three days ago',
    codes: ['TEST_RESTORE_OVERDUE'],
    cause: async (lab) => {
      await lab.must('backup');
      const { repository, fingerprint } = await lab.openRepository();
      const startedAt = Date.now() - 3 * DAY_MS;
      const result = { ok: true, startedAt, durationMs: 1, hasCheck: false, everyMs: DAY_MS, problems: [] };
      await openTestRestores(repository, fingerprint).add(result, startedAt);
    },
  },
  {
    accident: 'the base of the archive is deleted',
    codes: ['ARCHIVE_WITHOUT_BASE'],
    cause: async (lab) => {
      await lab.must('backup');
      for (const file of await lab.listObjects(/\/bases\/.*\.json$/)) await rm(file);
    },
  },
  {
    accident: 'the recovery time objective is shorter than any restore',
    codes: ['RESTORE_TOO_SLOW'],
    cause: async (lab) => {
      await lab.must('backup');
      await lab.east.configure({ recoveryTimeObjective: '1s' });
    },
    tasks: [[/raise `recoveryTimeObjective`/, (lab) => lab.east.configure({ recoveryTimeObjective: '1h' })]],
  },
  {
    accident: 'signing is enabled for a repository that has backups',
    codes: ['UNSIGNED_OBJECTS'],
    cause: async (lab) => {
      const { key } = JSON.parse((await lab.must('keys create --out signing.key --json')).stdout);
      await lab.configure(({ repository }) => {
        repository.keys = { trusted: [key], file: lab.file('signing.key') };
      });
    },
  },
  {
    accident: 'a restore is killed',
    codes: ['RESTORE_UNFINISHED'],
    cause: async (lab) => {
      await lab.loseAllDisks();
      const env = { TEST_AT_RECORD_LIKE: '"done","step":"write chains"' };
      await lab.sandbox.cli.run(['restore', '--to', 'latest', '--apply', '--yes'], { killAtRecord: 1, env });
    },
  },
  {
    accident: 'all disks are lost while the repository is not mounted',
    codes: ['REPOSITORY_UNREACHABLE', 'CLUSTER_LOST'],
    cause: async (lab) => {
      await lab.loseAllDisks();
      await lab.must('sandbox start n1');
      await rename(lab.repository, `${lab.repository}.old`);
      await lab.awaitProblem('METASTORE_LOST');
    },
    tasks: [[/doctor.*mount/, (lab) => rename(`${lab.repository}.old`, lab.repository)]],
  },
  {
    accident: 'the batch with the newest records of the archive is deleted',
    codes: ['ARCHIVE_DAMAGED'],
    cause: async (lab) => {
      await lab.must('backup');
      await rm(await archivePayments(lab));
    },
  },
];
