import { readFile, writeFile } from 'node:fs/promises';
import { expect, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { freePorts } from '../../../src/system/network.ts';
import { CliSandbox } from '../cli.ts';
import type { RestateCase, RestateLab } from './restateLab.ts';

const START_BOTH = /^Next: start n2 and n3 with their data/m;

/** Replaces the address of the only node throughout the configuration. */
function setAddress(lab: RestateLab, address = lab.sandbox.address('n1')): Promise<unknown> {
  return lab.configure((config) => {
    config.addresses = [address];
    config.nodes[0].address = address;
  });
}

const STOPPED_NODE: RestateCase = {
  accident: 'the only node is not started after a reboot',
  codes: ['METASTORE_UNREACHABLE', 'SERVER_UNREACHABLE', 'BACKUP_BEHIND'],
  cause: (lab) => lab.must('sandbox kill n1'),
  tasks: [[/start the nodes/, (lab) => lab.start('n1')]],
};

/** Accidents of the nodes, and of the way to them. */
export const NODE_CASES: readonly RestateCase[] = [
  STOPPED_NODE,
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
      expect((await lab.must('rebuild-metastore')).stdout).toMatch(START_BOTH);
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
];
