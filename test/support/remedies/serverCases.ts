import { readdir, writeFile } from 'node:fs/promises';
import { onTestFinished } from 'vitest';
import { replyHttp, type StartProxy, terminateTls } from '../answers/proxies.ts';
import { CliSandbox } from '../cli.ts';
import { makeCertificates } from '../etcdTls.ts';
import type { NativeCase, NativeLab } from './nativeLab.ts';

const MAJORITY = ['--servers', '5', '--durability', 'majority'];
const start = (ids: string) => (lab: NativeLab) => lab.must(`sandbox start ${ids}`);
const moveTo = (lab: NativeLab, servers: string) => lab.must(`reconfigure 1 --servers ${servers} --apply`);

/** A mistake in the configuration, which the operator corrects when the advice asks for it. */
function misconfigured(
  { accident, codes, asked }: Pick<NativeCase, 'accident' | 'codes'> & { readonly asked: RegExp },
  edit: (config, lab: NativeLab) => Promise<unknown>,
): NativeCase {
  let undo: () => Promise<void>;
  return {
    accident,
    codes,
    cause: async (lab) => {
      undo = await lab.configure((config) => edit(config, lab));
    },
    tasks: [[asked, () => undo()]],
  };
}

export async function via(startProxy: StartProxy, target: string): Promise<string> {
  const proxy = await startProxy(target);
  onTestFinished(() => proxy.close());
  return proxy.address;
}

async function rerouteFirst({ logServers: [first] }, startProxy: StartProxy): Promise<void> {
  first.url = await via(startProxy, first.url);
}

