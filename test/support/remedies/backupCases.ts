import { mkdir, rename, rm, writeFile } from 'node:fs/promises';
import { expect, onTestFinished } from 'vitest';
import { CliSandbox } from '../cli.ts';
import type { NativeCase, NativeLab } from './nativeLab.ts';

const ALL = 's1 s2 s3';

/** Puts every server back from a copy that lacks ten backed-up entries. */
async function rollBack(lab: NativeLab): Promise<void> {
  const putBack = await lab.snapshotDisks(ALL);
  await lab.append();
  await lab.must('backup');
  await putBack();
}

async function loseEverything(lab: NativeLab): Promise<void> {
  await lab.replaceDisks(ALL);
  await lab.must('sandbox lose-metastore');
}

const unmount = (lab: NativeLab) => rename(lab.repository, `${lab.repository}.old`);
const mount = (lab: NativeLab) => rename(`${lab.repository}.old`, lab.repository);

export const BACKUP_CASES: readonly NativeCase[] = [
  {
    accident: 'all servers are put back from older copies',
    codes: ['TAIL_WENT_BACK', 'SEGMENT_LOST'],
    cause: rollBack,
    consents: /accept-loss/,
  },
  {
    accident: 'a client appends to a server that was put back from an older copy',
    codes: ['POSITIONS_REUSED'],
    cause: async (lab) => {
      await rollBack(lab);
      await lab.append();
    },
  },
  {
    accident: 'all machines are put back from before a reconfiguration',
    codes: ['METASTORE_STALE', 'SEGMENT_LOST'],
    cause: async (lab) => {
      await lab.must('sandbox copy-metastore');
      const putBack = await lab.snapshotDisks(ALL);
      await lab.must('reconfigure 1 --apply');
      await lab.append();
      await lab.must('backup');
      await putBack();
      await lab.must('sandbox lose-metastore --restore-copy');
    },
    consents: /accept-(loss|unproven)/,
  },
  {
    accident: 'all disks are lost after a restore point',
    codes: ['CLUSTER_LOST'],
    cause: async (lab) => {
      await lab.must('restore-point create');
      await loseEverything(lab);
    },
  },
  {
    accident: 'all disks are lost after a backup that is later than the restore point',
    codes: ['CLUSTER_LOST', 'ENTRIES_ONLY_IN_REPOSITORY'],
    cluster: ['--logs', '2'],
    cause: async (lab) => {
      await lab.must('restore-point create');
      for (const log of ['1', '2']) await lab.append(5, log);
      await lab.must('backup --log 1,2');
      await loseEverything(lab);
    },
  },
  {
    accident: 'a server that was only switched off returns after the restore',
    codes: ['WRONG_CLUSTER'],
    cause: async (lab) => {
      await lab.must('restore-point create');
      await lab.append();
      await lab.must('sandbox kill s3');
      await lab.replaceDisks('s1 s2');
      await lab.must('sandbox lose-metastore');
      expect((await lab.must('restore --to latest')).stdout).toMatch(/^Next: bring back s3 /m);
      await lab.must('restore --to latest --apply');
      await lab.must('sandbox start s3');
    },
    tasks: [[/start it on an empty directory/, (lab) => lab.replaceDisks('s3')]],
  },
  {
    accident: 'the terminal is closed after a restore that left later entries',
    codes: [],
    cluster: ['--logs', '2'],
    cause: async (lab) => {
      await lab.must('restore-point create');
      for (const log of ['1', '2']) await lab.append(5, log);
      await lab.must('backup --log 1,2');
      await loseEverything(lab);
      await lab.must('restore --to latest --apply');
    },
  },
  {
    accident: 'all servers are put back from older copies while the repository is not mounted',
    codes: ['REPOSITORY_UNREACHABLE', 'TAIL_WENT_BACK'],
    cause: async (lab) => {
      await rollBack(lab);
      await unmount(lab);
      expect((await lab.must('assess --verbose')).stdout).not.toContain('Nothing is lost');
    },
    tasks: [[/make the repository readable/, mount]],
    consents: /accept-loss/,
  },
  {
    accident: 'all disks are lost after a backup without a moment',
    codes: ['ENTRIES_ONLY_IN_REPOSITORY'],
    cause: async (lab) => {
      await lab.must('backup --log 1');
      await loseEverything(lab);
    },
    consents: /accept-(loss|unproven)/,
  },
  {
    accident: 'a restore is killed',
    codes: ['RESTORE_UNFINISHED'],
    cause: async (lab) => {
      await lab.must('restore-point create');
      await loseEverything(lab);
      await lab.sandbox.run(['restore', '--to', 'latest', '--apply', '--yes'], { killAtRecord: 9 });
    },
  },
  {
    accident: 'a rehearsal is not marked as a copy',
    codes: ['RESTORED_ELSEWHERE'],
    cause: async (lab) => {
      await lab.must('restore-point create');
      const rehearsal = await CliSandbox.up(
        '--servers',
        '3',
        '--logs',
        '0',
        '--repo',
        `file://${lab.repository}`,
      );
      onTestFinished(() => rehearsal.down());
      await rehearsal.must(0, 'restore', '--to', 'latest', '--apply', '--yes');
    },
    tasks: [[/which cluster your applications use/, (lab) => lab.must('backup --as-production')]],
  },
  {
    accident: 'the repository is not mounted',
    codes: ['REPOSITORY_UNREACHABLE'],
    cause: unmount,
    tasks: [[/address, credentials or mount/, mount]],
  },
  {
    accident: 'a required repository is not mounted',
    codes: ['REPOSITORY_UNREACHABLE'],
    cluster: ['--repo-mode', 'required'],
    cause: unmount,
    tasks: [[/address, credentials or mount|Bring it back/, mount]],
  },
  {
    accident: 'a required repository is replaced by a new one',
    codes: ['WRONG_REPOSITORY'],
    cluster: ['--repo-mode', 'required'],
    cause: async (lab) => {
      await unmount(lab);
      await mkdir(lab.repository);
    },
    consents: /repository-destroyed/,
  },
  {
    accident: 'the repository goes away before a restored segment is copied to the servers',
    codes: ['RESTORED_ENTRIES_UNREADABLE', 'SEGMENT_ONLY_IN_REPOSITORY'],
    cluster: ['--servers', '4', '--nodeset-size', '2', '--min-nodeset-size', '2'],
    cause: async (lab) => {
      await lab.must('reconfigure 1 --servers s3,s4 --apply');
      await lab.append();
      await lab.must('reconfigure 1 --servers s1,s2 --apply');
      await lab.must('backup');
      await lab.replaceDisks('s3 s4');
      await lab.must('admit --all --apply');
      await lab.must('restore 1 --apply');
      await unmount(lab);
    },
    tasks: [[/address, credentials or mount|Configure the repository/, mount]],
  },
  {
    accident: 'the snapshots of a log are deleted',
    codes: ['BACKUP_MISSING'],
    cause: async (lab) => {
      for (const dir of await lab.listObjects(/\/logs$/)) await rm(dir, { recursive: true });
    },
  },
  {
    accident: 'a log is reconfigured while the repository is away',
    codes: ['BACKUP_BEHIND'],
    cause: async (lab) => {
      await unmount(lab);
      await lab.must('reconfigure 1 --apply');
      await mount(lab);
    },
  },
  {
    accident: 'the newest snapshot is damaged',
    codes: ['SNAPSHOT_BROKEN'],
    cause: async (lab) => writeFile((await lab.listObjects(/\/logs\/.*\.json$/)).at(-1), 'garbage'),
    tasks: [[/to store a new version of the chain/, (lab) => lab.must('reconfigure 1 --apply')]],
  },
  {
    accident: 'an object of the newest restore point is deleted',
    codes: ['RESTORE_POINT_DAMAGED'],
    cause: async (lab) => {
      await lab.must('restore-point create');
      for (const object of await lab.listObjects(/\.entries$/)) await rm(object);
    },
  },
  {
    accident: 'the check of a test restore fails, and a test without it passes',
    codes: ['TEST_RESTORE_FAILED'],
    cause: async (lab) => {
      await lab.must('restore-point create');
      await lab.run(['backups', 'test-restore', '--record', '--check', 'false']);
      await lab.must('backups test-restore --record');
    },
    tasks: [[/Add `--check`/, (lab) => lab.must('backups test-restore --record --check true')]],
  },
];
