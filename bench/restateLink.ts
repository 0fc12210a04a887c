import { randomBytes } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse, stringify } from 'yaml';
import type { SandboxStatus } from '../src/lab/sandbox/results.ts';
import { newIdentity } from '../src/repository/signed/age.ts';
import { PrivateKey } from '../src/repository/signed/key.ts';
import { systemClock } from '../src/system/machine.ts';
import { retry } from '../src/system/retry.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { startDelayedLink } from './harness/delayedLink.ts';
import { statisticsOf } from './harness/measure.ts';
import { readPeakMegabytes } from './harness/processUsage.ts';
import { vlogDr } from './harness/programs.ts';
import { RestateCalls } from './harness/restateCalls.ts';
import { RestateFollower } from './harness/restateFollower.ts';
import { s3Missing, startS3 } from './harness/s3Peer.ts';

const GOAL = { megabytes: 500 };
const ROUND_TRIP_MS = 50;
const BACKLOG_MB = 300;
const RECORD_BYTES = [64_000, 30_000_000];

/**
 * Measures how fast the follower archives a backlog of small or of very large records, over a near and a
 * distant link.
 */
export const restateLink: Benchmark = {
  name: 'restate-link',
  isFullOnly: true,
  async run(setting) {
    const lines: Line[] = [];
    for (const bytes of RECORD_BYTES) lines.push(...(await measureBacklog(setting, bytes)));
    return { lines, missing: s3Missing() };
  },
};

async function measureBacklog(setting: Setting, recordBytes: number): Promise<Line[]> {
  const dir = join(setting.dir, `cluster-${recordBytes}`);
  const down = () => vlogDr(['sandbox', 'down', '--dir', dir, '--delete'], { mayFail: true });
  setting.defer(down);
  // A node refuses a record that does not fit into its write buffers.
  process.env.RESTATE_ROCKSDB_TOTAL_MEMORY_SIZE = '1 GiB';
  const up = ['sandbox', 'up', '--driver', 'restate', '--logs', '4', '--dir', dir, '--json'];
  const { restate, logServers, config } = JSON.parse((await vlogDr(up)).stdout) as SandboxStatus;
  delete process.env.RESTATE_ROCKSDB_TOTAL_MEMORY_SIZE;
  const calls = new RestateCalls(restate?.ingress ?? []);
  setting.defer(async () => calls.close());
  // An ingress answers 404 until its node has learned of the deployment.
  await retry(
    systemClock,
    { forMs: 60_000, everyMs: 1_000 },
    () => calls.send(6),
    () => true,
  );
  const count = Math.ceil(((setting.sizeMib ?? BACKLOG_MB) * 1e6) / recordBytes);
  const title = recordBytes < 1e6 ? `${recordBytes / 1e3} kB records` : `${recordBytes / 1e6} MB records`;
  setting.say(`writing ${count} ${title}`);
  // The arguments are random, so that compression does not make the follower's objects unrealistically small.
  const makeBody = (): string => JSON.stringify(randomBytes(recordBytes * 0.75).toString('base64'));
  const atATime = recordBytes < 1e6 ? count : 1;
  for (let sent = 0; sent < count; sent += atATime) await calls.send(atATime, makeBody);

  const addresses = logServers.map(({ url }) => url);
  const megabytes = (count * recordBytes) / 1e6;
  const near = await archive(setting, { config, addresses, megabytes, roundTripMs: 0 });
  const far = await archive(setting, { config, addresses, megabytes, roundTripMs: ROUND_TRIP_MS });
  // Signing and encrypting each copy an object, which matters only for large records.
  const keys = recordBytes < 1e6 ? undefined : await createKeys(dir);
  const encrypted =
    keys && (await archive(setting, { config, addresses, megabytes, roundTripMs: ROUND_TRIP_MS, keys }));
  await down();
  const [ratio, peak] = [far.rate / near.rate, Math.max(near.peak, far.peak)];
  return [
    {
      what: `backlog of ${title}, round trip of ${ROUND_TRIP_MS} ms`,
      ours: await statisticsOf([far.rate], 'MB/s'),
      peer: { name: 'no delay', measured: await statisticsOf([near.rate], 'MB/s') },
      ratio,
    },
    await describePeak(title, peak),
    ...(encrypted ? [await describePeak(`${title}, signed and encrypted`, encrypted.peak)] : []),
  ];
}

async function describePeak(title: string, peak: number): Promise<Line> {
  return {
    what: `follower's peak memory, ${title}`,
    ours: await statisticsOf([peak], 'MB'),
    goal: { says: `≤ ${GOAL.megabytes} MB`, met: peak <= GOAL.megabytes },
  };
}

async function createKeys(dir: string): Promise<object> {
  const [{ key, pem }, { identity, recipient }] = [PrivateKey.generate(), await newIdentity()];
  const files = { file: join(dir, 'key.pem'), identity: join(dir, 'identity') };
  await writeFile(files.file, pem, { mode: 0o600 });
  await writeFile(files.identity, identity, { mode: 0o600 });
  return { ...files, trusted: [key.text], recipients: [recipient] };
}

interface Backlog {
  readonly config: string;
  readonly addresses: readonly string[];
  readonly megabytes: number;
  readonly roundTripMs: number;
  readonly keys?: object;
}

/**
 * Archives the whole backlog into a new repository. The time includes the start of the follower and its first
 * base.
 */
async function archive(setting: Setting, backlog: Backlog): Promise<{ rate: number; peak: number }> {
  const { config, addresses, megabytes, roundTripMs, keys } = backlog;
  setting.say(`archiving with a round trip of ${roundTripMs} ms`);
  const dial: Record<string, string> = {};
  for (const address of addresses) dial[address] = await startDelayedLink(setting, address, roundTripMs);
  const file = `${config}.${roundTripMs}${keys ? '.keys' : ''}.yaml`;
  const repository = { ...(await createRepository(setting, `${file}.repo`)), keys };
  await writeFile(file, stringify({ ...parse(await readFile(config, 'utf8')), dial, repository }));
  const began = performance.now();
  const follower = await RestateFollower.start(setting, file);
  const rate = (1_000 * megabytes) / (performance.now() - began);
  const peak = readPeakMegabytes(follower.pid);
  setting.say(
    `${rate.toFixed(1)} MB/s, ${peak.toFixed(0)} MB, /metrics within ${follower.slowestAnswerMs.toFixed(0)} ms`,
  );
  await follower.stop();
  return { rate, peak };
}

async function createRepository(setting: Setting, dir: string): Promise<object> {
  if (s3Missing().length > 0) return { url: `file://${dir}` };
  const { flags } = await startS3(setting);
  return { url: flags[1], endpoint: flags[3], region: flags[5] };
}
