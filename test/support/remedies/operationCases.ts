import { execFileSync } from 'node:child_process';
import { cp, mkdtemp, readFile, rm, statfs, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { editHttp, replyHttp } from '../answers/proxies.ts';
import { startCli } from '../cli.ts';
import { Served } from '../served.ts';
import { mountSmallDisk } from '../smallDisk.ts';
import type { NativeCase, NativeLab } from './nativeLab.ts';
import { via } from './serverCases.ts';

const SERVERS = ['s1', 's2', 's3'];

/** Restarts the servers with their own copy of the configuration, as on separate machines. */
async function separatePeers(lab: NativeLab): Promise<void> {
  await cp(lab.file('vlog-dr.yaml'), lab.file('peers.yaml'));
  for (const id of SERVERS) {
    const start = await lab.stopForEdit(id);
    await start((args) =>
      args.filter((arg) => arg !== '--format').map((arg) => arg.replace('vlog-dr.yaml', 'peers.yaml')),
    );
  }
  await expect.poll(() => lab.listProblems(), { interval: 200 }).toEqual(['SEQUENCER_GONE']);
  await lab.append();
}

async function copyConfiguration(lab: NativeLab, from: string, to: string): Promise<void> {
  await cp(lab.file(from), lab.file(to));
  await lab.untilHealthy();
}

/** Gives a server other than the sequencer an address at which it does not answer. */
async function misaddress(lab: NativeLab, file: string): Promise<void> {
  const { sequencer } = (await lab.assess()).logs[0];
  const text = await lab.sandbox.text(file);
  const { url } = parse(text).logServers.find(({ id }) => id !== sequencer);
  await writeFile(lab.file(file), text.replace(url, await via(replyHttp(502), url)));
}

async function addServer(lab: NativeLab, { cluster, logServers }): Promise<void> {
  const location = 'local/z1/r4';
  const identity = ['--server-id', 's4', '--location', location, '--cluster-id', cluster.id];
  const files = ['--data-dir', lab.file('data', 's4'), '--peers', lab.file('vlog-dr.yaml')];
  const server = await Served.start('logserver', ...identity, ...files, '--format');
  onTestFinished(async () => void (await server.end('SIGKILL')));
  logServers.push({ id: 's4', url: server.url, location });
}

/** Interrupted commands, wrong addresses, and clusters that run out of room or servers. */
export const OPERATION_CASES: readonly NativeCase[] = [
  {
    accident: 'a reconfiguration is killed after it has written the chain',
    codes: ['LOG_NOT_ACTIVATED'],
    cause: async (lab) => {
      const killAtWrite = editHttp((text, path) => {
        if (path.endsWith('compare-and-set')) command.kill('SIGKILL');
        return text;
      });
      const undo = await lab.configure(async (config) => {
        config.stateDir = 'elsewhere';
        config.metaStore.endpoints = [await via(killAtWrite, config.metaStore.endpoints[0])];
      });
      const command = startCli([
        'reconfigure',
        '1',
        '--apply',
        '--yes',
        '--config',
        lab.file('vlog-dr.yaml'),
      ]);
      await command.ended;
      await undo();
    },
  },
  {
    accident: 'a rebuild is killed before it reads the log back',
    codes: ['RECOVERY_NOT_VERIFIED'],
    cause: async (lab) => {
      await lab.must('sandbox lose-metastore');
      await lab.killAt('log 1: verify', 'rebuild-metastore --from-loglets');
    },
  },
  {
    accident: 'the disks of a segment are replaced although its repair was killed',
    codes: ['COPIES_UNRECORDED'],
    cluster: ['--servers', '4', '--nodeset-size', '2', '--min-nodeset-size', '2'],
    cause: async (lab) => {
      await lab.must('reconfigure 1 --servers s3,s4 --apply');
      await lab.append();
      await lab.must('reconfigure 1 --servers s1,s2 --apply');
      await lab.killAt('log 1: record the copies', 'repair --replace s3,s4');
      await lab.replaceDisks('s3 s4');
    },
  },
  {
    accident: 'a disk damages a descriptor',
    codes: ['RECORDS_DAMAGED'],
    cause: async (lab) => {
      await lab.must('sandbox kill s2');
      const file = lab.file('data', 's2', 'data.mdb');
      await writeFile(file, (await readFile(file, 'latin1')).replaceAll('"lineage"', '"lineagd"'), 'latin1');
      await lab.must('sandbox start s2');
    },
  },
  {
    accident: 'the servers have a wrong address for one of their peers',
    codes: ['SEQUENCER_CUT_OFF'],
    cause: async (lab) => {
      await separatePeers(lab);
      await misaddress(lab, 'peers.yaml');
      await lab.untilReported('SEQUENCER_CUT_OFF');
    },
    tasks: [[/restore the connections/, (lab) => copyConfiguration(lab, 'vlog-dr.yaml', 'peers.yaml')]],
  },
  {
    accident: 'only this machine has a wrong address for a server',
    codes: ['SERVER_UNREACHABLE_FROM_HERE'],
    cause: async (lab) => {
      await separatePeers(lab);
      await misaddress(lab, 'vlog-dr.yaml');
    },
    tasks: [[/Correct the server's address/, (lab) => copyConfiguration(lab, 'peers.yaml', 'vlog-dr.yaml')]],
  },
  {
    accident: 'a gateway times out while a sequencer probes its peers',
    codes: ['LOG_NOT_EXAMINED'],
    cause: async (lab) => {
      await separatePeers(lab);
      const timeOut = editHttp((text, path) => (path === '/v1/probePeers' ? [504, {}] : text));
      await lab.configure(async ({ logServers }) => {
        for (const server of logServers) server.url = await via(timeOut, server.url);
      });
    },
    tasks: [[/the network path to them/, (lab) => copyConfiguration(lab, 'peers.yaml', 'vlog-dr.yaml')]],
  },
  {
    accident: 'the minimum size of a nodeset is raised while a server is down',
    codes: ['REPLICATION_TOO_LOW'],
    cause: async (lab) => {
      await lab.must('sandbox kill s3');
      await lab.configure((config) => Object.assign(config, { minNodesetSize: 3 }));
      await lab.append();
      await lab.must('sandbox start s3');
    },
  },
  {
    accident: 'a lost server is removed from a configuration that has no spare',
    codes: ['SUCCESSOR_IMPOSSIBLE'],
    cluster: ['--min-nodeset-size', '3'],
    cause: async (lab) => {
      await lab.must('sandbox wipe s3');
      await lab.configure((config) =>
        Object.assign(config, {
          logServers: config.logServers.slice(0, 2),
          nodesetSize: 2,
          minNodesetSize: 2,
        }),
      );
    },
    tasks: [[/start another server/, (lab) => lab.configure((config) => addServer(lab, config))]],
    consents: /--destroyed/,
  },
  {
    accident: "another program fills a server's disk",
    codes: ['DISK_FILLING'],
    programs: ['tmpfs'],
    cause: async (lab) => {
      const disk = await mkdtemp(join(tmpdir(), 'vlog-dr-disk-'));
      onTestFinished(() => rm(disk, { recursive: true }));
      expect(mountSmallDisk(disk, '24m')).toBe(true);
      onTestFinished(() => void execFileSync('umount', ['--lazy', disk]));
      const data = lab.file('data', 's2');
      await lab.must('sandbox kill s2');
      await cp(data, disk, { recursive: true });
      await rm(data, { recursive: true });
      await symlink(disk, data);
      await lab.must('sandbox start s2');
      await lab.append();
      const { bavail, bsize } = await statfs(disk);
      await writeFile(join(disk, 'other'), Buffer.alloc(bavail * bsize));
      await lab.append();
    },
    tasks: [[/Free or add disk space/, (lab) => rm(lab.file('data', 's2', 'other'))]],
  },
];
