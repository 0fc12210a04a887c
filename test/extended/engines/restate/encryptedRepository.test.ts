import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { afterEach, expect, test, vi } from 'vitest';
import { parse, stringify } from 'yaml';
import { openBackend } from '../../../../src/repository/backends/schemes.ts';
import { listed, type Repository } from '../../../../src/repository/repository.ts';
import { CHUNK_BYTES } from '../../../../src/repository/restate/bases/format.ts';
import { newIdentity } from '../../../../src/repository/signed/age.ts';
import { retry } from '../../../../src/system/retry.ts';
import { FollowerProcess } from '../../../support/follower.ts';
import { validated } from '../../../support/inProcess.ts';
import { describeWith } from '../../../support/programs.ts';
import { realClock } from '../../../support/realClock.ts';
import { replaceAllNodes, upWithSnapshots } from '../../../support/restate/newNodes.ts';
import { recordEffects } from '../../../support/restate/production.ts';
import { eventually, type RestateSandbox } from '../../../support/restate.ts';

let sandbox: RestateSandbox | undefined;
let follower: FollowerProcess | undefined;
afterEach(async () => {
  await follower?.kill();
  await sandbox?.down();
  vi.unstubAllEnvs();
});

/**
 * Enables signing and encryption. Returns the raw contents of the repository and of the snapshot destination.
 */
async function protectRepository({ cli }: RestateSandbox): Promise<[Repository, Repository]> {
  const { key, file } = JSON.parse((await cli.must(0, 'keys', 'create', '--json')).stdout);
  const { identity, recipient } = await newIdentity();
  await writeFile(cli.file('identity.txt'), identity, { mode: 0o600 });
  const config = parse(await cli.text('vlog-dr.yaml'));
  const keys = { trusted: [key], file, recipients: [recipient], identity: cli.file('identity.txt') };
  await writeFile(
    cli.file('vlog-dr.yaml'),
    stringify({ ...config, repository: { ...config.repository, keys } }),
  );
  return [await openBackend(config.repository), await openBackend(config.partitionSnapshots)];
}

/**
 * Makes one partition's snapshot contain a file of several chunks: a delayed send keeps its argument in the
 * state.
 */
async function sendLargeArgument({ state }: RestateSandbox): Promise<string> {
  const url = `http://127.0.0.1:${state.restate?.nodes[0]?.ingressPort}/teller/transfer/send?delay=1000h`;
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(url, { method: 'POST', headers, body: randomBytes(CHUNK_BYTES + 500_000) });
  expect(response.status).toBe(202);
  return ((await response.json()) as { invocationId: string }).invocationId;
}

async function createPoint(sandbox: RestateSandbox): Promise<void> {
  for (const id of sandbox.logIds)
    await retry(realClock, { forMs: 30_000, everyMs: 250 }, () => sandbox.cluster.snapshotPartition(id));
  const { stdout } = await sandbox.cli.must(0, 'restore-point', 'create', '--json');
  expect(JSON.parse(stdout)).toMatchObject({ needsVolumes: false });
}

async function findLargestObject(
  repository: Repository,
  keys: readonly string[],
): Promise<{ key: string; bytes: Buffer }> {
  const objects = await Promise.all(
    keys.map(async (key) => ({ key, bytes: Buffer.from((await repository.get(key)) ?? []) })),
  );
  return objects.reduce((a, b) => (b.bytes.length > a.bytes.length ? b : a));
}

describeWith('s3', 'with a signed and encrypted repository', () => {
  test('large snapshot files are restored, from an older base if the newest one is damaged', async () => {
    const begun = await upWithSnapshots({ inBucket: true });
    sandbox = begun;
    const { cli } = begun;
    const [raw, destination] = await protectRepository(begun);
    const listChunks = () =>
      listed(raw, 'restate-bases/', (key) => (key.includes('.chunk.') ? key : undefined));
    const isArchived = async (at: number): Promise<boolean> => {
      const { archive } = JSON.parse((await cli.run(['backups', 'list', '--json'])).stdout);
      await realClock.sleep(500);
      return archive?.histories.at(-1)?.completeUntil >= at;
    };
    follower = new FollowerProcess(cli.file('vlog-dr.yaml'), ['--data']);
    await eventually('the archive', () => isArchived(0));
    const invocationId = await sendLargeArgument(begun);
    await begun.applied();
    await createPoint(begun);
    const olderChunks = await listChunks();
    // Only a file of several chunks has a chunk of the full size.
    expect((await findLargestObject(raw, olderChunks)).bytes.length).toBeGreaterThan(CHUNK_BYTES);
    const load = begun.startLoad({ isPaced: false });
    await begun.until(load, 20);
    await begun.startJobs();
    await createPoint(begun);
    const at = Date.now();
    await eventually('the moment in the archive', () => isArchived(at));
    await replaceAllNodes(begun, ['x1']);
    await Promise.all([begun.stopLoad(), follower.kill()]);
    const until = Date.now();

    const tested = await recordEffects(begun, () => cli.must(0, 'backups', 'test-restore'));
    expect(tested).toEqual({ deploymentConnections: 0, changedSnapshotKeys: [] });

    // The largest new chunk is a snapshot file that only the newest base needs.
    const added = (await listChunks()).filter((key) => !olderChunks.includes(key));
    const damaged = await findLargestObject(raw, added);
    expect(damaged.bytes.toString('latin1', 0, 21)).toBe('age-encryption.org/v1');
    await raw.put(damaged.key, damaged.bytes.subarray(0, -1));
    for await (const key of destination.list('')) if (key.endsWith('.sst')) await destination.delete(key);

    const command = [
      'restore',
      '--to',
      String(at),
      '--accept-unproven',
      'cluster',
      '--producers-stopped',
      '--apply',
      '--yes',
      '--json',
    ];
    const restored = await recordEffects(begun, async (countConnections) => {
      const { code, stdout, stderr } = await cli.run(command);
      // The damaged file may be one that lists the producers, which exist from Restate 1.8 on.
      expect(code, stderr).toBe(JSON.parse(stdout).producers === undefined ? 0 : 3);
      expect(stderr).toContain('Checking whether another base can be used.');
      expect(stderr).not.toContain('runs resume');
      expect(validated('restore', stdout)).toMatchObject({
        at,
        problems: expect.arrayContaining([expect.stringContaining(damaged.key.replace(/\.[^.]+$/, ''))]),
      });
      // Unlike the test restore, the real one calls the deployments.
      await eventually('a call of a deployment', () => countConnections() > 0);
    });
    expect(restored.changedSnapshotKeys).toContain('partitions/0/latest.json');

    const admin = `http://127.0.0.1:${begun.state.restate?.nodes[0]?.adminPort}`;
    const query = `SELECT status FROM sys_invocation_status WHERE id = '${invocationId}'`;
    const headers = { 'content-type': 'application/json', accept: 'application/json' };
    const response = await fetch(`${admin}/query`, {
      method: 'POST',
      headers,
      body: JSON.stringify({ query }),
    });
    expect(await response.json()).toEqual({ rows: [{ status: 'scheduled' }] });
    expect((await fetch(`${admin}/invocations/${invocationId}/kill`, { method: 'PATCH' })).ok).toBe(true);
    await begun.check({ restorePoint: { at, until } });
    expect(await begun.panics()).toEqual([]);
  }, 600_000);
});
