import { appendFile } from 'node:fs/promises';
import { afterEach, expect, test, vi } from 'vitest';
import { stringify } from 'yaml';
import { withheld } from '../../../../src/core/restate/rebuild/atPoint.ts';
import { RestateClient } from '../../../../src/engines/restate/client/client.ts';
import { openVolumes } from '../../../../src/lab/sandbox/restate/lostDisks.ts';
import { describeWith } from '../../../support/programs.ts';
import { realClock } from '../../../support/realClock.ts';
import { eventually, RestateSandbox } from '../../../support/restate.ts';
import { startS3 } from '../../../support/s3/s3.ts';
import { SeededRandom } from '../../../support/seededRandom.ts';

/**
 * `ROUNDS=20 SEED=7 npm run restate:points` runs 20 disasters in a row on each cluster. A seed reproduces the
 * disasters, but not their timing.
 */
const ROUNDS = Number(process.env.ROUNDS ?? 1);
const SEED = Number(process.env.SEED ?? 1);
const TIMEOUT_MS = ROUNDS * 600_000;

let sandbox: RestateSandbox | undefined;
afterEach(async () => {
  await sandbox?.down();
  sandbox = undefined;
  vi.unstubAllEnvs();
});

test(
  'volumes copied at different times are restored to one restore point after all nodes are lost',
  async () => {
    sandbox = await RestateSandbox.up('builtin', '--repo', 'file:///REPO', '--logs', '5');
    await loseAllAndRestore(sandbox);
  },
  TIMEOUT_MS,
);

test('partitions replay the records from one volume copy when the other two copies are older than the restore point', async () => {
  sandbox = await RestateSandbox.up('builtin', '--repo', 'file:///REPO', '--logs', '5');
  const { cli, state } = sandbox;
  const volumes = openVolumes({ dir: cli.dir, state }, realClock);
  const load = sandbox.startLoad({ isPaced: false });
  await sandbox.until(load, 40);
  await volumes.copy('n1');
  // From here on, every acknowledged record is stored on n3.
  await cli.must(0, 'sandbox', 'kill', 'n1');
  await volumes.copy('n2');
  await sandbox.until(load, 40);
  await sandbox.startJobs();
  const point = JSON.parse((await cli.must(0, 'restore-point', 'create', '--json')).stdout) as Point;
  await volumes.copy('n3');
  await volumes.replace(sandbox.names);
  await sandbox.stopLoad();
  const until = realClock.now();
  await cli.must(0, 'restore', '--to', point.id, '--apply', '--yes');
  await sandbox.check({ restorePoint: { at: point.at, until } });
  // Check the followers too. A stuck follower would otherwise go unnoticed until it had to lead.
  await sandbox.applied();
});

test('the next command warns about a restore point that was interrupted and never released', async () => {
  sandbox = await RestateSandbox.up('builtin', '--repo', 'file:///REPO');
  const { cli, cluster } = sandbox;
  await cluster.setReplication({ log: withheld({ node: 2 }) });
  const next = '`vlog-dr restore-point release';
  expect((await cli.must(0, 'backup', '--no-data')).stderr).toContain(next);
  await cli.must(0, 'restore-point', 'release');
  expect((await cli.must(0, 'backup', '--no-data')).stderr).not.toContain(next);
});

describeWith('s3', 'when the logs were trimmed up to the partition snapshots', () => {
  test(
    'partitions start from snapshots taken before the point, not from newer ones',
    async () => {
      const s3 = await startS3();
      vi.stubEnv('AWS_ACCESS_KEY_ID', s3.accessKeyId);
      vi.stubEnv('AWS_SECRET_ACCESS_KEY', s3.secretAccessKey);
      const url = `s3://${await s3.newBucket()}/partitions`;
      const begun = await RestateSandbox.up('builtin', '--repo', 'file:///REPO');
      sandbox = begun;
      await keepSnapshots(begun, { url, ...s3 });
      await loseAllAndRestore(begun, {
        before: async () => {
          for (const logId of (await begun.chains()).logs.keys()) await begun.reconfigure(logId);
          for (const [logId, lsn] of await snapshotPartitions(begun)) await begun.trim(logId, lsn + 1n);
        },
        meanwhile: () => snapshotPartitions(begun),
      });
      await s3.stop();
    },
    TIMEOUT_MS,
  );
});

interface Point {
  readonly id: string;
  readonly at: number;
}

/**
 * While accounts pay each other, restore points are created and the volumes of the nodes are copied at random
 * times. All data is then deleted and restored twice: once without one of the copies, and once with all of
 * them. Each time, every balance must match the newest point that the copies contain.
 */
