import { readdir, readFile, rename, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { expect } from 'vitest';
import { parse } from 'yaml';
import { shellWords } from '../../../src/core/commandLine.ts';
import { withheld } from '../../../src/core/restate/rebuild/atPoint.ts';
import { CHAINS, SCHEMA } from '../../../src/core/restate/values.ts';
import {
  emptySchema,
  SERVICE_CODECS,
  withSchemaVersion,
} from '../../../src/engines/restate/format/schemaRegister.ts';
import { withPaused } from '../../../src/engines/restate/format/subscriptions.ts';
import { METADATA_DIRECTORY } from '../../../src/engines/restate/nodes/dataLayout.ts';
import { patchRegister } from '../../../src/engines/restate/registers/patch.ts';
import { skipWrites } from '../etcdSkippedWrites.ts';
import { realClock } from '../realClock.ts';
import { restatectl, runRestatectl } from '../restate/restatectl.ts';
import { post } from '../restate/shop.ts';
import { startBroker } from '../restate/subscribedShop.ts';
import { eventually, isDone } from '../restate.ts';
import type { RestateCase, RestateLab } from './restateLab.ts';

const SET_ASIDE = /rename its directory `replicated-metadata-server`/;

function locateDatabase(lab: RestateLab): string {
  return lab.file('data', 'n1', 'n1', METADATA_DIRECTORY);
}

export const DAMAGED_METADATA_DATABASE: RestateCase = {
  accident: 'a crash damages the metadata database of the only node',
  codes: ['METASTORE_UNREACHABLE', 'METASTORE_LOST'],
  cause: async (lab) => {
    await lab.pay();
    await lab.must('sandbox kill n1');
    const names = await readdir(locateDatabase(lab));
    const wal = join(locateDatabase(lab), names.filter((name) => /^\d+\.log$/.test(name)).sort()[0]);
    const bytes = await readFile(wal);
    await writeFile(wal, bytes.fill(0x55, bytes.length >> 1, (bytes.length >> 1) + 64));
    await lab.run(['sandbox', 'start', 'n1']);
    const error = /building metadata store failed.*Corruption/;
    await eventually('the error of the node', async () => (await lab.sandbox.said(error)).length > 0);
    for (const command of ['guide', 'rebuild-metastore']) {
      const { code, stdout, stderr } = await lab.run([command]);
      expect(code).toBe(5);
      expect(`${stdout}${stderr}`.replaceAll(/\s+/g, ' ')).toMatch(SET_ASIDE);
    }
  },
  tasks: [
    [
      SET_ASIDE,
      async (lab) => {
        await rename(locateDatabase(lab), `${locateDatabase(lab)}.damaged`);
        await lab.must('sandbox start n1');
        await lab.sandbox.answers(1);
      },
    ],
  ],
};

/** Accidents of the metadata store, and of the chains in it. */
export const METADATA_CASES: readonly RestateCase[] = [
  DAMAGED_METADATA_DATABASE,
  {
    accident: 'a restore point is interrupted while the logs are paused',
    codes: ['SEGMENTS_WITHHELD'],
    cause: (lab) => lab.sandbox.cluster.setReplication({ log: withheld({ node: 1 }) }),
  },
  {
    accident: 'two of three metadata servers were put on standby',
    codes: ['METASTORE_TOO_SMALL'],
    nodes: 3,
    cause: async (lab) => {
      for (const id of ['N2', 'N3'])
        await eventually(`the removal of ${id}`, () =>
          isDone(restatectl(lab.sandbox.address('n1'), 'metadata-server', 'remove-node', id)),
        );
      await lab.awaitProblem('METASTORE_TOO_SMALL');
    },
    tasks: [
      [
        /Add members to the metadata store/,
        async (lab, screen) => {
          const [, printed] = /`restatectl ([^`]+)`/.exec(screen.replaceAll(/\s+/g, ' '));
          await runRestatectl('--yes', ...shellWords(printed));
          await eventually(
            'the members',
            async () => !(await lab.listProblems()).includes('METASTORE_TOO_SMALL'),
          );
        },
      ],
    ],
  },
  {
    accident: 'an etcd member loses its disk',
    codes: ['METASTORE_DEGRADED'],
    programs: ['etcd'],
    cause: async (lab) => {
      await lab.sandbox.cli.killMember('m3');
      await lab.must('sandbox wipe m3');
    },
    answers: { member: 'replace', lost: 'm3' },
  },
  {
    accident: 'all etcd members are stopped',
    codes: ['METASTORE_UNREACHABLE'],
    programs: ['etcd'],
    cause: (lab) => lab.must('sandbox kill m1 m2 m3'),
    tasks: [[/^Next: start etcd with its data/, (lab) => lab.start('m1 m2 m3')]],
  },
  {
    accident: 'two of three etcd members lose their disks',
    codes: ['METASTORE_UNREACHABLE'],
    programs: ['etcd'],
    cause: (lab) => lab.must('sandbox wipe m2 m3'),
  },
  {
    accident: 'an old copy of the chains is put back into etcd',
    codes: ['METASTORE_STALE'],
    programs: ['etcd'],
    cause: async (lab) => {
      const { registers } = lab.sandbox.cluster;
      const old = await registers.get(CHAINS);
      await lab.must('reconfigure 0 --apply');
      await lab.pay();
      await registers.compareAndSet(CHAINS, (await registers.get(CHAINS)).version, old);
    },
  },
  {
    accident: 'an etcd member has skipped writes',
    codes: ['METASTORE_DIVERGED'],
    programs: ['etcd'],
    cause: async (lab) => {
      const [m1, m2] = parse(await lab.sandbox.cli.text('vlog-dr.yaml')).metaStore.members;
      await lab.sandbox.cli.killMember(m1.name);
      await lab.must('reconfigure 0 --apply');
      await skipWrites(resolve(lab.sandbox.cli.dir, m1.dataDir), m2.clientUrl);
      await lab.must(`sandbox start ${m1.name}`);
      await lab.awaitProblem('METASTORE_DIVERGED');
    },
  },
  {
    accident: 'the node restarts with a register of deployments from before their registration',
    codes: ['SERVICES_MISSING'],
    cause: async (lab) => {
      const { cluster } = lab.sandbox;
      const empty = { version: 1, bytes: SERVICE_CODECS[SCHEMA].encode(emptySchema(1)) };
      await cluster.registers.compareAndSet(SCHEMA, (await cluster.registers.get(SCHEMA)).version, empty);
      await lab.must('sandbox kill n1');
      await lab.must('sandbox start n1');
      await lab.awaitProblem('SERVICES_MISSING');
    },
  },
  {
    accident: 'a recovery has paused a Kafka subscription, and the operator has not resumed it',
    codes: ['SUBSCRIPTIONS_PAUSED'],
    cause: async ({ sandbox: { cluster, state } }) => {
      const admin = `http://127.0.0.1:${state.restate.nodes[0].adminPort}`;
      const properties = { 'bootstrap.servers': await startBroker() };
      await post(`${admin}/kafka-clusters`, { name: 'events', properties });
      const { id } = await post(`${admin}/subscriptions`, {
        source: 'kafka://events/orders',
        sink: 'service://account/pay',
      });
      await patchRegister({ cluster, clock: realClock }, SCHEMA, (bytes, version) =>
        withSchemaVersion(withPaused(bytes, [{ id, offsets: [] }]), version),
      );
    },
  },
  {
    accident: 'etcd comes back empty',
    codes: ['METASTORE_LOST'],
    programs: ['etcd'],
    cause: (lab) => lab.must('sandbox lose-metastore'),
  },
];
