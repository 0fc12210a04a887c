import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import type { BackupResult } from '../../../../src/commands/backup/results.ts';
import type { Assessment } from '../../../../src/core/findings/assessment.ts';
import type { ArchiveReport } from '../../../../src/core/restate/restore/archiveReport.ts';
import { NODES } from '../../../../src/core/restate/values.ts';
import { decodeNodes } from '../../../../src/engines/restate/format/decode.ts';
import { openFileRepository } from '../../../../src/repository/backends/file.ts';
import { RecordArchive } from '../../../../src/repository/restate/records/recordArchive.ts';
import { needs } from '../../../support/programs.ts';
import { DataFollowerProcess } from '../../../support/restate/dataFollower.ts';
import { configureSnapshots, keepSnapshotsInS3 } from '../../../support/restate/partitionSnapshots.ts';
import { shareSandbox } from '../../../support/restate/sharedSandbox.ts';
import type { RestateSandbox } from '../../../support/restate.ts';
import { readAll } from '../../../support/restateRecords.ts';

const hasSnapshots = needs('s3');
let sandbox: RestateSandbox;
let destination = '';
const followers: DataFollowerProcess[] = [];

beforeAll(async () => {
  if (hasSnapshots) destination = await keepSnapshotsInS3();
});
afterAll(() => {
  vi.unstubAllEnvs();
});
afterEach(async () => {
  for (const follower of followers.splice(0)) await follower.stop('SIGKILL');
});
shareSandbox(['builtin', '--repo', 'file:///REPO'], async (begun) => {
  sandbox = begun;
  if (hasSnapshots) await configureSnapshots(sandbox.cli.file('vlog-dr.yaml'), destination);
});

function follow(...flags: string[]): DataFollowerProcess {
  const follower = new DataFollowerProcess(sandbox.cli.file('vlog-dr.yaml'), ...flags);
  followers.push(follower);
  return follower;
}

async function openArchive(): Promise<RecordArchive> {
  const { repository } = await sandbox.cli.json<{ repository: string }>(0, 'backups', 'list');
  const nodes = decodeNodes((await sandbox.cluster.registers.get(NODES))?.bytes ?? Buffer.of());
  if (!nodes.ok) throw new Error(nodes.problem);
  return new RecordArchive(await openFileRepository(repository), nodes.value.fingerprint);
}

/** The bodies of a log's records by LSN, merged from all log-servers without the archiver's code. */
async function readFromNodes(logId: number): Promise<Map<bigint, string>> {
  const [{ logs }, { lsn: tail }] = await Promise.all([sandbox.chains(), sandbox.cluster.findTail(logId)]);
  const segments = logs.get(logId) ?? [];
  const bodies = new Map<bigint, string>();
  for (const [index, segment] of segments.entries()) {
    const to = (segments[index + 1]?.base ?? tail) - segment.base;
    if (segment.kind !== 'replicated' || to === 0n) continue;
    for (const name of sandbox.names) {
      const { records } = await sandbox.cluster.records.read(sandbox.address(name), {
        ...segment,
        from: 1n,
        to,
      });
      for (const { offset, body } of records)
        bodies.set(segment.base + offset - 1n, Buffer.from(body).toString('hex'));
    }
  }
  return bodies;
}

async function archiveFindings(): Promise<string[]> {
  const { findings } = JSON.parse((await sandbox.cli.run(['assess', '--json'])).stdout) as Assessment;
  return findings
    .filter(({ code }) => code.startsWith('ARCHIVE_'))
    .map(({ code, severity }) => `${code} ${severity}`);
}

test('the archive equals the logs after reconfigurations, a dead node, a killed follower and a second follower', async () => {
  const load = sandbox.startLoad();
  const first = follow();
  await first.until('base');
  await sandbox.until(load, 20);
  await sandbox.reconfigureAll();
  const second = follow();
  await sandbox.cli.must(0, 'sandbox', 'kill', 'n3');
  await sandbox.until(load, 20);
  await first.stop('SIGKILL');
  await sandbox.cli.must(0, 'sandbox', 'start', 'n3');
  await sandbox.until(load, 20);
  await second.until('history');
  await second.stop('SIGKILL');
  await sandbox.until(load, 20);
  await sandbox.applied();
  await sandbox.settled();
  const expected = await Promise.all(sandbox.logIds.map(readFromNodes));
  const { records } = await sandbox.cli.json<BackupResult>(0, 'backup', '--data');
  expect(records).toMatchObject({ history: 1, gaps: [], base: { id: first.seen('base')[0]?.id } });
  const reader = await (await openArchive()).open(1);
  for (const logId of sandbox.logIds) {
    const archived = (await readAll(reader, logId)).slice(0, expected[logId]?.size);
    expect(new Map(archived.map(({ lsn, body }) => [lsn, Buffer.from(body).toString('hex')]))).toEqual(
      expected[logId],
    );
  }
  expect(await sandbox.cli.json(0, 'backups', 'verify', '--data')).toMatchObject({
    restate: { restorable: [{ history: 1 }] },
  });
  expect(await archiveFindings()).toEqual([]);
});

test.runIf(hasSnapshots)(
  'a trim while no follower runs leaves a gap, the follower starts a new history, and a prune removes the old one',
  async () => {
    const load = sandbox.startLoad();
    await sandbox.until(load, 20);
    await sandbox.reconfigure(0);
    await sandbox.until(load, 10);
    await sandbox.applied();
    await sandbox.cluster.snapshotPartition(0);
    await sandbox.trim(0, (await sandbox.chains()).logs.get(0)?.at(-1)?.base ?? 0n);
    expect(await archiveFindings()).toContain('ARCHIVE_GAP critical');

    const follower = follow('--metrics-port', '0');
    expect(await follower.until('base')).toMatchObject({ history: 2 });
    expect(follower.seen('alarm')).toContainEqual(expect.objectContaining({ kind: 'archiveGap' }));
    expect(await follower.metric('archive_gaps_total')).toBe(1);
    expect(await follower.metric('archive_lag_seconds')).toBeLessThan(60);
    expect(await follower.stop()).toBe(3);
    expect(await archiveFindings()).toEqual(['ARCHIVE_GAP critical']);
    const list = (): Promise<{ archive: ArchiveReport }> => sandbox.cli.json(0, 'backups', 'list');
    expect((await list()).archive.restorable).toMatchObject([{ history: 1 }, { history: 2 }]);

    await sandbox.cli.json(0, 'backups', 'prune', '--older-than', '0', '--apply', '--yes');
    expect((await list()).archive).toMatchObject({
      histories: [{ number: 2 }],
      restorable: [{ history: 2 }],
    });
    await sandbox.cli.json(0, 'backups', 'verify', '--data');

    expect((await list()).archive.histories).toMatchObject([{ isFollowed: true }]);
    await sandbox.cli.must(2, 'backup', '--no-data', '--stop-following');
    await sandbox.cli.must(0, 'backup', '--stop-following');
    expect((await list()).archive.histories).toMatchObject([{ isFollowed: false }]);
    expect(await archiveFindings()).toEqual([]);
  },
);
