import { cp, rename, rm } from 'node:fs/promises';
import { expect, onTestFinished } from 'vitest';
import { FIRST_GUESS } from '../../../src/core/restate/sets.ts';
import { CHAINS } from '../../../src/core/restate/values.ts';
import { CONTROLLER, RestateClient } from '../../../src/engines/restate/client/client.ts';
import { askFirstAble } from '../../../src/engines/restate/client/nodes.ts';
import { patchChains } from '../../../src/engines/restate/format/encode.ts';
import { raceSeals, SURPLUS } from '../restate/racedSeal.ts';
import { restatectl, runRestatectl } from '../restate/restatectl.ts';
import { eventually } from '../restate.ts';
import { changeSetting } from './restateCasesNodes.ts';
import type { RestateCase, RestateLab } from './restateLab.ts';

/** Returns the node that has a replica of partition 0 without leading it. */
async function findFollower({ sandbox }: RestateLab): Promise<string> {
  await sandbox.settled();
  const { leader, currentReplicaSet } = (await sandbox.cluster.partitions()).find(
    ({ partitionId }) => partitionId === 0,
  );
  const nodes = [...(await sandbox.idsByName())];
  return nodes.find(([, id]) => id !== leader.id && currentReplicaSet.includes(id))[0];
}

function editSnapshotUrl(lab: RestateLab, from: string, to: string): Promise<unknown> {
  return lab.configure(({ partitionSnapshots }) => {
    partitionSnapshots.url = partitionSnapshots.url.replace(from, to);
  });
}

/** Writes the chains that an earlier release could calculate: a segment includes the records beyond its end. */
async function shiftLsns({ sandbox }: RestateLab): Promise<void> {
  await raceSeals(sandbox);
  const segments = (await sandbox.chains()).logs.get(0);
  const shifted = segments.with(-1, { ...segments.at(-1), base: segments.at(-1).base + SURPLUS });
  const { registers } = sandbox.cluster;
  const { version, bytes } = await registers.get(CHAINS);
  const value = { version: FIRST_GUESS, bytes: patchChains(bytes, FIRST_GUESS, new Map([[0, shifted]])) };
  await registers.compareAndSet(CHAINS, version, value);
  await sandbox.restart();
}

export const NO_ADMIN: RestateCase = {
  accident: 'the only node restarts without its admin role',
  codes: ['PLACEMENT_BLOCKED'],
  cause: async (lab) => {
    await lab.must('sandbox kill n1');
    await lab.configureNode('n1', (settings) => settings.replace('"admin",', ''));
    await lab.must('sandbox start n1');
    await lab.awaitProblem('PLACEMENT_BLOCKED');
    await expect(lab.sandbox.cluster.trim(0, 1n)).rejects.toThrow('needs a node with the role admin');
    const refused = await lab.run(['reconfigure', '0', '--apply', '--yes']);
    expect([refused.code, refused.stderr]).toEqual([4, expect.stringContaining('"admin"')]);
  },
  tasks: [
    [
      /resolve PLACEMENT_BLOCKED/,
      async (lab) => {
        // A follower keeps its client while the node restarts.
        const client = new RestateClient({ requestTimeoutMs: 10_000 });
        onTestFinished(() => client.close());
        const call = { method: `${CONTROLLER}/GetClusterConfiguration` };
        const ask = () => askFirstAble(client, [lab.sandbox.address('n1')], [call]);
        await expect(ask()).rejects.toThrow('needs a node with the role admin');
        await lab.must('sandbox kill n1');
        await lab.configureNode('n1', (settings) => settings.replace('roles = [', 'roles = ["admin",'));
        await lab.start('n1');
        expect(await ask()).toHaveProperty('cluster_configuration');
      },
    ],
  ],
};

export const FROZEN_ELECTION: RestateCase = {
  accident: 'the only node restarts while its leader election is frozen',
  codes: ['PLACEMENT_BLOCKED'],
  cause: async (lab) => {
    await restatectl(lab.sandbox.address('n1'), 'partitions', 'leader', 'freeze', '0', '--reason', 'upgrade');
    await lab.must('sandbox kill n1');
    await lab.must('sandbox start n1');
    await lab.awaitProblem('PLACEMENT_BLOCKED');
  },
  tasks: [[/resolve PLACEMENT_BLOCKED/, changeSetting]],
};

