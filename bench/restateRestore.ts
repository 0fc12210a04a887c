import { randomBytes } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { request } from 'undici';
import { parse, stringify } from 'yaml';
import type { SandboxState } from '../src/lab/sandbox/results.ts';
import { listed } from '../src/repository/Repository.ts';
import { openS3Repository } from '../src/repository/s3.ts';
import { TaskPool } from '../src/system/concurrency.ts';
import { systemClock } from '../src/system/machine.ts';
import { pollUntil } from '../src/system/retry.ts';
import type { Benchmark } from './harness/benchmark.ts';
import { statisticsOf, timed } from './harness/measure.ts';
import { vlogDr } from './harness/programs.ts';
import { type S3Peer, s3Missing, startS3 } from './harness/s3Peer.ts';

const GOAL = 1.5;
const MIB = 1024 * 1024;

/**
 * Measures `restore --to POINT` onto one empty Restate node, from the command's start to its end. The baseline downloads
 * the same objects and discards them, and restarts the restored node until it answers a call.
 */
export const restateRestore: Benchmark = {
  name: 'restate-restore',
  async run(setting) {
    if (setting.quick) return { lines: [] };
    if (s3Missing().length > 0) return { lines: [], missing: s3Missing() };
    const s3 = await startS3(setting);
    const dir = join(setting.dir, 'sandbox');
    const file = join(dir, 'vlog-dr.yaml');
    const sandbox = (...args: string[]) => vlogDr(['sandbox', ...args, '--dir', dir]);
    const partitionSnapshots = {
      url: `s3://${s3.bucket}/snapshots`,
      endpoint: s3.endpoint,
      region: s3.region,
    };
    setting.defer(keepSnapshotsIn(s3, partitionSnapshots.url));
    await sandbox('up', '--driver', 'restate');
    setting.defer(() => sandbox('down', '--delete'));
    const repository = { ...partitionSnapshots, url: `s3://${s3.bucket}/dr` };
    const config = { ...parse(await readFile(file, 'utf8')), repository, partitionSnapshots };
    await writeFile(file, stringify(config));
    const { restate, logServers } = JSON.parse(
      await readFile(join(dir, 'sandbox.json'), 'utf8'),
    ) as SandboxState;
    const ingress = `http://127.0.0.1:${restate?.nodes[0]?.ingressPort}`;

    setting.say('filling the partitions');
    // A delayed invocation keeps its argument in the partition's state. Random bytes do not compress.
    await TaskPool.each(Array.from({ length: setting.sizeMib ?? 1024 }), 2, async () => {
      const body = JSON.stringify(randomBytes(MIB).toString('base64'));
      if (!(await post(`${ingress}/teller/transfer/send?delay=1000h`, body)))
        throw new Error('a send was refused');
    });
    await vlogDr(['restore-point', 'create', '--name', 'bench', '--config', file]);
    await sandbox('wipe', ...logServers.map(({ id }) => id));
    await writeFile(
      file,
      stringify({ ...config, addresses: [config.addresses[0]], nodes: [config.nodes[0]] }),
    );

    setting.say('restoring');
    const restored = await vlogDr(['restore', '--to', 'bench', '--apply', '--yes', '--config', file]);
    await sandbox('kill', 'n1');
    const startMs = await timed(async () => {
      await sandbox('start', 'n1');
      const answers = () => post(`${ingress}/teller/version`).catch(() => false);
      if (!(await pollUntil(systemClock, { forMs: 300_000, everyMs: 50 }, answers)))
        throw new Error('n1 does not answer');
    });
    const bucket = await openS3Repository(repository.url, s3);
    setting.defer(() => bucket.close());
    const keys = await listed(bucket, 'restate-bases/', (key) => key);
    let bytes = 0;
    const downloadMs = await timed(() =>
      TaskPool.each(keys, 4, async (key) => {
        const length = (await bucket.get(key))?.length ?? 0;
        bytes += length;
      }),
    );
    const ratio = restored.ms / (downloadMs + startMs);
    const peer = {
      name: 'a download and a node’s start',
      measured: await statisticsOf([downloadMs + startMs]),
    };
    const ours = await statisticsOf([restored.ms]);
    const goal = { says: `≤ ${GOAL} ×`, met: ratio <= GOAL };
    return {
      lines: [{ what: `${Math.round(bytes / MIB)} MiB onto one node`, ours, peer, ratio, goal }],
      notes: [`The restore used at most ${Math.round(restored.residentMb)} MB of memory.`],
    };
  },
};

/** Nodes inherit these settings from the environment. Returns a function that removes them. */
function keepSnapshotsIn({ endpoint, region }: S3Peer, url: string): () => Promise<void> {
  const settings = {
    DESTINATION: url,
    AWS_REGION: region,
    AWS_ENDPOINT_URL: endpoint,
    AWS_ALLOW_HTTP: 'true',
  };
  const named = Object.entries(settings).map(
    ([name, value]) => [`RESTATE_WORKER__SNAPSHOTS__${name}`, value] as const,
  );
  for (const [name, value] of named) process.env[name] = value;
  return async () => {
    for (const [name] of named) delete process.env[name];
  };
}

async function post(url: string, body?: string): Promise<boolean> {
  const sent = body === undefined ? {} : { body, headers: { 'content-type': 'application/json' } };
  const response = await request(url, { method: 'POST', ...sent });
  await response.body.dump();
  return response.statusCode < 300;
}
