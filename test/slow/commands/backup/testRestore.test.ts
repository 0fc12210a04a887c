import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Chain, identityOf } from '../../../../src/core/native/chain.ts';
import {
  type TestRestoreResult,
  testRestore,
  testRestoreResultSchema,
} from '../../../../src/engines/native/backup/testSnapshots.ts';
import { requireNative } from '../../../../src/engines/native/restore/choosePoint.ts';
import { openFileRepository } from '../../../../src/repository/backends/file.ts';
import { LogArchive } from '../../../../src/repository/native/data/logArchive.ts';
import { Snapshots } from '../../../../src/repository/native/snapshots/snapshots.ts';
import { RestorePoints } from '../../../../src/repository/restorePoints.ts';
import { silentReporter } from '../../../../src/system/ports.ts';
import { CliSandbox } from '../../../support/cli.ts';
import { CLUSTER_ID, LOG, payloads, TestCluster } from '../../../support/cluster.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { MemoryRepository } from '../../../support/memory/repository.ts';
import { HAS_OTHER_ACCOUNT } from '../../../support/otherAccount.ts';
import { collect } from '../../../support/snapshots.ts';

describe('backups test-restore on real processes', () => {
  let sandbox: CliSandbox;
  beforeAll(async () => {
    sandbox = await CliSandbox.up('--servers', '3', '--repo', 'file:///REPO');
    await sandbox.must(0, 'sandbox', 'load', '--log', '1', '--entries', '30', '--reconfigure-every', '10');
    await sandbox.must(0, 'backup', '--no-data');
  });
  afterAll(() => sandbox.down());

  async function restored(code: number, ...ids: string[]): Promise<TestRestoreResult> {
    const printed = await sandbox.json(code, 'backups', 'test-restore', '--no-data', ...ids);
    testRestoreResultSchema.parse(printed);
    return printed as unknown as TestRestoreResult;
  }

  it('confirms that the newest snapshot matches the live register', async () => {
    const { logs, verdict } = await restored(0);
    expect(verdict).toBe('ok');
    expect(logs).toMatchObject([{ logId: '1', restored: true, register: 'same', segments: 3, confirmed: 3 }]);
  });

  it('reports an older snapshot as behind', async () => {
    const { logs } = await restored(3, '1:1');
    expect(logs).toMatchObject([{ version: 1, restored: true, register: 'behind', behind: 2 }]);
  });

  it('fails for a point of an earlier release that lacks live entries, which verify names', async () => {
    const { repository } = await sandbox.json(0, 'restore-point', 'create', '--name', 'whole');
    const points = new RestorePoints(await openFileRepository(String(repository)));
    const { digest: _, ...point } = requireNative(await points.find('whole'));
    const logs = point.logs.map((log) => ({ ...log, from: 10n, segments: log.segments.slice(1) }));
    await points.write({ ...point, id: '0'.repeat(26), name: 'short', writtenBy: 'vlog-dr 0.5.0', logs });
    expect(await sandbox.json(3, 'restore-point', 'verify')).toMatchObject({
      ok: false,
      doubtful: [{ name: 'short' }],
    });
    expect(await sandbox.json(0, 'restore-point', 'verify', 'whole')).not.toHaveProperty('doubtful');
    // A follower runs this command for its scheduled test.
    expect(await sandbox.json(4, 'backups', 'test-restore', '--record')).toMatchObject({
      logs: [{ liveEnd: '30' }],
      problems: ['The live log 1 has positions 0 to 10, but the point lacks them.'],
    });
  });

  it.skipIf(!HAS_OTHER_ACCOUNT)(
    'lets the check command, but no other account, reach the temporary server',
    async () => {
      const check = `
      url=$(grep -o '"url":"[^"]*' "$VLOG_DR_CONFIG" | cut -d '"' -f 4)
      case $url in unix:*) set -- --unix-socket "\${url#unix:}" http://localhost ;; *) set -- "$url" ;; esac
      curl -q --noproxy '*' -s "$@" &&
        ! setpriv --reuid 65534 --regid 65534 --clear-groups curl -q --noproxy '*' -s "$@"`;
      await sandbox.must(0, 'backups', 'test-restore', '--point', 'whole', '--check', check);
    },
  );

  it('restores the snapshot and reports the register as unknown when the MetaStore is down', async () => {
    await sandbox.must(0, 'sandbox', 'kill', 'm1');
    const { logs } = await restored(3);
    expect(logs).toMatchObject([{ restored: true, register: 'unknown', confirmed: 3 }]);
    expect(await sandbox.json(0, 'backups', 'test-restore', '--point', 'whole')).toMatchObject({
      warnings: [expect.stringContaining('not compared')],
    });
  });
});

describe('a test restore reports a mismatch when', () => {
  async function lived() {
    const cluster = await TestCluster.start();
    for (let round = 0; round < 2; round += 1) {
      await cluster.client().append(payloads('a'));
      await cluster.client().reconfigure();
    }
    const repository = new MemoryRepository();
    const { clock, random, servers, metaStore } = cluster;
    const snapshots = new Snapshots({
      repository,
      clusterId: CLUSTER_ID,
      clock,
      random,
      writtenBy: 'a test',
    });
    const chains = await collect(metaStore.history(LOG));
    const run = (live: MemoryMetaStore) =>
      testRestore({
        deps: {
          metaStore: live,
          snapshots,
          reporter: silentReporter,
          logServers: servers,
          archive: new LogArchive({ repository, clusterId: CLUSTER_ID }),
        },
        into: new MemoryMetaStore(),
        clock,
      });
    return { cluster, snapshots, chains, run };
  }

  it('the MetaStore is older than the snapshot', async () => {
    const { chains, snapshots, run } = await lived();
    for (const chain of chains) await snapshots.ensureSnapshot(chain);
    const old = new MemoryMetaStore();
    await old.compareAndSet(LOG, undefined, chains[0] as Chain);
    expect(await run(old)).toMatchObject({ verdict: 'mismatch', logs: [{ register: 'backwards' }] });
  });

  it('the loglets differ from the snapshot, even if the MetaStore agrees with it', async () => {
    const { chains, snapshots, run } = await lived();
    const [first, second, third] = chains as [Chain, Chain, Chain];
    const forged: Chain = {
      ...third,
      segments: third.segments.map((one, index) =>
        index === 0 ? { ...one, durability: { kind: 'majority' } } : one,
      ),
    };
    for (const chain of [first, second, forged]) await snapshots.ensureSnapshot(chain);
    const live = new MemoryMetaStore();
    await live.compareAndSet(LOG, undefined, forged);
    expect(identityOf(forged)).not.toEqual(identityOf(third));
    const result = await run(live);
    expect(result).toMatchObject({ verdict: 'mismatch', logs: [{ register: 'same', confirmed: 2 }] });
  });
});
