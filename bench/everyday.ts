import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { buildBaseline, EVERYDAY_BASELINE } from './harness/baseline.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { type Cost, measureCost } from './harness/cost.ts';
import { CountingS3 } from './harness/countingS3.ts';
import { MIB } from './harness/dataPeers.ts';
import { createEvent } from './harness/events.ts';
import { atMost, compare } from './harness/lines.ts';
import { type Measured, single, statisticsOf } from './harness/measure.ts';
import { measureInstalledBytes } from './harness/packageSize.ts';
import { readCpuMs } from './harness/processUsage.ts';
import { BIN, type Ran, runProgram } from './harness/programs.ts';

const GOAL = {
  append: { most: 0.5 },
  verify: { most: 0.5 },
  restore: { most: 0.7 },
  tail: { most: 6 },
  completionMs: 300,
  megabytes: 500,
  installedMib: 100,
};
const MEMBERS = ['m1', 's1', 's2', 's3'];
const RESTORE = 'restore --to latest --apply --yes';
const START_ROUNDS = 9;

/** Measures the commands that have no peer beside those of the last release, each on servers of its own release. */
export const everyday: Benchmark = {
  name: 'everyday',
  async run(setting) {
    const mebibytes = setting.sizeMib ?? (setting.quick ? 1 : 64);
    const lines = [
      ...(await compareReleases(setting, mebibytes)),
      ...(await measureStarts(setting)),
      await measureMemory(setting, mebibytes),
      atMost(
        'the files of the installed npm package',
        single((await measureInstalledBytes()) / MIB, 'MiB'),
        GOAL.installedMib,
      ),
    ];
    return { lines, notes: [`Each log holds ${mebibytes} MiB.`] };
  },
};

/** Three LogServers and a bucket, which are used only through the CLI of one build. */
class Site {
  readonly s3: CountingS3;
  peakMb = 0;
  readonly #bin: string;
  readonly #dir: string;

