import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { z } from 'zod';
import { backupResultSchema } from '../../../../src/commands/backup/results.ts';
import { toJson } from '../../../../src/core/codec/common.ts';
import { logId, recoveryId } from '../../../../src/core/ids.ts';
import type { Chain } from '../../../../src/core/native/chain.ts';
import { chainDigest, identityOf } from '../../../../src/core/native/chain.ts';
import * as results from '../../../../src/engines/common/backupReports.ts';
import { backupsVerifyResultSchema } from '../../../../src/engines/common/backupReports.ts';
import { backupNow } from '../../../../src/engines/native/backup/backupChains.ts';
import { diffBackups, listBackups, showBackup } from '../../../../src/engines/native/backup/listBackups.ts';
import { applyPrune, describePrune, planPruneBackups } from '../../../../src/engines/native/backup/prune.ts';
import { verifyBackups } from '../../../../src/engines/native/backup/verifyBackups.ts';
import type { BackedUpCluster } from '../../../../src/engines/native/cluster.ts';
import { openFileMetaStore } from '../../../../src/log/metastore/file.ts';
import { openFileRepository } from '../../../../src/repository/backends/file.ts';
import { documentKey, withDigest } from '../../../../src/repository/native/snapshots/format.ts';
import { Snapshots } from '../../../../src/repository/native/snapshots/snapshots.ts';
import type { Repository } from '../../../../src/repository/repository.ts';
import { silentReporter } from '../../../../src/system/ports.ts';
import { aChain, CLUSTER, chainVersions, extended } from '../../../support/chains.ts';
import { fixedParts } from '../../../support/snapshots.ts';

const LOG = logId('1');
const OTHER = logId('2');

