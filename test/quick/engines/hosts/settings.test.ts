import { describe, expect, test } from 'vitest';
import { parseDiagnosis, parseService } from '../../../../src/engines/hosts/systemdService.ts';
import { waitFor } from '../../../../src/engines/hosts/wait.ts';
import { ETCD_ON_HOST } from '../../../../src/engines/metastore/etcd/onHost.ts';
import { ZOOKEEPER_ON_HOST } from '../../../../src/engines/metastore/zookeeper/onHost.ts';
import { silentReporter } from '../../../../src/system/ports.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

const encode = (text: string) => Buffer.from(text).toString('base64');
const execStart = (command: string) => `ExecStart={ path=/x ; argv[]=${command} ; ignore_errors=no ; pid=0 }`;
const running = (args: string[], env: string[] = []) =>
  `Process=${encode(args.join('\0'))} ${encode(env.join('\0'))} 77 /`;
const service = (...lines: string[]) => parseService('unit', lines.join('\n'));

describe('the settings of etcd', () => {
  const member = { name: 'm1', clientUrl: 'http://h:2379', peerUrl: 'http://h:2380' };
  const PEER = '--initial-advertise-peer-urls http://h:2380';
  const read = (lines: string[], file?: string, more = {}) =>
    ETCD_ON_HOST.readLayout({ ...member, ...more }, service(...lines), async () => file);

  test('come from an environment file, which overrides the unit', async () => {
    const file = `; ETCD_DATA_DIR=/no\nETCD_DATA_DIR = "/my data"\nARGS='${PEER}\n --wal-dir wal'\n`;
    const lines = [
      execStart('/opt/bin/etcd $ARGS'),
      'Environment=ETCD_DATA_DIR=/unit',
      `EnvironmentText=${encode(file)}`,
    ];
    expect(await read([...lines, 'WorkingDirectory=!/home/e', 'User=e'])).toEqual({
      dataDir: '/my data',
      quotaBytes: 2 ** 31,
      logDir: '/home/e/wal',
      programDir: '/opt/bin',
      user: 'e',
    });
  });

  test('are those of the next start if the package has started etcd before the host was set up', async () => {
    const lines = [execStart(`etcd --data-dir /site ${PEER}`), running(['etcd', '--data-dir=/packaged'])];
    expect(await read(lines)).toMatchObject({ dataDir: '/site' });
  });

  test('come from the configuration file alone, if there is one', async () => {
    const file =
      'data-dir: /file\nquota-backend-bytes: 8000\nwal-dir:\ninitial-advertise-peer-urls: http://h:2380\n';
    expect(await read([execStart('etcd --config-file=/e.yml --wal-dir /flag')], file)).toEqual({
      dataDir: '/file',
      quotaBytes: 8_000,
    });
  });

  test("come from the running process if the unit starts the user's own script", async () => {
    const lines = [
      execStart('/usr/local/bin/start.sh'),
      running(['etcd', '-data-dir=/d', ...PEER.split(' ')]),
    ];
    expect(await read(lines)).toEqual({ dataDir: '/d', user: '77', quotaBytes: 2 ** 31 });
    await expect(read(lines.slice(0, 1))).rejects.toThrow("set the member's `dataDir`");
    expect(await read(lines.slice(0, 1), undefined, { dataDir: '/stated' })).toMatchObject({
      dataDir: '/stated',
    });
  });

  test.each([
    `/usr/bin/docker run -v /host:/inside image etcd --data-dir /inside ${PEER}`,
    `/bin/sh -c exec etcd --data-dir /data/$(hostname)/$SLOT ${PEER}`,
    `/bin/sh -c exec etcd --data-dir /data/$SLOT ${PEER}`,
    '/opt/start.sh --data-dir /var/lib/etcd',
  ])('are not guessed from %s', async (command) => {
    await expect(read([execStart(command)])).rejects.toThrow("set the member's `dataDir`");
  });

  test('are refused if the package is installed but not set up', async () => {
    const lines = [
      execStart('/usr/bin/etcd $DAEMON_ARGS'),
      'Environment=DAEMON_ARGS= ETCD_DATA_DIR=/var/lib/etcd/default',
    ];
    await expect(read(lines)).rejects.toThrow('would not listen at http://h:2380');
  });

  test('are not quoted in an error', async () => {
    const failure = read([execStart('etcd --config-file /e.yml')], 'password: hunter2: [');
    await expect(failure).rejects.toThrow(/^(?!.*hunter2).*not valid YAML/s);
  });
});

describe('the settings of ZooKeeper', () => {
  const member = { name: 'm2', address: 'b:2181', hasPeers: true };
  const SERVERS = 'server.1=a:2888:3888\nserver.2=b:2888:3888:participant;2181\n';
  const read = (files: Record<string, string>) =>
    ZOOKEEPER_ON_HOST.readLayout(
      member,
      service(execStart('java -Dx=y.cfg Main /z.cfg')),
      async (path) => files[path],
    );

  test('give a new disk the id of its server line', async () => {
    const layout = await read({ '/z.cfg': `dataDir = /d \r\n#dataLogDir=/no\n${SERVERS}` });
    expect(layout).toEqual({
      dataDir: '/d',
      myid: 2,
      voters: [
        { name: 'server.1', address: 'a' },
        { name: 'server.2', address: 'b' },
      ],
    });
  });

  test("are refused with another member's id, or without an ensemble", async () => {
    await expect(read({ '/z.cfg': `dataDir=/d\n${SERVERS}`, '/d/myid': '1\n' })).rejects.toThrow(
      'it is server 2',
    );
    for (const lines of ['', 'server.2=b:2888:3888\n'])
      await expect(read({ '/z.cfg': `dataDir=/d\n${lines}` })).rejects.toThrow('would run alone');
  });

  test('select the last snapshots, and every log that they need', () => {
    const names = [
      'snapshot.1',
      'snapshot.10',
      'snapshot.20',
      'snapshot.30',
      'log.1',
      'log.9',
      'log.11',
      'log.100',
    ];
    const files = ZOOKEEPER_ON_HOST.chooseFiles(names.map((name) => `/d/${name}`));
    expect(files.map(({ path }) => path.slice(3)).join(' ')).toBe(
      'snapshot.30 snapshot.20 snapshot.10 log.9 log.11 log.100',
    );
  });
});

describe('a wait', () => {
  async function wait(...output: string[]) {
    const notes: string[] = [];
    const reporter = { ...silentReporter, note: (text: string) => void notes.push(text) };
    const reason = await waitFor(
      { clock: new VirtualClock(), reporter },
      {
        goal: 'm1 to serve',
        forMs: 150_000,
        everyMs: 1_000,
        attempt: () => Promise.reject(new Error('connection refused')),
        diagnose: async () => parseDiagnosis(output.join('\n')),
      },
    );
    return { notes, reason };
  }

  test("names its goal and the member's last error about once a minute", async () => {
    const { notes, reason } = await wait('SubState=auto-restart', 'Log=fatal: no space', 'Log=Stopped.');
    expect(reason).toBe('connection refused; its last error is "fatal: no space"');
    expect(notes).toEqual(
      [5, 65, 125].map((seconds) => `Waiting for m1 to serve (${seconds} s): ${reason}.`),
    );
  });

  test("ends as soon as an init script's process is gone, but not while a start is queued", async () => {
    expect(await wait('SubState=exited', 'Processes=')).toEqual({
      notes: [],
      reason: 'it exited after it was started',
    });
    expect((await wait('SubState=dead', 'Job=7')).reason).toBe('connection refused');
  });
});