  private constructor(bin: string, dir: string, s3: CountingS3) {
    [this.#bin, this.#dir, this.s3] = [bin, dir, s3];
  }

  static async with<T>(setting: Setting, bin: string, use: (site: Site) => Promise<T>): Promise<T> {
    const site = new Site(bin, join(setting.dir, 'site'), await CountingS3.start(setting));
    const remove = async () => existsSync(site.#dir) && (await site.#sandbox('down', '--delete'));
    setting.defer(remove);
    await site.#sandbox('up', '--servers', '3', ...site.s3.flags);
    const result = await use(site);
    await remove();
    site.s3.store.clear();
    return result;
  }

  async run(command: string, stdin?: string): Promise<Ran> {
    const args = [
      ...command.split(' '),
      '--config',
      join(this.#dir, 'vlog-dr.yaml'),
      '--request-timeout',
      '30000',
    ];
    const ran = await runProgram(process.execPath, [this.#bin, ...args], { stdin });
    this.peakMb = Math.max(this.peakMb, ran.residentMb);
    return ran;
  }

  async listPids(): Promise<number[]> {
    const { stdout } = await this.#sandbox('status', '--json');
    return JSON.parse(stdout).logServers.map(({ pid }: { pid: number }) => pid);
  }

  async loseAllDisks(): Promise<void> {
    await this.#sandbox('wipe', ...MEMBERS);
    await this.#sandbox('start', ...MEMBERS);
  }

  async assertHolds(lines: string): Promise<void> {
    if ((await this.run('log read 1')).stdout !== lines) throw new Error('the log differs from its input');
  }

  #sandbox(...args: string[]): Promise<Ran> {
    return runProgram(process.execPath, [this.#bin, 'sandbox', ...args, '--dir', this.#dir]);
  }
}

function createLines(mebibytes: number, createLine: (index: number) => string): string {
  const lines: string[] = [];
  for (let bytes = 0; bytes < mebibytes * MIB; bytes += lines.at(-1).length)
    lines.push(`${createLine(lines.length)}\n`);
  return lines.join('');
}

const toSeconds = ({ cpuMs }: Pick<Cost, 'cpuMs'>): Measured => single(cpuMs / 1_000, 's');

async function compareReleases(setting: Setting, mebibytes: number): Promise<Line[]> {
  const short = createLines(mebibytes, () => randomBytes(50).toString('hex'));
  const events = createLines(mebibytes, (index) => createEvent(index).toString());
  const measure = async (bin: string) => {
    setting.say(bin === BIN ? 'this build' : EVERYDAY_BASELINE.name);
    const append = await Site.with(setting, bin, (site) =>
      measureCost(() => site.run('log append 1', short)),
    );
    return await Site.with(setting, bin, async (site) => {
      await site.run('log append 1', events);
      const pids = await site.listPids();
      const before = readCpuMs(pids);
      await site.run('verify');
      const verify = { cpuMs: readCpuMs(pids) - before };
      await site.run('restore-point create');
      await site.loseAllDisks();
      const restore = await measureCost(() => site.run(RESTORE), await site.listPids());
      await site.assertHolds(events);
      return { append, verify, restore };
    });
  };
  const [ours, theirs] = [await measure(BIN), await measure(await buildBaseline(EVERYDAY_BASELINE))];
  const toLine = (what: string, key: keyof typeof ours): Line =>
    compare(what, toSeconds(ours[key]), [EVERYDAY_BASELINE.name, toSeconds(theirs[key])], GOAL[key]);
  return [
    toLine('`log append` of 100-byte lines: CPU time of the command', 'append'),
    toLine('`verify` of JSON events: CPU time of the servers', 'verify'),
    toLine('`restore` of JSON events: CPU time of the command and the servers', 'restore'),
  ];
}

function measureStarts(setting: Setting): Promise<Line[]> {
  setting.say('short commands');
  return Site.with(setting, BIN, async (site) => {
    const [empty, tail, completion]: number[][] = [[], [], []];
    let requests = 0;
    for (let round = 0; round < (setting.quick ? 1 : START_ROUNDS); round += 1) {
      empty.push((await measureCost(() => runProgram(process.execPath, ['-e', '0']))).cpuMs);
      tail.push((await measureCost(() => site.run('log tail 1'))).cpuMs);
      site.s3.takeCounts();
      const { stdout, ms } = await site.run('completion names logs');
      if (stdout !== '1\n') throw new Error(`the completion offers ${JSON.stringify(stdout)}`);
      completion.push(ms);
      requests += site.s3.takeCounts().requests;
    }
    const peer = ['an empty Node program', await statisticsOf(empty)] as const;
    return [
      compare('`log tail`: CPU time', await statisticsOf(tail), peer, GOAL.tail),
      atMost("completing a log's name", await statisticsOf(completion), GOAL.completionMs),
      atMost("completing a log's name: requests to the bucket", single(requests, 'requests'), 0),
    ];
  });
}

async function measureMemory(setting: Setting, mebibytes: number): Promise<Line> {
  const inputs = [
    createLines(mebibytes / 2, (index) => String(index).padStart(10, '0')),
    createLines(mebibytes, () => randomBytes(4 * MIB).toString('hex')),
  ];
  let peakMb = 0;
  for (const lines of inputs)
    await Site.with(setting, BIN, async (site) => {
      setting.say(`entries of ${lines.indexOf('\n')} bytes`);
      await site.run('log append 1', lines);
      for (const command of ['verify', 'backup', 'backups verify', 'backups test-restore'])
        await site.run(command);
      await site.loseAllDisks();
      await site.run(RESTORE);
      await site.assertHolds(lines);
      peakMb = Math.max(peakMb, site.peakMb);
    });
  return atMost(
    'peak memory of any command, with entries of 10 bytes and of 8 MiB',
    single(peakMb, 'MB'),
    GOAL.megabytes,
  );
}
