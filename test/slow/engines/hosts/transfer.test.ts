import { execFileSync, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Writable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { hooksDriver } from '../../../../src/engines/hosts/hooks.ts';
import { ETCD_ON_HOST } from '../../../../src/engines/metastore/etcd/onHost.ts';
import { fetchData } from '../../../../src/engines/metastore/hosts/fetch.ts';
import { assignDirectories, installScript } from '../../../../src/engines/metastore/hosts/installScript.ts';

const SERVER = { name: 'm1', address: 'http://m1.invalid:2379' };

let dir: string;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), "vlog-dr a 'host' $(false) "));
});
afterEach(() => rm(dir, { recursive: true }));

const driver = (...shell: string[]) =>
  hooksDriver({ kind: 'hooks', directory: dir, status: ['false'], stop: ['false'], start: ['false'], shell });

async function put(path: string, content: string | Buffer): Promise<string> {
  await mkdir(dirname(join(dir, path)), { recursive: true });
  await writeFile(join(dir, path), content, { mode: 0o755 });
  return join(dir, path);
}

describe('a transfer', () => {
  test.each(['sh', 'bash'])('passes binary data through %s in both directions', async (shell) => {
    const bytes = randomBytes(300_000);
    const greeting = driver('sh', '-c', `echo Welcome; exec ${shell}`);
    await greeting.transfer(SERVER, `head -c ${bytes.length} >there`, {
      inputFile: await put('here', bytes),
    });
    const files = [{ path: join(dir, 'there'), copyAs: 'a/b' }];
    await fetchData(greeting, { server: SERVER, files } as never, join(dir, 'back'));
    expect(bytes.equals(await readFile(join(dir, 'back/a/b')))).toBe(true);
  });

  test('copies a file with long runs of zeros', async () => {
    const zeros = Buffer.alloc(3_000_000);
    const bytes = Buffer.concat([zeros, randomBytes(70_000), zeros, Buffer.of(1), zeros]);
    const files = [{ path: await put('wal', bytes), copyAs: 'wal' }];
    await fetchData(driver('sh'), { server: SERVER, files } as never, join(dir, 'back'));
    expect(bytes.equals(await readFile(join(dir, 'back/wal')))).toBe(true);
  });

  test('never runs the input that a script has not read', async () => {
    await driver('sh').transfer(SERVER, 'true', { inputFile: await put('input', 'touch injected\n') });
    expect(existsSync(join(dir, 'injected'))).toBe(false);
  });

  test('loses no output if the reader stalls long after the program has exited', async () => {
    let received = 0;
    const output = new Writable({
      highWaterMark: 1,
      write(chunk, _, done) {
        const isFirst = received === 0 && chunk.length > 0;
        received += chunk.length;
        void sleep(isFirst ? 2_500 : 0).then(() => done());
      },
    });
    await driver('sh').transfer(SERVER, 'head -c 150000 /dev/zero', { output });
    await new Promise((resolve) => output.end(resolve));
    expect(received).toBe(150_000);
  });

  test('loses no output that arrives while this process is stalled', async () => {
    let received = '';
    const output = new Writable({
      write(chunk, _, done) {
        received += chunk;
        if (received === 'exited\n')
          setImmediate(() => execFileSync('sh', ['-c', 'echo >go; sleep 2.5'], { cwd: dir }));
        done();
      },
    });
    const script =
      'mkfifo go; (while kill -0 $PPID; do sleep 0.05; done; echo exited; read _ <go; echo rest) &';
    await driver('sh').transfer(SERVER, script, { output });
    expect(received).toBe('exited\nrest\n');
  });

  test.each([
    ['is cut off', 'sh | dd bs=1 count=2000 2>/dev/null', 'incomplete'],
    ['changes meanwhile', 'PATH=$PWD/bin:$PATH sh', 'changed while it was copied'],
  ])('keeps no copy of data that %s', async (_, shell, message) => {
    await put('bin/head', '#!/bin/sh\n/usr/bin/head "$@"; echo more >>db');
    const files = [{ path: await put('db', randomBytes(100_000)), copyAs: 'db' }];
    const hook = driver('sh', '-c', shell);
    await expect(fetchData(hook, { server: SERVER, files } as never, join(dir, 'copy'))).rejects.toThrow(
      message,
    );
    expect(existsSync(join(dir, 'copy'))).toBe(false);
  });
});

describe('the script that installs new data', () => {
  async function install(env: object = {}): Promise<void> {
    const layout = { dataDir: join(dir, 'data'), logDir: join(dir, 'wal') };
    const data = {
      prepare: () => [
        'mkdir -p $new/member/wal',
        'echo new >$new/member/db',
        'echo new >$new/member/wal/0.wal',
      ],
      finish: () => ['mv $new/member/wal/0.wal "$logs"'],
      remarks: [],
    };
    const directories = assignDirectories(layout);
    const script = await installScript({
      product: ETCD_ON_HOST,
      name: 'm1',
      runId: 'RUN',
      data,
      layout,
      directories,
      owner: '',
    });
    execFileSync('sh', ['-ec', script.join('; ')], { env: { ...process.env, ...env }, stdio: 'pipe' });
  }
  const read = (path: string) => readFile(join(dir, path), 'utf8');

  test.each([1, 2, 3, 4])(
    'ends with the new data and keeps the old, if it is killed before rename %i',
    async (nth) => {
      await put('data/member/db', 'old');
      await put('wal/0.wal', 'old');
      await put(
        'bin/mv',
        `#!/bin/sh\necho >>"$COUNT"; [ $(wc -l <"$COUNT") -lt ${nth} ] || exit 1; exec /bin/mv "$@"`,
      );
      await expect(
        install({ PATH: `${dir}/bin:${process.env.PATH}`, COUNT: join(dir, 'count') }),
      ).rejects.toThrow();
      await install();
      const files = ['data/member/db', 'wal/0.wal', 'data/member.RUN.old/db', 'wal/0.wal.RUN.old'];
      expect(await Promise.all(files.map(read))).toEqual(['new\n', 'new\n', 'old', 'old']);
      expect((await readdir(join(dir, 'data'))).sort()).toEqual(['member', 'member.RUN.old']);
    },
  );

  test.runIf(process.platform === 'linux')(
    'waits for the script of a killed run that is still running on the host',
    async () => {
      await put('data/member/db', 'old');
      const earlier = spawn(
        'flock',
        [join(dir, 'data'), 'sh', '-c', 'echo locked; sleep 0.3; cp member/db seen'],
        {
          cwd: join(dir, 'data'),
        },
      );
      const ended = once(earlier, 'exit');
      await once(earlier.stdout, 'data');
      await install();
      await ended;
      expect(await read('data/seen')).toBe('old');
    },
  );

  test('keeps what the member has written since it was installed', async () => {
    await install();
    await put('wal/0.wal', 'a vote');
    await install();
    expect([await read('wal/0.wal'), await readdir(join(dir, 'wal'))]).toEqual(['a vote', ['0.wal']]);
  });
});