async function loseAllAndRestore(
  sandbox: RestateSandbox,
  { before, meanwhile }: Partial<Record<'before' | 'meanwhile', () => Promise<unknown>>> = {},
): Promise<void> {
  const random = new SeededRandom(SEED);
  const volumes = openVolumes({ dir: sandbox.cli.dir, state: sandbox.state }, realClock);
  const nodes = sandbox.state.logServers.map(({ id }) => id);
  for (let round = 1; round <= ROUNDS; round += 1) {
    const load = sandbox.startLoad({ isPaced: false });
    await sandbox.until(load, random.below(100));
    await before?.();
    await sandbox.startJobs();
    const points = new PointMaker(sandbox);
    await eventually('a point', () => points.made.length > 0);
    const copiedFrom = Date.now();
    for (const id of nodes) {
      await sandbox.until(load, random.below(80));
      await meanwhile?.();
      await volumes.copy(id);
    }
    await sandbox.until(load, random.below(100));
    await points.stop();
    const lost = nodes[random.below(nodes.length)];
    for (const copies of [nodes.filter((id) => id !== lost), nodes]) {
      await volumes.replace(copies);
      await sandbox.stopLoad();
      const until = realClock.now();
      // A restore point also counts as a backup of the registers.
      expect((await sandbox.cli.run(['assess'])).stdout).not.toContain('BACKUP_MISSING');
      expect((await sandbox.cli.run(['guide'])).stdout).toContain('playbook run restate-cluster-lost');
      const point = await restoreNewest(sandbox, points.made, copiedFrom);
      await sandbox.check({ restorePoint: { at: point.at, until } });
      await sandbox.applied();
      console.log(
        `round ${round}: copies of ${copies}, ` +
          `point ${points.made.indexOf(point) + 1} of ${points.made.length}`,
      );
    }
  }
  expect(await sandbox.panics()).toEqual([]);
}

const EVERY_MS = 10_000;

/** Creates restore points at intervals. An attempt may fail while a node is frozen to copy its volume. */
class PointMaker {
  readonly made: Point[] = [];
  readonly #over = new AbortController();
  readonly #ended: Promise<void>;

  constructor({ cli }: RestateSandbox) {
    const make = async () => {
      while (!this.#over.signal.aborted) {
        const { code, stdout } = await cli.run(['restore-point', 'create', '--json']);
        if (code === 0) this.made.push(JSON.parse(stdout) as Point);
        await realClock.sleep(EVERY_MS, this.#over.signal).catch(() => undefined);
      }
    };
    this.#ended = make();
  }

  async stop(): Promise<void> {
    this.#over.abort();
    await this.#ended;
  }
}

/**
 * Tries the points from newest to oldest, as an operator would. A point that is older than every copy must
 * always be restorable.
 */
async function restoreNewest(
  { cli }: RestateSandbox,
  points: readonly Point[],
  copiedFrom: number,
): Promise<Point> {
  for (const point of points.toReversed()) {
    const { code, stdout, stderr } = await cli.run(['restore', '--to', point.id, '--apply', '--yes']);
    if (code === 0) return point;
    expect(stderr, stdout).toContain('The copies lack records from before the restore point: ');
    expect(point.at).toBeGreaterThan(copiedFrom);
  }
  throw new Error('no point could be restored');
}

interface SnapshotPlace {
  readonly url: string;
  readonly endpoint: string;
  readonly region: string;
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
}

/**
 * Configures Restate to store its partition snapshots at `place`, and adds that location to the vlog-dr
 * configuration.
 */
async function keepSnapshots(sandbox: RestateSandbox, place: SnapshotPlace): Promise<void> {
  const { cli, state } = sandbox;
  for (const { id } of state.logServers)
    await appendFile(
      cli.file('nodes', `${id}.toml`),
      `
[worker.snapshots]
destination = "${place.url}"
num-retained = 8
aws-region = "${place.region}"
aws-endpoint-url = "${place.endpoint}"
aws-allow-http = true
aws-access-key-id = "${place.accessKeyId}"
aws-secret-access-key = "${place.secretAccessKey}"
`,
    );
  const { url, endpoint, region } = place;
  await appendFile(cli.file('vlog-dr.yaml'), stringify({ partitionSnapshots: { url, endpoint, region } }));
  await sandbox.restart();
}

/** Takes a snapshot of every partition, and returns the LSN up to which each has applied its log. */
async function snapshotPartitions(sandbox: RestateSandbox): Promise<readonly (readonly [number, bigint])[]> {
  const client = new RestateClient({ requestTimeoutMs: 60_000 });
  const method = 'cluster_ctrl.ClusterCtrlSvc/CreatePartitionSnapshot';
  const made = await Promise.all(
    sandbox.state.logs.map(async (logId) => {
      const { min_applied_lsn } = await client.ask<{ min_applied_lsn: string }>(sandbox.address('n1'), {
        method,
        request: { partition_id: Number(logId) },
        changes: true,
      });
      return [Number(logId), BigInt(min_applied_lsn)] as const;
    }),
  );
  client.close();
  return made;
}