describe('backups of a cluster', () => {
  let dir: string;
  let deps: BackedUpCluster;
  let repository: Repository;
  const chains = chainVersions(aChain(), 5);
  const other = aChain({ logId: OTHER });

  beforeEach(async () => {
    dir = await mkdtemp(join(tmpdir(), 'vlog-dr-backup-'));
    repository = await openFileRepository(pathToFileURL(join(dir, 'repository')).href);
    const snapshots = new Snapshots({ repository, ...fixedParts });
    deps = {
      metaStore: await openFileMetaStore({ dir: join(dir, 'metastore') }),
      snapshots,
      reporter: silentReporter,
    };
    for (const [index, chain] of chains.entries()) {
      const before = chains[index - 1];
      await deps.metaStore.compareAndSet(LOG, before && identityOf(before), chain);
    }
    await deps.metaStore.compareAndSet(OTHER, undefined, other);
  });
  afterEach(() => rm(dir, { recursive: true }));

  const withMetaStore = async (name: string): Promise<BackedUpCluster> => ({
    ...deps,
    metaStore: await openFileMetaStore({ dir: join(dir, name) }),
  });
  const keyOf = (chain: Chain) => documentKey(CLUSTER, { ...chain, logId: chain.logId });
  const kinds = async () =>
    (await verifyBackups(deps)).logs.flatMap(({ problems }) => problems.map(({ kind }) => kind));
  /** Checks that the JSON form of a value matches its schema. */
  const printed = (schema: z.ZodType, value: unknown) => schema.parse(JSON.parse(toJson(value)));

  test('save every log, every version that the MetaStore still has, and the configuration', async () => {
    const result = await backupNow(deps, { config: 'cluster: {}' });
    expect(result).toMatchObject({
      ok: true,
      config: 'saved',
      logs: [
        { logId: LOG, outcome: 'written', version: 5, added: [1, 2, 3, 4], gaps: [] },
        { logId: OTHER, outcome: 'written', version: 1, added: [] },
      ],
    });
    printed(backupResultSchema, result);
    expect(await deps.snapshots.loadConfig()).toMatchObject({ text: 'cluster: {}' });
    expect(await backupNow(deps)).toMatchObject({ logs: [{ outcome: 'there' }, { outcome: 'there' }] });
  });

  test('treat an empty MetaStore as lost, and keep the existing snapshots', async () => {
    await backupNow(deps);
    const empty = await withMetaStore('fresh');
    await expect(backupNow(empty)).rejects.toMatchObject({ code: 'E_METASTORE_LOST' });
    await expect(backupNow(empty, { logs: [LOG] })).rejects.toMatchObject({ code: 'E_METASTORE_LOST' });
    // The backups are intact. The loss of the MetaStore does not count as a problem with them.
    expect(await verifyBackups(empty)).toMatchObject({
      ok: true,
      logs: [
        { register: 'lost', problems: [] },
        { register: 'lost', problems: [] },
      ],
    });
  });

  test('skip every log if one register has been rolled back', async () => {
    await backupNow(deps, { logs: [LOG] });
    const old = await withMetaStore('old');
    await old.metaStore.compareAndSet(LOG, undefined, chains[1] as Chain);
    await old.metaStore.compareAndSet(OTHER, undefined, other);
    await expect(backupNow(old)).rejects.toMatchObject({ code: 'E_METASTORE_LOST' });
    expect(await verifyBackups(old, { logs: [LOG] })).toMatchObject({
      ok: true,
      logs: [{ register: 'backwards' }],
    });
    expect(await deps.snapshots.newest(OTHER)).toBeUndefined();
  });

  test('fail for an unknown log instead of skipping it', async () => {
    await expect(backupNow(deps, { logs: [logId('9')] })).rejects.toMatchObject({ code: 'E_UNKNOWN_LOG' });
  });

  test('refuse a log whose history has diverged, but still save the other logs', async () => {
    const forked = { ...(chains[4] as Chain), trimPoint: 1n };
    for (const chain of [...chains.slice(0, 4), forked]) await deps.snapshots.ensureSnapshot(chain);
    const result = await backupNow(deps);
    expect(result).toMatchObject({
      ok: false,
      logs: [{ outcome: 'refused', problem: { code: 'E_CONTRADICTION' } }, { outcome: 'written' }],
    });
    expect(result.logs[0]?.problem?.message).toContain('is not treated as a backup');
    expect(await deps.snapshots.newest(LOG)).toMatchObject({ document: { chain: forked } });
    printed(backupResultSchema, result);
  });

  test('refuse a register that was rolled back and then grew past the backup', async () => {
    await backupNow(deps);
    const forked = await withMetaStore('forked');
    let last = chains[1] as Chain;
    await forked.metaStore.compareAndSet(LOG, undefined, last);
    for (let grown = 0; grown < 5; grown += 1) {
      const next = extended(last, 77n);
      await forked.metaStore.compareAndSet(LOG, identityOf(last), next);
      last = next;
    }
    expect(last.version).toBeGreaterThan(5);
    expect(await backupNow(forked, { logs: [LOG] })).toMatchObject({
      ok: false,
      logs: [{ outcome: 'refused', problem: { code: 'E_CONTRADICTION' } }],
    });
    expect(await deps.snapshots.newest(LOG)).toMatchObject({ document: { version: 5 } });
    expect((await verifyBackups(forked)).logs[0]).toMatchObject({ register: 'differs' });
  });

  test('record the versions that the MetaStore no longer has as gaps', async () => {
    const short = await withMetaStore('short');
    await short.metaStore.compareAndSet(LOG, undefined, chains[3] as Chain);
    expect(await backupNow(short)).toMatchObject({ ok: true, logs: [{ version: 4, gaps: [1, 2, 3] }] });
    expect(await verifyBackups(short)).toMatchObject({
      ok: true,
      logs: [{ gaps: 3, snapshots: 1, problems: [] }],
    });
  });

  test('are described correctly by list, show and diff', async () => {
    await backupNow(deps);
    const list = await listBackups(deps);
    expect(list.snapshots.map(({ logId: log, version, state }) => [log, version, state])).toEqual([
      ...[1, 2, 3, 4, 5].map((version) => ['1', version, 'sound']),
      ['2', 1, 'sound'],
    ]);
    printed(results.backupsListResultSchema, list);
    const ids = ['1', '1:5', list.snapshots[4]?.id ?? ''];
    for (const id of ids) {
      const shown = await showBackup(deps, id);
      expect(shown).toMatchObject({ version: 5, document: { kind: 'snapshot', version: 5 } });
      printed(results.backupsShowResultSchema, shown);
    }
    const diff = await diffBackups(deps, { from: '1:4', to: '1' });
    expect(diff.changes.map(({ change }) => change)).toEqual(['segmentEnded', 'segmentAdded']);
    printed(results.backupsDiffResultSchema, diff);
    for (const id of ['1:77', '9', 'a:b:c', ''])
      await expect(showBackup(deps, id)).rejects.toMatchObject({ code: 'E_UNKNOWN_LOG' });
  });

  test('pass verification across a fence and a recovery', async () => {
    await backupNow(deps);
    const recovery = { number: 2, recoveryId: recoveryId('01JAAAAAAAAAAAAAAAAAAAAAAA') };
    await deps.snapshots.fence(LOG, recovery);
    const rebuilt = { ...(chains[4] as Chain), generation: recovery, version: 1005, generationStart: 1005 };
    await deps.metaStore.compareAndSet(LOG, identityOf(chains[4] as Chain), rebuilt);
    await backupNow(deps);
    const verdict = await verifyBackups(deps);
    expect(verdict).toMatchObject({ ok: true, logs: [{ snapshots: 6, register: 'same' }, { snapshots: 1 }] });
    printed(backupsVerifyResultSchema, verdict);
    expect((await listBackups(deps)).fences).toMatchObject([{ version: 6, recovery }]);
  });

  describe('verify finds', () => {
    beforeEach(() => backupNow(deps));

    test('a flipped bit', async () => {
      const key = keyOf(chains[2] as Chain);
      const bytes = (await repository.get(key)) as Uint8Array;
      bytes[200] = (bytes[200] ?? 0) ^ 1;
      await repository.put(key, bytes);
      expect(await kinds()).toEqual(['damaged']);
    });

    test('a deleted version in the middle', async () => {
      await repository.delete(keyOf(chains[2] as Chain));
      expect(await kinds()).toEqual(['hole', 'linkBroken']);
    });

    test('a forged version with valid digests of its own', async () => {
      const forged = { ...(chains[2] as Chain), retired: [] as Chain['retired'], trimPoint: 1n };
      const { digest: _, ...document } = await deps.snapshots.read({ ...forged, logId: LOG });
      const resigned = withDigest({ ...document, chain: forged, chainDigest: chainDigest(forged) });
      await repository.put(keyOf(forged), new TextEncoder().encode(toJson(resigned)));
      expect(await kinds()).toEqual(['linkBroken']);
    });

    test('a newest version that rewrites an earlier segment', async () => {
      const fifth = chains[4] as Chain;
      const [first, ...rest] = fifth.segments;
      const forged = {
        ...fifth,
        segments: [{ ...first, durability: { kind: 'majority' } }, ...rest],
      } as Chain;
      const { digest: _, ...document } = await deps.snapshots.read({ ...fifth, logId: LOG });
      const resigned = withDigest({ ...document, chain: forged, chainDigest: chainDigest(forged) });
      await repository.put(keyOf(forged), new TextEncoder().encode(toJson(resigned)));
      expect(await kinds()).toEqual(['rewritten', 'differs']);
    });
  });

  describe('prune', () => {
    beforeEach(() => backupNow(deps));

    test('deletes nothing until it is applied, and then only the oldest snapshots', async () => {
      const plan = await planPruneBackups(deps, { keep: 2 });
      expect((await listBackups(deps)).snapshots).toHaveLength(6);
      const result = await applyPrune(deps, plan);
      expect(result.logs.map(({ kept, deleted }) => [kept, deleted.length])).toEqual([
        [2, 3],
        [1, 0],
      ]);
      printed(results.backupsPruneResultSchema, result);
      expect((await listBackups(deps)).snapshots.map(({ version }) => version)).toEqual([4, 5, 1]);
      expect(await verifyBackups(deps)).toMatchObject({ ok: true });
      expect(describePrune(await planPruneBackups(deps, { keep: 2 }), { applied: false }).logs).toMatchObject(
        [{ deleted: [] }, { deleted: [] }],
      );
    });

    test('lets later backups succeed without recreating the pruned versions', async () => {
      await applyPrune(deps, await planPruneBackups(deps, { keep: 1 }));
      expect(await backupNow(deps)).toMatchObject({
        ok: true,
        logs: [{ outcome: 'there' }, { outcome: 'there' }],
      });
      expect((await listBackups(deps)).snapshots).toHaveLength(2);
    });

    test('skips a log that has a damaged snapshot', async () => {
      await repository.put(keyOf(chains[4] as Chain), new Uint8Array([1]));
      const plan = await planPruneBackups(deps, { keep: 1 });
      expect(plan.logs[0]).toMatchObject({ delete: [], skipped: expect.stringContaining('damaged') });
    });

    test('deletes nothing if the snapshot to be kept was damaged after planning', async () => {
      const plan = await planPruneBackups(deps, { keep: 1 });
      await repository.put(keyOf(chains[4] as Chain), new Uint8Array([1]));
      await expect(applyPrune(deps, plan)).rejects.toMatchObject({ code: 'E_BAD_SNAPSHOT' });
      expect((await listBackups(deps)).snapshots).toHaveLength(6);
    });

    test('rejects a keep count that is not a positive integer', async () => {
      for (const keep of [0, -1, 1.5, Number.NaN])
        await expect(planPruneBackups(deps, { keep })).rejects.toMatchObject({ code: 'E_USAGE' });
    });
  });
});
