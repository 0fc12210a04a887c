import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { type Chain, extendChain, identityOf, lastSegment, trimChain } from '../src/core/chain.ts';
import { logletId } from '../src/core/ids.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { BenchCluster, LOG } from './harness/cluster.ts';
import { interleaved } from './harness/measure.ts';
import { vlogDr } from './harness/programs.ts';
import { s3Missing, startS3 } from './harness/s3Peer.ts';

const LATENCY_MS = 20;

/** A chain that reaches `mostSegments` is trimmed to its last ten segments. */
const LOGS = [
  { name: 'trimmed', mostSegments: 20 },
  { name: 'untrimmed', mostSegments: Number.POSITIVE_INFINITY },
];

/**
 * Times the commands that read every snapshot of a log, on an S3 server with the latency of a nearby region.
 */
export const backups: Benchmark = {
  name: 'backups',
  async run(setting) {
    const missing = s3Missing();
    if (missing.length > 0) return { lines: [], missing };
    const count = setting.quick ? 10 : 1_000;
    const s3 = await startS3(setting);
    const delayed = await startDelayingProxy(setting, s3.endpoint);
    setting.say(`writing ${count} snapshots`);
    const prepared = await Promise.all(
      (setting.quick ? LOGS.slice(0, 1) : LOGS).map(async ({ name, mostSegments }) => {
        const cluster = await BenchCluster.up(setting, name, '--servers', '3', ...s3.flags);
        await writeSnapshots(cluster, { count, mostSegments });
        const config = join(cluster.dir, 'delayed.yaml');
        await writeFile(config, (await readFile(cluster.config, 'utf8')).replaceAll(s3.endpoint, delayed));
        return { config, what: `${count} snapshots, ${name}` };
      }),
    );
    const lines: Line[] = [];
    for (const log of prepared) lines.push(...(await measure(setting, log)));
    const notes = [
      `every request to S3 is delayed by ${LATENCY_MS} ms`,
      `the trimmed chain has 10 to 20 segments, and the untrimmed chain grows to ${count}`,
    ];
    return { lines, notes };
  },
};

async function measure(
  setting: Setting,
  log: { readonly config: string; readonly what: string },
): Promise<Line[]> {
  const works = ['list', 'verify', 'prune'].map((name) => ({
    name,
    run: () => vlogDr(['backups', name, '--json', '--config', log.config]),
  }));
  const found = await interleaved(works, { rounds: setting.quick ? 1 : 3 });
  return [...found].map(([name, ours]): Line => {
    const what = `${name === 'prune' ? 'plan of prune' : name}, ${log.what}`;
    return { what, ours };
  });
}

/**
 * Creates chain versions as reconfigurations and trims would, but writes only to the register and the
 * repository.
 */
async function writeSnapshots(
  { connection }: BenchCluster,
  { count, mostSegments }: { readonly count: number; readonly mostSegments: number },
): Promise<void> {
  const { metaStore, snapshots, random } = connection.cluster;
  const first = await metaStore.get(LOG);
  if (first === undefined || snapshots === undefined)
    throw new Error('the cluster has no log or no repository');
  let chain: Chain = first;
  let { document: after } = await snapshots.ensureSnapshot(chain);
  while (chain.version < count) {
    const last = lastSegment(chain);
    const successor = {
      ...last,
      index: last.index + 1,
      logletId: logletId(random.ulid()),
      start: last.start + 100n,
    };
    chain =
      chain.segments.length < mostSegments
        ? extendChain(chain, successor, chain)
        : trimChain(chain, chain.segments.at(-10)?.start ?? chain.trimPoint);
    after = (await snapshots.ensureSnapshot(chain, { after, readBack: false })).document;
  }
  await metaStore.compareAndSet(LOG, identityOf(first), chain);
}

/**
 * Starts a proxy that delays every request. It forwards the Host header unchanged, because the signature
 * covers it.
 */
async function startDelayingProxy({ defer }: Setting, upstream: string): Promise<string> {
  const { hostname, port } = new URL(upstream);
  const server = createServer((incoming, outgoing) => {
    const { method, url: path, headers } = incoming;
    setTimeout(() => {
      const onward = request({ hostname, port, method, path, headers }, (answer) => {
        answer.pipe(outgoing.writeHead(answer.statusCode ?? 502, answer.headers));
      });
      incoming.pipe(onward.on('error', () => outgoing.destroy()));
    }, LATENCY_MS);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  defer(async () => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}