/** Accidents of the partitions, and of their snapshots. */
export const PARTITION_CASES: readonly RestateCase[] = [
  NO_ADMIN,
  FROZEN_ELECTION,
  {
    accident: 'a replica loses its partition store after an expiry rule has deleted the snapshots',
    codes: ['PARTITION_UNDER_REPLICATED', 'PARTITION_SNAPSHOT_MISSING'],
    nodes: 3,
    programs: ['s3'],
    cause: async (lab) => {
      await lab.trimLog();
      await lab.deleteSnapshots();
      const name = await findFollower(lab);
      await lab.must(`sandbox kill ${name}`);
      await rm(lab.file('data', name, name, 'db'), { recursive: true });
      await lab.must(`sandbox start ${name}`);
      await lab.awaitProblem('PARTITION_UNDER_REPLICATED');
    },
  },
  {
    accident: 'the configuration names a wrong bucket for the snapshots of a trimmed log',
    codes: ['PARTITION_SNAPSHOTS_UNCHECKED'],
    programs: ['s3'],
    cause: async (lab) => {
      await lab.trimLog();
      await editSnapshotUrl(lab, 's3://', 's3://wrong-');
    },
    tasks: [[/`partitionSnapshots`/, (lab) => editSnapshotUrl(lab, 's3://wrong-', 's3://')]],
  },
  {
    accident: 'a rebuild has ended a segment after records that its seal had left out',
    codes: ['LSNS_SHIFTED'],
    nodes: 3,
    programs: ['s3'],
    cause: async (lab) => {
      await shiftLsns(lab);
      expect((await lab.run(['verify'])).stdout).toContain('LSNS_SHIFTED');
    },
    tasks: [
      [
        /take partition snapshots and trim/,
        async (lab, screen) => {
          const [, command] = /`restatectl ([^`]+)`/.exec(screen);
          // The finding says to repeat the command, because Restate retains the snapshots of the earlier backup.
          await eventually('the trim', async () => {
            await runRestatectl(...command.split(' '));
            return !(await lab.listProblems()).includes('LSNS_SHIFTED');
          });
        },
      ],
      // No follower ran during the trim.
      [/^Next: keep the follower running\. ARCHIVE_GAP/, (lab) => lab.skipWaitingPeriods()],
    ],
  },
  {
    accident: 'the only node restarts without its worker role',
    codes: ['PLACEMENT_BLOCKED', 'PARTITION_UNUSABLE'],
    cause: async (lab) => {
      await lab.must('sandbox kill n1');
      await lab.configureNode('n1', (settings) => settings.replace('"worker",', ''));
      await lab.must('sandbox start n1');
      await lab.awaitProblem('PARTITION_UNUSABLE');
    },
    tasks: [
      [
        /resolve PLACEMENT_BLOCKED/,
        async (lab) => {
          await lab.must('sandbox kill n1');
          await lab.configureNode('n1', (settings) => settings.replace('roles = [', 'roles = ["worker",'));
          await lab.start('n1');
        },
      ],
    ],
  },
  {
    accident: 'the log-store is put back from an older copy than the partition store',
    codes: ['PARTITION_BROKEN'],
    cause: async (lab) => {
      const directory = lab.file('data', 'n1', 'n1');
      await lab.sandbox.stop('n1');
      await cp(directory, lab.file('image'), { recursive: true });
      await lab.start('n1');
      await lab.must('backup');
      await lab.sandbox.stop('n1');
      await rm(lab.file('image', 'db'), { recursive: true });
      await rename(`${directory}/db`, lab.file('image', 'db'));
      await rm(directory, { recursive: true });
      await rename(lab.file('image'), directory);
      await lab.must('sandbox start n1');
      await lab.awaitProblem('PARTITION_BROKEN');
    },
    tasks: [[/restore the moment that the finding names/, (lab, screen) => lab.restoreNamedMoment(screen)]],
  },
];
