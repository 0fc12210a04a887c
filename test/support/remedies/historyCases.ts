import { expect } from 'vitest';
import { descriptorSchema } from '../../../src/core/codec/shapes.ts';
import { descriptorDigest } from '../../../src/core/native/descriptor.ts';
import { dataFile, openDatabases } from '../../../src/log/server/lmdb/open.ts';
import {
  decodeRecord,
  encodeDescriptor,
  encodeRecord,
  KEYS,
  logletRecordSchema,
} from '../../../src/log/server/lmdb/records.ts';
import type { NativeCase, NativeLab } from './nativeLab.ts';

const PAIRS = ['--servers', '4', '--nodeset-size', '2', '--min-nodeset-size', '2'];

/** Continues the log on one pair of servers while the other pair is down. */
async function continueOn(lab: NativeLab, servers: string, down: string): Promise<void> {
  await lab.must(`sandbox kill ${down}`);
  await lab.must(`reconfigure 1 --servers ${servers} --apply`);
  await lab.append();
  await lab.must(`sandbox start ${down}`);
}

/** No command stores a second descriptor for a loglet, so this edits the store and keeps its checksums valid. */
async function alterDescriptor(lab: NativeLab, server: string): Promise<void> {
  const [{ logletId }] = (await lab.assess()).logs[0].segments;
  await lab.must('reconfigure 1 --apply');
  // A start moves the journal's records into the database.
  for (const verb of ['kill', 'start', 'kill']) await lab.must(`sandbox ${verb} ${server}`);
  const { root, records } = openDatabases(dataFile(lab.file('data', server)), false);
  const read = (key: string, schema) => decodeRecord(key, records.get(key), schema);
  const original = read(KEYS.descriptor(logletId), descriptorSchema);
  const altered = { ...original, nodeset: original.nodeset.toReversed() };
  const state = read(KEYS.loglet(logletId), logletRecordSchema);
  records.putSync(KEYS.descriptor(logletId), encodeDescriptor(altered));
  records.putSync(
    KEYS.loglet(logletId),
    encodeRecord({ ...state, descriptorDigest: descriptorDigest(altered) }),
  );
  await root.close();
  await lab.must(`sandbox start ${server}`);
}

/** Accidents after which the servers, the MetaStore and the repository disagree about a log's history. */
export const HISTORY_CASES: readonly NativeCase[] = [
  {
    accident: 'a second site continues a log with a copy of the MetaStore',
    codes: ['FORK', 'ABANDONED'],
    cluster: PAIRS,
    cause: async (lab) => {
      await lab.must('reconfigure 1 --servers s1,s3 --apply');
      await lab.must('sandbox copy-metastore');
      await continueOn(lab, 's1,s2', 's3 s4');
      await lab.must('sandbox lose-metastore --restore-copy');
      // The second site has neither the cached chains nor the repository of the first.
      const undo = await lab.configure((config) =>
        Object.assign(config, { stateDir: 'second-site', repository: undefined }),
      );
      await continueOn(lab, 's3,s4', 's1 s2');
      await undo();
    },
    tasks: [
      [
        /find out which side is correct/,
        async (lab) => {
          const [{ sides }] = (await lab.assess()).findings;
          await lab.must(`rebuild-metastore --from-loglets --choose-side ${sides[0]} --apply`);
        },
      ],
    ],
  },
  {
    accident: 'all servers restart, and one has an older copy of its disk',
    codes: ['CONTRADICTION'],
    cause: async (lab) => {
      const putBack = await lab.snapshotDisks('s3');
      await lab.append();
      await lab.append();
      await lab.must('sandbox kill s1 s2');
      await putBack();
      await lab.must('sandbox start s1 s2');
      await lab.run(['sandbox', 'load', '--entries', '1']);
    },
    tasks: [
      [/stop that server/, (lab) => lab.must('sandbox kill s3')],
      [/bring back the servers/, (lab) => lab.must('sandbox start s3')],
    ],
  },
  {
    accident: 'a client appends to a ZooKeeper ensemble that was put back from older copies',
    codes: ['BACKUP_DIFFERS'],
    cluster: ['--zookeeper'],
    programs: ['zookeeper'],
    cause: async (lab) => {
      await lab.must('reconfigure 1 --kind zookeeper --apply');
      await lab.append();
      const putBack = await lab.snapshotDisks('zk1 zk2 zk3');
      await lab.append();
      await lab.must('backup');
      await putBack();
      await lab.untilReported('TAIL_WENT_BACK');
      await lab.append();
    },
  },
  {
    accident: 'two servers return after their entries were given up',
    codes: ['GIVEN_UP_SERVED'],
    cluster: ['--servers', '5', '--durability', 'majority'],
    cause: async (lab) => {
      await lab.must('reconfigure 1 --servers s1,s2,s3 --apply');
      const { sequencer } = (await lab.assess()).logs[0];
      const [behind, other] = ['s1', 's2', 's3'].filter((id) => id !== sequencer);
      await lab.must(`sandbox kill ${behind}`);
      await lab.append();
      await lab.append();
      await lab.must(`sandbox kill ${sequencer} ${other}`);
      await lab.must(`sandbox start ${behind}`);
      await lab.must('seal 1 --accept-loss 1 --apply');
      await lab.must('reconfigure 1 --apply');
      await lab.append();
      await lab.must(`sandbox start ${sequencer} ${other}`);
    },
    consented: ['--accept-loss 1'],
    // The repair must leave the returned entries available for an export.
    check: async (lab) => {
      const { message } = (await lab.assess()).findings.find(({ code }) => code === 'LOSS_RECORDED');
      const [command] = /log export [^`]+/.exec(message);
      await lab.run(command.split(' '));
      await lab.assertNothingLost([command]);
    },
  },
  {
    accident: 'the MetaStore is lost while all servers of a log without a backup are down',
    codes: ['LOGS_MAY_BE_MISSING'],
    cluster: PAIRS,
    cause: async (lab) => {
      await lab.must('reconfigure 1 --servers s1,s2 --apply');
      await lab.must('sandbox kill s1 s2');
      // The application that owns the second log knows only two servers, and no repository.
      const undo = await lab.configure((config) =>
        Object.assign(config, {
          stateDir: 'application',
          repository: undefined,
          logServers: config.logServers.slice(2),
        }),
      );
      await lab.must('log create 2');
      await lab.sandbox.here(0, ['log', 'append', '2'], 'only copy\n');
      await undo();
      await lab.must('sandbox kill s3 s4');
      await lab.must('sandbox start s1 s2');
      await lab.must('sandbox lose-metastore');
    },
    tasks: [[/bring back/, (lab) => lab.must('sandbox start s3 s4')]],
    check: async (lab) => expect((await lab.must('log read 2')).stdout).toBe('only copy\n'),
  },
  {
    accident: 'a server has stored a wrong descriptor with a valid checksum',
    codes: ['DESCRIPTORS_DIFFER'],
    cause: (lab) => alterDescriptor(lab, 's3'),
    tasks: [[/has the wrong descriptor, and replace its disk/, (lab) => lab.replaceDisks('s3')]],
  },
];
