import { rm, writeFile } from 'node:fs/promises';
import { expect, onTestFinished } from 'vitest';
import { MAX_LAG_MS } from '../../../src/core/restate/restore/archiveReport.ts';
import { FollowerProcess } from '../follower.ts';
import { wrongClock } from '../wrongClock.ts';
import type { NativeCase, NativeLab } from './nativeLab.ts';

function follow(lab: NativeLab, flags: readonly string[], env = {}): FollowerProcess {
  const follower = new FollowerProcess(lab.file('vlog-dr.yaml'), flags, env);
  onTestFinished(() => follower.kill());
  return follower;
}

async function countUnarchived(lab: NativeLab): Promise<number | undefined> {
  const { archive, ifAllLost } = await lab.assess();
  return archive && Number(ifAllLost?.lostEntries);
}

function untilArchived(lab: NativeLab): Promise<void> {
  return expect.poll(() => countUnarchived(lab), { interval: 200 }).toBe(0);
}

async function archiveEntries(lab: NativeLab): Promise<FollowerProcess> {
  const follower = follow(lab, ['--data']);
  await untilArchived(lab);
  await lab.append();
  await untilArchived(lab);
  return follower;
}

const START_FOLLOWER = [
  /start the follower/i,
  async (lab: NativeLab) => {
    follow(lab, ['--data']);
    await untilArchived(lab);
  },
] as const;

async function assertRestorable(lab: NativeLab): Promise<void> {
  expect(await countUnarchived(lab)).toBe(0);
  await lab.sandbox.must(0, 'backups', 'test-restore');
}

/** Deletes the cluster, and sets up an empty one with the same name and repository, and a new id. */
async function setUpAgain(lab: NativeLab, logs: number): Promise<void> {
  const acknowledged = await lab.sandbox.text('acked.jsonl');
  await lab.must('sandbox down --delete');
  await lab.must(`sandbox up --servers 3 --logs ${logs} --repo file://${lab.repository}`);
  await writeFile(lab.file('acked.jsonl'), acknowledged);
}

/** Accidents of the follower, its archive and its keys, and clusters that are set up again beside their backups. */
export const UPKEEP_CASES: readonly NativeCase[] = [
  {
    accident: 'a lost cluster is set up again without logs',
    codes: ['RESTORE_AVAILABLE'],
    cause: async (lab) => {
      await lab.must('restore-point create');
      await setUpAgain(lab, 0);
    },
  },
  {
    accident: 'a lost cluster is set up again with its log, and is backed up',
    codes: ['CLUSTER_RECREATED'],
    cause: async (lab) => {
      await lab.must('restore-point create');
      await setUpAgain(lab, 1);
      await lab.must('restore-point create');
    },
    tasks: [
      [
        /Restore the earlier cluster as the finding describes/,
        async (lab, screen) => {
          await lab.replaceDisks('s1 s2 s3');
          await lab.must('sandbox lose-metastore');
          await lab.must(`${/restore --to latest --from [\w-]+/.exec(screen)[0]} --apply`);
        },
      ],
    ],
  },
  {
    accident: 'an object of the archive is deleted while the follower is down',
    codes: ['ARCHIVE_DAMAGED'],
    cause: async (lab) => {
      await (await archiveEntries(lab)).stop();
      for (const object of await lab.listObjects(/\.entries$/)) await rm(object);
    },
    tasks: [START_FOLLOWER],
    check: assertRestorable,
  },
  {
    accident: 'every moment of a scheduled backup is deleted',
    codes: ['ARCHIVE_MISSING'],
    cause: async (lab) => {
      await lab.sandbox.must(0, 'backup');
      for (const object of await lab.listObjects(/^moments\/.*\.|\.batch$/)) await rm(object);
    },
    check: assertRestorable,
  },
  {
    accident: 'the batches of a killed follower are damaged',
    codes: ['ARCHIVE_DAMAGED'],
    cause: async (lab) => {
      await (await archiveEntries(lab)).kill();
      for (const object of await lab.listObjects(/\.batch$/)) await writeFile(object, 'garbage');
    },
    tasks: [START_FOLLOWER],
    check: assertRestorable,
  },
  {
    accident: 'the follower is killed',
    codes: ['ARCHIVE_BEHIND'],
    cause: async (lab) => {
      await (await archiveEntries(lab)).kill();
      await lab.append();
      // Moments are dated by the repository's clock, so the limit has to pass in real time.
      await expect
        .poll(() => lab.listProblems(), { interval: 2_000, timeout: 3 * MAX_LAG_MS })
        .toContain('ARCHIVE_BEHIND');
    },
    tasks: [START_FOLLOWER],
    check: assertRestorable,
  },
  {
    accident: 'the follower that ran daily test restores was stopped three days ago',
    codes: ['TEST_RESTORE_OVERDUE'],
    programs: ['faketime'],
    cause: async (lab) => {
      const env = wrongClock('-3d');
      await lab.sandbox.run(['restore-point', 'create'], { env });
      const follower = follow(lab, ['--test-restore', '1d'], env);
      await follower.until('testRestore');
      await lab.untilReported('TEST_RESTORE_OVERDUE');
      await follower.stop();
    },
  },
  {
    accident: 'signing is enabled for a repository that has backups',
    codes: ['UNSIGNED_OBJECTS'],
    cause: async (lab) => {
      await lab.must('restore-point create');
      const file = lab.file('signing.key');
      const { key } = JSON.parse((await lab.must(`keys create --out ${file} --json`)).stdout);
      await lab.configure(({ repository }) => Object.assign(repository, { keys: { trusted: [key], file } }));
    },
    check: (lab) => lab.sandbox.must(0, 'backups', 'test-restore'),
  },
];