export const SERVER_CASES: readonly NativeCase[] = [
  {
    accident: 'the MetaStore loses its data',
    codes: ['METASTORE_LOST'],
    cause: (lab) => lab.must('sandbox lose-metastore'),
  },
  {
    accident: 'the MetaStore is put back from an old copy',
    codes: ['METASTORE_STALE'],
    cause: async (lab) => {
      await lab.must('sandbox copy-metastore');
      await lab.must('reconfigure 1 --apply');
      await lab.append();
      await lab.must('sandbox lose-metastore --restore-copy');
    },
  },
  {
    accident: 'the MetaStore is stopped',
    codes: ['METASTORE_UNREACHABLE'],
    cause: (lab) => lab.must('sandbox kill m1'),
    tasks: [[/start the MetaStore with its data/, start('m1')]],
  },
  {
    accident: 'the file of a register is damaged',
    codes: ['REGISTER_UNREADABLE'],
    cause: async (lab) => {
      await lab.must('sandbox kill m1');
      const files = await readdir(lab.file('metastore'), { recursive: true });
      await writeFile(
        lab.file(
          'metastore',
          files
            .filter((file) => /r\d{20}\.json$/.test(file))
            .sort()
            .at(-1),
        ),
        'garbage',
      );
      await lab.must('sandbox start m1');
    },
  },
  {
    accident: 'a client dies during a reconfiguration',
    codes: ['LOG_STUCK_SEALED'],
    cause: (lab) => lab.must('sandbox strand --log 1'),
  },
  {
    accident: 'all servers restart',
    codes: ['SEQUENCER_GONE'],
    cause: async (lab) => {
      await lab.must('sandbox kill s1 s2 s3');
      await lab.must('sandbox start s1 s2 s3');
    },
  },
  {
    accident: 'a server is down for a while',
    codes: ['SERVER_UNREACHABLE', 'LOG_NOT_WRITABLE'],
    cause: (lab) => lab.must('sandbox kill s3'),
    tasks: [[/bring back the servers/, start('s3')]],
  },
  {
    accident: 'two of three servers are down for a while',
    codes: ['LOGLET_ONE_LOSS_FROM_UNSEALABLE'],
    cause: (lab) => lab.must('sandbox kill s2 s3'),
    tasks: [[/bring back the servers/, start('s2 s3')]],
  },
  {
    accident: 'a server gets a new disk',
    codes: ['SERVER_UNADMITTED', 'SEGMENT_UNDER_REPLICATED'],
    cause: (lab) => lab.replaceDisks('s3'),
  },
  {
    accident: 'a disk damages entries',
    codes: ['ENTRIES_CORRUPT'],
    cause: async (lab) => {
      await lab.must('sandbox corrupt s2 --log 1 --entries 3');
      await lab.run(['verify']);
    },
  },
  {
    accident: 'a server misses a recovery',
    codes: ['SERVER_STALE'],
    cluster: ['--servers', '4'],
    cause: async (lab) => {
      await moveTo(lab, 's1,s2,s3');
      await lab.must('sandbox kill s4');
      await lab.must('sandbox lose-metastore');
      await lab.must('rebuild-metastore --from-loglets --apply');
      await lab.must('sandbox start s4');
    },
  },
  {
    accident: 'the majority of a loglet is down for a while',
    codes: ['LOGLET_UNSEALABLE'],
    cluster: MAJORITY,
    cause: async (lab) => {
      await moveTo(lab, 's1,s2,s3');
      await lab.append();
      await lab.must('sandbox kill s2 s3');
    },
    tasks: [[/[Bb]ring back/, start('s2 s3')]],
  },
  {
    accident: 'all servers of an earlier segment are down for a while',
    codes: ['SEGMENT_UNREADABLE'],
    cluster: ['--servers', '4', '--nodeset-size', '2', '--min-nodeset-size', '2'],
    cause: async (lab) => {
      await moveTo(lab, 's3,s4');
      await lab.append();
      await moveTo(lab, 's1,s2');
      await lab.must('sandbox kill s3 s4');
    },
    tasks: [[/bring back the servers/, start('s3 s4')]],
  },
  {
    accident: 'one server of a majority is put back from an older copy',
    codes: ['COPY_SHORT'],
    cluster: ['--durability', 'majority'],
    cause: async (lab) => {
      const { logs } = JSON.parse((await lab.run(['assess', '--json'])).stdout);
      const putBack = await lab.snapshotDisks(logs[0].sequencer === 's3' ? 's2' : 's3');
      await lab.append();
      await putBack();
    },
  },
  misconfigured(
    {
      accident: 'a gateway demands a login for a server',
      codes: ['CREDENTIALS_REFUSED'],
      asked: /Configure a token/,
    },
    (config) => rerouteFirst(config, replyHttp(401)),
  ),
  misconfigured(
    {
      accident: 'a gateway does not know the path of a server',
      codes: ['UNEXPECTED_REPLY'],
      asked: /Remove the cause/,
    },
    (config) => rerouteFirst(config, replyHttp(404)),
  ),
  misconfigured(
    {
      accident: 'a server has a certificate from another authority',
      codes: ['TLS_FAILED'],
      asked: /Correct `caFile`/,
    },
    async (config, lab) => rerouteFirst(config, terminateTls(await makeCertificates(lab.file()), false)),
  ),
  misconfigured(
    {
      accident: 'a gateway has lost its route to a server',
      codes: ['SERVER_UNREACHABLE'],
      asked: /bring back the servers/,
    },
    (config) => rerouteFirst(config, replyHttp(502)),
  ),
  misconfigured(
    {
      accident: 'a gateway demands a login for the MetaStore',
      codes: ['METASTORE_ACCESS_FAILED'],
      asked: /credentials/,
    },
    async ({ metaStore }) => Object.assign(metaStore, { endpoints: [await via(replyHttp(401), '')] }),
  ),
  misconfigured(
    {
      accident: 'an address belongs to another cluster',
      codes: ['WRONG_CLUSTER'],
      asked: /Correct or remove that address/,
    },
    async ({ logServers: [first] }) => {
      const other = await CliSandbox.up('--servers', '1', '--logs', '0');
      onTestFinished(() => other.down());
      first.url = (await other.json(0, 'sandbox', 'status')).logServers[0].url;
    },
  ),
];
