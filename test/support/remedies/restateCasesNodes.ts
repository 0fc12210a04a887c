import { spawnSync } from 'node:child_process';
import { cp, mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { expect, onTestFinished, TestRunner } from 'vitest';
import { parse } from 'yaml';
import { shellWords } from '../../../src/core/commandLine.ts';
import { freePorts } from '../../../src/system/network.ts';
import { CliSandbox } from '../cli.ts';
import { restatectl, runRestatectl } from '../restate/restatectl.ts';
import { eventually, isDone } from '../restate.ts';
import { mountSmallDisk } from '../smallDisk.ts';
import type { RestateCase, RestateLab } from './restateLab.ts';

const START_BOTH = /^Next: start n2 and n3 with their data/m;

/** Replaces the address of the only node throughout the configuration. */
function setAddress(lab: RestateLab, address = lab.sandbox.address('n1')): Promise<unknown> {
  return lab.configure((config) => {
    config.addresses = [address];
    config.nodes[0].address = address;
  });
}

function setDataDir(lab: RestateLab, dataDir: string): Promise<unknown> {
  return lab.configure(({ nodes }) => Object.assign(nodes[0], { dataDir }));
}

function locateLogStore(lab: RestateLab): string {
  return lab.file('data', 'n1', 'n1', 'log-store');
}

async function restartWithStoreAt(lab: RestateLab, port: number): Promise<void> {
  await lab.must('sandbox kill n3');
  await lab.configureNode('n3', (settings) =>
    settings.replace(/^addresses = .*/m, `addresses = ["http://127.0.0.1:${port}/"]`),
  );
  await lab.must('sandbox start n3');
}

async function replaceLostNode(lab: RestateLab): Promise<void> {
  await lab.sandbox.replace('n3');
  await eventually('a new node that stores records', async () => {
    const { logServers } = await lab.east.ask('assess');
    return logServers.some(
      ({ id, state, node }) => id === 'n4' && state === 'ok' && node.storage === 'read-write',
    );
  });
}

export async function changeSetting(lab: RestateLab, screen: string): Promise<void> {
  const [, printed] = /`restatectl ([^`]+)`/.exec(screen);
  await runRestatectl('--yes', ...shellWords(printed));
  await lab.awaitServing();
}

const STOPPED_NODE: RestateCase = {
  accident: 'the only node is not started after a reboot',
  codes: ['METASTORE_UNREACHABLE', 'SERVER_UNREACHABLE', 'BACKUP_BEHIND'],
  cause: (lab) => lab.must('sandbox kill n1'),
  tasks: [[/start the nodes/, (lab) => lab.start('n1')]],
};

export const LEFT_READ_ONLY: RestateCase = {
  accident: 'the only log-server is left read-only, and restarts',
  codes: ['PLACEMENT_BLOCKED'],
  cause: async (lab) => {
    const drain = ['set-storage-state', '--nodes', 'N1', '--storage-state', 'read-only', '--force'];
    await restatectl(lab.sandbox.address('n1'), 'nodes', ...drain);
    await lab.pay();
    const refused = await lab.run(['restore-point', 'create']);
    expect([refused.code, refused.stderr]).toEqual([4, expect.stringContaining('set-storage-state')]);
    await lab.must('sandbox kill n1');
    await lab.must('sandbox start n1');
    await lab.awaitProblem('PLACEMENT_BLOCKED');
  },
  tasks: [[/resolve PLACEMENT_BLOCKED/, changeSetting]],
};

export const LOST_ZONE: RestateCase = {
  accident: 'two of three nodes are destroyed after the follower has died',
  codes: ['RESTORE_ADVISED', 'ARCHIVE_MISSING'],
  nodes: 3,
  programs: ['s3'],
  cause: async (lab) => {
    await lab.follow();
    // The survivor lacks these payments, and the archive lacks the later ones.
    await lab.must('sandbox kill n1');
    await lab.pay();
    await lab.start('n1');
    await lab.awaitRestorable();
    await lab.killFollower();
    const at = Date.now();
    await lab.pay();
    await lab.must('sandbox wipe n2 n3');
    lab.allowance = { restorePoint: { at, until: Date.now(), newestAt: Date.now() } };
  },
  tasks: [
    [
      /^Next: start n2 and n3 with their data.*If that is impossible.*playbook restate-most-nodes-lost/,
      async (lab) => {
        const answers = { logs: 'gone', way: 'restore', 'empty.set-aside.n1': 'set-aside n1', nodes: 'now' };
        // The survivor may have missed one of the last records. The check of the bank limits the loss.
        for (const logId of lab.sandbox.logIds)
          answers[`empty.accept-loss.${logId}`] = `accept-loss ${logId}`;
        const playbook = 'restate-most-nodes-lost';
        await writeFile(lab.file('answers.yaml'), JSON.stringify({ schemaVersion: 1, playbook, answers }));
        const { stderr } = await lab.must(
          `playbook run ${playbook} --answers ${lab.file('answers.yaml')} --yes`,
        );
        expect(stderr).toMatch(/The surviving nodes added [1-9]\d* records/);
        // The last payments may have been only on the lost nodes, so nothing must wait for them.
        await lab.sandbox.check(lab.allowance);
        await lab.awaitServing();
      },
    ],
  ],
};

/**
 * Makes payments that the archive lacks, and of which n1 holds every record. Restate sometimes skips the slowest
 * node, so this may take several attempts. Returns a time up to which the records prove every payment.
 */
async function payBeyondArchive(lab: RestateLab): Promise<number> {
  const { cluster } = lab.sandbox;
  const address = lab.sandbox.address('n1');
  await lab.follow();
  const logletIds = [...(await lab.sandbox.chains()).logs.values()].map((chain) => chain.at(-1).logletId);
  const before = await cluster.copies(address, logletIds);
  await lab.awaitRestorable();
  await lab.killFollower();
  await lab.pay();
  const at = Date.now();
  await lab.pay();
  for (const [index, { logletId, localTail }] of (await cluster.copies(address, logletIds)).entries()) {
    const from = before[index].localTail;
    if (from === localTail) continue;
    const ranges = await cluster.digest(address, { logletId, from, to: localTail - 1n });
    const held = ranges.reduce(
      (sum, one) => (one.state === 'exists' ? sum + one.to - one.from + 1n : sum),
      0n,
    );
    if (held < localTail - from) return await payBeyondArchive(lab);
  }
  return at;
}

export const REBOOTED_SURVIVOR: RestateCase = {
  accident: 'two of three nodes are destroyed after the follower has died, and the third one reboots',
  codes: ['RESTORE_ADVISED', 'METASTORE_LOST'],
  nodes: 3,
  programs: ['s3'],
  cause: async (lab) => {
    await lab.sandbox.settled();
    const at = await payBeyondArchive(lab);
    await lab.must('sandbox kill n1 n2 n3');
    await lab.must('sandbox wipe n2 n3');
    await lab.must('sandbox start n1');
    lab.allowance = { restorePoint: { at, until: Date.now(), newestAt: Date.now() } };
  },
  tasks: LOST_ZONE.tasks,
};

/** Accidents of the nodes, and of the way to them. */
export const NODE_CASES: readonly RestateCase[] = [
  STOPPED_NODE,
  LEFT_READ_ONLY,
  LOST_ZONE,
  {
    accident: 'the configuration has https for a node without TLS',
    codes: ['TLS_FAILED'],
    cause: (lab) => setAddress(lab, lab.sandbox.address('n1').replace('http:', 'https:')),
    tasks: [[/Correct .*`caFile`/, (lab) => setAddress(lab)]],
  },
  {
    accident: 'the configuration has the admin port of a node',
    codes: ['UNEXPECTED_REPLY'],
    cause: (lab) => setAddress(lab, `http://127.0.0.1:${lab.sandbox.state.restate.nodes[0].adminPort}`),
    tasks: [[/Remove the cause that the reply names/, (lab) => setAddress(lab)]],
  },
  {
    accident: 'one of three nodes crashes',
    codes: ['SERVER_UNREACHABLE', 'METASTORE_DEGRADED', 'LOGLET_ONE_LOSS_FROM_UNSEALABLE'],
    nodes: 3,
    cause: (lab) => lab.must('sandbox kill n3'),
    tasks: [[/^Next: bring back (n3|the servers)/, (lab) => lab.start('n3')]],
  },
  {
    accident: 'two of three nodes crash',
    codes: ['LOGLET_UNSEALABLE', 'METASTORE_LOST'],
    nodes: 3,
    cause: async (lab) => {
      await lab.must('sandbox kill n2 n3');
      for (const command of ['rebuild-metastore', 'rebuild-metastore --without-silent'])
        expect((await lab.must(command)).stdout).toMatch(
          /^Last resort.* --apply.*\s+Next: start n2 and n3 with their data, and assess again\./m,
        );
    },
    tasks: [[START_BOTH, (lab) => lab.start('n2 n3')]],
  },
  {
    accident: 'two of three log-servers crash while etcd serves',
    codes: ['LOGLET_UNSEALABLE'],
    nodes: 3,
    programs: ['etcd'],
    cause: (lab) => lab.must('sandbox kill n2 n3'),
    tasks: [[START_BOTH, (lab) => lab.start('n2 n3')]],
  },
  {
    accident: 'a node crashes in a cluster that keeps a copy on every node',
    codes: ['LOG_NOT_WRITABLE'],
    nodes: 3,
    cause: async (lab) => {
      await lab.must('repair --replication {node:3} --apply');
      await lab.pay();
      await lab.must('sandbox kill n3');
    },
    tasks: [[/^Next: start n3 with its data/, (lab) => lab.start('n3')]],
  },
  {
    accident: 'the cluster was provisioned with fewer copies than its nodes ask for',
    codes: ['REPLICATION_TOO_LOW'],
    nodes: 3,
    cause: (lab) => lab.sandbox.cluster.setReplication({ log: { node: 1 } }),
  },
  {
    accident: 'the port-forward to one node has ended',
    codes: ['SERVER_UNREACHABLE_FROM_HERE'],
    nodes: 3,
    cause: async (lab) => {
      const [port] = await freePorts(1);
      await lab.east.configure({ dial: { [lab.sandbox.address('n3')]: `http://127.0.0.1:${port}` } });
    },
    tasks: [[/Correct the server's address/, (lab) => lab.east.configure({ dial: undefined })]],
  },
  {
    accident: 'the configuration lists a node of another cluster',
    codes: ['WRONG_CLUSTER'],
    cause: async (lab) => {
      const other = await CliSandbox.up('--driver', 'restate', '--servers', '1', '--logs', '1');
      onTestFinished(() => other.down());
      const { addresses } = parse(await other.text('vlog-dr.yaml'));
      await lab.east.configure({ addresses: [lab.sandbox.address('n1'), ...addresses] });
    },
    tasks: [[/Correct or remove that address/, (lab) => setAddress(lab)]],
  },
  {
    accident: 'all nodes restart at new addresses',
    codes: ['NODES_MOVED'],
    nodes: 3,
    cause: async (lab) => {
      const { names, state } = lab.sandbox;
      await lab.must('sandbox kill n1 n2 n3');
      const ports = await freePorts(names.length);
      for (const file of ['vlog-dr.yaml', 'sandbox.json', ...names.map((name) => `nodes/${name}.toml`)]) {
        let text = await readFile(lab.file(file), 'utf8');
        for (const [index, { port }] of state.logServers.entries())
          text = text.replace(new RegExp(`(?<=:|: )${port}\\b`, 'g'), String(ports[index]));
        await writeFile(lab.file(file), text);
      }
      await lab.must('sandbox start n1 n2 n3');
      await lab.awaitProblem('NODES_MOVED');
    },
  },
  {
    accident: 'one of three nodes is started with a new disk',
    codes: ['STORAGE_DATA_LOSS'],
    nodes: 3,
    cause: async (lab) => {
      await lab.must('sandbox wipe n3');
      await lab.run(['sandbox', 'start', 'n3']);
      await lab.awaitProblem('STORAGE_DATA_LOSS');
    },
  },
  {
    accident: 'a node is destroyed in a cluster that keeps a copy on every node',
    codes: ['LOG_NOT_WRITABLE'],
    nodes: 3,
    cause: async (lab) => {
      await lab.must('repair --replication {node:3} --apply');
      await lab.pay();
      await lab.must('sandbox wipe n3');
    },
    tasks: [
      [
        /Start more nodes/,
        async (lab) => {
          await replaceLostNode(lab);
          await lab.must('repair --replace n3 --apply');
          await lab.sandbox.settled();
          await lab.pay();
        },
      ],
    ],
  },
  {
    accident: 'a lost node was removed without a replacement',
    codes: ['SEGMENT_UNDER_REPLICATED'],
    nodes: 3,
    cause: async (lab) => {
      await lab.must('repair --replication {node:3} --apply');
      await lab.pay();
      await lab.must('sandbox wipe n3');
      await lab.awaitProblem('LOG_NOT_WRITABLE');
      await lab.must('reconfigure 0 --replication {node:2} --apply');
      await lab.must('repair --remove n3 --apply');
    },
    tasks: [[/Start more nodes/, replaceLostNode]],
  },
  {
    accident: 'the replication is raised above the number of nodes',
    codes: ['PLACEMENT_BLOCKED'],
    cause: async (lab) => {
      await lab.sandbox.cluster.setReplication({ log: { node: 2 } });
      await lab.must('sandbox kill n1');
      await lab.must('sandbox start n1');
      await lab.awaitProblem('PLACEMENT_BLOCKED');
    },
    tasks: [[/resolve PLACEMENT_BLOCKED/, changeSetting]],
  },
  {
    accident: 'a lost node is disabled by hand in a cluster that keeps a copy on every node',
    codes: ['LOG_STUCK_SEALED'],
    nodes: 3,
    cause: async (lab) => {
      await lab.must('repair --replication {node:3} --apply');
      await lab.pay();
      const id = (await lab.sandbox.idsByName()).get('n3');
      await lab.must('sandbox wipe n3');
      await lab.awaitProblem('LOG_NOT_WRITABLE');
      const disable = ['set-storage-state', '--nodes', `N${id}`, '--storage-state', 'disabled', '--force'];
      await restatectl(lab.sandbox.address('n1'), 'nodes', ...disable);
      await eventually('the seal', () => isDone(lab.sandbox.cluster.seal({ logId: 0, reason: 'by hand' })));
      await lab.awaitProblem('LOG_STUCK_SEALED');
    },
    tasks: [[/Start more nodes/, replaceLostNode]],
  },
  {
    accident: 'a node restarts with a wrong address of the metadata store',
    codes: ['SERVER_WAITING'],
    nodes: 3,
    hasMetadataNodes: true,
    cause: async (lab) => {
      const [port] = await freePorts(1);
      await restartWithStoreAt(lab, port);
      await lab.awaitProblem('SERVER_WAITING');
    },
    tasks: [
      [
        /List a working member/,
        async (lab) => {
          await restartWithStoreAt(lab, lab.sandbox.state.metaStore.members[0].port);
          await lab.awaitServing();
        },
      ],
    ],
  },
  {
    accident: 'the configuration has the data directory of another cluster',
    codes: ['REGISTERS_DIFFER'],
    cause: async (lab) => {
      const other = await CliSandbox.up('--driver', 'restate', '--servers', '1', '--logs', '1');
      onTestFinished(() => other.down());
      await setDataDir(lab, other.file('data', 'n1'));
    },
    tasks: [[/`dataDir`/, (lab) => setDataDir(lab, lab.file('data', 'n1'))]],
  },
  {
    accident: 'the disk of a log-store fills up',
    codes: ['STORAGE_FAILED'],
    cause: async (lab) => {
      const disk = locateLogStore(lab);
      await lab.must('sandbox kill n1');
      await rename(disk, lab.file('log-store'));
      await mkdir(disk);
      if (!mountSmallDisk(disk, '32m')) TestRunner.getCurrentTest().context.skip();
      onTestFinished(() => void spawnSync('umount', ['--lazy', disk]));
      await cp(lab.file('log-store'), disk, { recursive: true });
      await lab.start('n1');
      await expect(writeFile(`${disk}/core`, Buffer.alloc(32 << 20))).rejects.toThrow('ENOSPC');
      lab.sandbox.startLoad({ isPaced: false });
      await lab.awaitProblem('STORAGE_FAILED');
      await lab.sandbox.stopLoad();
    },
    tasks: [
      [
        /^Next: free or repair the disk of n1/,
        async (lab) => {
          await rm(`${locateLogStore(lab)}/core`);
          await lab.must('repair --restart n1 --apply');
          await lab.awaitServing();
        },
      ],
    ],
  },
];
