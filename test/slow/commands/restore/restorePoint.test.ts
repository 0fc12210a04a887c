import { afterEach, expect, it } from 'vitest';
import type { Cluster } from '../../../../src/api.ts';
import { connect } from '../../../../src/connect.ts';
import { uncaused } from '../../../support/causes.ts';
import { CliSandbox } from '../../../support/cli.ts';
import { eventually } from '../../../support/restate.ts';
import { SeededRandom } from '../../../support/seededRandom.ts';

/** Set `RESTORE_POINT_LOGS=50` to test with as many logs as a large cluster may have. */
const LOGS = Array.from({ length: Number(process.env.RESTORE_POINT_LOGS ?? 6) }, (_, at) => String(at + 1));
const WORKERS = 4;

const sandboxes: CliSandbox[] = [];
afterEach(async () => {
  for (const sandbox of sandboxes.splice(0).reverse()) await sandbox.down();
});

async function up(...flags: string[]): Promise<CliSandbox> {
  const sandbox = await CliSandbox.up('--servers', '5', ...flags);
  sandboxes.push(sandbox);
  return sandbox;
}

/**
 * Clients that read the tail of one log and append the position they saw to another, which creates causal
 * dependencies between the logs.
 */
class Gossip {
  /** A lower bound on the tail of each log. */
  readonly ends = new Map<string, bigint>();
  appended = 0;
  #isOver = false;
  readonly #workers: Promise<unknown>;

  constructor(cluster: Cluster) {
    const logs = LOGS.map((name) => cluster.log(name));
    const random = new SeededRandom();
    const any = () => random.below(logs.length);
    const work = async () => {
      while (!this.#isOver) {
        const [from, to] = [any(), any()];
        const tail = (await logs[from]?.checkTail()) ?? 0n;
        const position = await logs[to]?.append(tail === 0n ? '' : `${LOGS[from]}@${tail - 1n}`);
        const name = LOGS[to] ?? '';
        const end = (position ?? 0n) + 1n;
        if (end > (this.ends.get(name) ?? 0n)) this.ends.set(name, end);
        this.appended += 1;
      }
    };
    this.#workers = Promise.all(Array.from({ length: WORKERS }, work));
  }

  async more(count: number): Promise<void> {
    const wanted = this.appended + count;
    await Promise.race([this.#workers, eventually(`${count} more entries`, () => this.appended >= wanted)]);
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#workers;
  }
}

interface Point {
  readonly logs: readonly { readonly logId: string; readonly end: string }[];
}

it('a restore point taken under load restores all logs onto new servers in a causally consistent state', async () => {
  const lost = await up('--logs', String(LOGS.length), '--repo', 'file:///REPO');
  await using cluster = await connect({ config: lost.file('vlog-dr.yaml') });
  const gossip = new Gossip(cluster);
  await gossip.more(LOGS.length * 10);
  const before = new Map(gossip.ends);
  const point = await lost.json<Point>(0, 'restore-point', 'create', '--name', 'safe');
  await gossip.more(LOGS.length * 2);
  await gossip.stop();
  expect(await lost.json(0, 'backups', 'test-restore', '--point', 'safe')).toMatchObject({
    ok: true,
    problems: [],
    point: { name: 'safe' },
    logs: point.logs,
  });
  expect((await lost.must(0, 'doctor')).stdout).toMatch(
    /ok +Newest restore point: safe from [\s\S]*could\s+be\s+restored\s+today/,
  );
  await lost.must(0, 'sandbox', 'down');

  const fresh = await up('--logs', '0', '--repo', `file://${lost.dir}.repo`);
  await fresh.must(0, 'restore', '--to', 'latest', '--apply', '--yes');
  await using restored = await connect({ config: fresh.file('vlog-dr.yaml') });
  const entries = new Map<string, string[]>();
  for (const { logId, end } of point.logs) {
    const texts: string[] = [];
    for await (const { payload } of restored.log(logId).read()) texts.push(Buffer.from(payload).toString());
    expect(texts.length, `log ${logId}`).toBe(Number(end));
    expect(BigInt(end), `what had been acknowledged in log ${logId}`).toBeGreaterThanOrEqual(
      before.get(logId) ?? 0n,
    );
    entries.set(logId, texts);
  }
  expect(uncaused(entries)).toEqual([]);
  await restored.log('1').append('after');
  await fresh.must(0, 'verify');

  await fresh.must(0, 'backup');
  expect((await fresh.must(0, 'backups', 'list')).stdout).toMatch(/\(CURRENT\).*restored from its point/s);
  expect(await fresh.json(0, 'backups', 'verify', '--data')).toMatchObject({
    sources: [{ restorePoints: 1, logs: LOGS.map(() => ({ problems: [] })) }],
  });
});
