import { beforeEach, describe, expect, it } from 'vitest';
import type { Files } from '../../../../src/cli/app.ts';
import { typedIn } from '../../../../src/cli/typed.ts';
import { assess } from '../../../../src/commands/assess/native.ts';
import { applyDismiss, planDismiss } from '../../../../src/commands/log/dismissal.ts';
import { nextForRebuild } from '../../../../src/commands/rebuild-metastore/native/advice.ts';
import { applyRebuild } from '../../../../src/commands/rebuild-metastore/native/apply.ts';
import { planRebuild } from '../../../../src/commands/rebuild-metastore/native/plan.ts';
import { observeAndPlan } from '../../../../src/commands/restore/native/log/plan.ts';
import { observeRetire } from '../../../../src/commands/retire/apply.ts';
import { planRetire } from '../../../../src/commands/retire/plan.ts';
import { crc32c } from '../../../../src/core/codec/common.ts';
import { decodeExportedLine } from '../../../../src/core/codec/exportedEntry.ts';
import { DrError } from '../../../../src/core/errors.ts';
import { type LogId, type LogletId, logId, recoveryId, type ServerId } from '../../../../src/core/ids.ts';
import type { Chain } from '../../../../src/core/native/chain.ts';
import { NO_CONSENT } from '../../../../src/core/native/reconstruct/consent.ts';
import type { Cluster } from '../../../../src/engines/native/cluster.ts';
import { observe } from '../../../../src/engines/native/observe/observe.ts';
import { LogArchive } from '../../../../src/repository/native/data/logArchive.ts';
import { CLUSTER_ID, LOG, payloads, TestCluster, texts } from '../../../support/cluster.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { memoryJournal } from '../../../support/memoryJournal.ts';
import { applied, operationsOn, planned } from '../../../support/recovery.ts';
import { replaceDisk } from '../../../support/repairs.ts';

let cluster: TestCluster;
let ops: Cluster;
/** The old copy of the register, which the second control plane has extended. */
let copy: MemoryMetaStore;
/** The first loglet of each side of the fork. */
let sides: { readonly left: LogletId; readonly right: LogletId };
/** The nodeset of the common loglet (`first` and `others`), and the remaining servers (`spare`). */
let places: Readonly<Record<'first' | 'others' | 'spare', ServerId[]>>;
/** The entry texts that were written to each export file. */
let files: Map<string, (string | undefined)[]>;

/**
 * Forks the log: two control planes of one generation extend it on disjoint servers. One server has seen
 * both.
 */
beforeEach(async () => {
  files = new Map();
  copy = new MemoryMetaStore();
  cluster = await TestCluster.start({
    servers: 7,
    nextRules: [{ durability: { kind: 'all' }, minNodesetSize: 3, minZones: 0 }],
  });
  ops = operationsOn(cluster);
  await cluster.client().append(payloads('common'));
  const before = await cluster.metaStore.get(LOG);
  if (before === undefined) throw new Error('no chain');
  await copy.compareAndSet(LOG, undefined, before);
  const [first, ...others] = (await cluster.members()).map(({ serverId }) => serverId) as [
    ServerId,
    ...ServerId[],
  ];
  const spare = [...cluster.servers.keys()].filter((id) => id !== first && !others.includes(id));
  const left = await extended(cluster.metaStore, others, { on: spare.slice(0, 3), text: 'left' });
  const right = await extended(copy, [first, ...spare.slice(0, 3)], {
    on: [...others, ...spare.slice(3)],
    text: 'right',
  });
  sides = { left, right };
  places = { first: [first], others, spare };
});

async function extended(
  metaStore: MemoryMetaStore,
  silent: readonly ServerId[],
  { on, text, log = LOG }: { readonly on: readonly ServerId[]; readonly text: string; readonly log?: LogId },
): Promise<LogletId> {
  for (const id of silent) cluster.server(id).kill();
  const client = cluster.client({ metaStore, logId: log });
  const { chain } = await client.reconfigure({ servers: on });
  await client.append(payloads(`${text} 1`, `${text} 2`));
  for (const id of silent) cluster.server(id).restart();
  return chain.segments.at(-1)?.logletId as LogletId;
}

const writeLines: Files['writeLines'] = async (file, lines) => {
  const entries = [];
  for await (const line of lines) {
    const decoded = decodeExportedLine(new TextEncoder().encode(line));
    entries.push(decoded.kind === 'entry' ? new TextDecoder().decode(decoded.payload) : undefined);
  }
  files.set(file, entries);
};

async function choosing(side: LogletId) {
  return planRebuild({
    observation: await observe(ops),
    clusterName: ops.name,
    consent: { ...NO_CONSENT, chosenSides: new Map([[LOG, side]]) },
    recoveryId: recoveryId(cluster.random.ulid()),
    setAsideDir: '/kept',
  });
}

async function choose(side: LogletId, write = writeLines) {
  const { journal } = memoryJournal({ runId: cluster.random.ulid(), clock: cluster.clock });
  const plan = await choosing(side);
  return applyRebuild({ cluster: ops, plan, into: cluster.metaStore, extra: {}, journal, writeLines: write });
}

const findings = async () =>
  (await assess(ops)).findings.filter(({ severity }) => severity !== 'info').map(({ code }) => code);

it('refuses a forked log unless a side is chosen, despite all other consents, and shows both sides', async () => {
  const consent = { acceptLoss: new Set([LOG]), acceptUnproven: new Set([LOG]), oldMetaStoreDestroyed: true };
  const plan = await planned(ops, { into: cluster.metaStore, consent });
  expect(plan.logs[0]?.sides.map(({ logletId }) => logletId).sort()).toEqual(
    [sides.left, sides.right].sort(),
  );
  await expect(applied(ops, plan, { into: cluster.metaStore })).rejects.toMatchObject({ code: 'E_FORK' });
});

it('retires no server until a side is chosen, because the server may hold the other side', async () => {
  const [holder] = places.spare.slice(3) as [ServerId];
  const observeHolder = () => observeRetire(ops, holder, { acceptLoss: new Set(), destroyed: false });
  await expect(observeHolder()).rejects.toMatchObject({ code: 'E_FORK' });
  await choose(sides.left);
  await cluster.client().reconfigure({ exclude: [holder] });
  expect(planRetire(await observeHolder()).decision).toBe('apply');
});

describe.each(['left', 'right'] as const)('choosing the %s side', (side) => {
  const other = side === 'left' ? 'right' : 'left';

  it('continues the log from that side and exports the other side to a file', async () => {
    const [result] = await choose(sides[side]);
    expect(result).toMatchObject({ writable: true });
    const client = cluster.client();
    await client.append(payloads('after'));
    expect(await texts(client)).toEqual(['common', `${side} 1`, `${side} 2`, 'after']);
    expect([...files.values()]).toEqual([[`${other} 1`, `${other} 2`]]);
    // Clients of the other control plane can no longer reconfigure the log.
    await expect(cluster.client({ metaStore: copy }).reconfigure()).rejects.toThrow(DrError);
  });

  it('yields the same chain from the loglets alone if the register is lost again', async () => {
    await choose(sides[side]);
    const before = await cluster.metaStore.get(LOG);
    const plan = await planned(ops);
    expect(plan.logs[0]).toMatchObject({ verdict: 'proven', decision: 'install' });
    expect(plan.logs[0]?.segments.map(({ logletId }) => logletId)).toEqual(
      before?.segments.map(({ logletId }) => logletId),
    );
  });

  it('reports the other side as abandoned until the operator dismisses it', async () => {
    await choose(sides[side]);
    expect(await findings()).toEqual(['ABANDONED']);
    const plan = await planDismiss(ops, { logId: LOG });
    expect(plan.loglets).toMatchObject([{ logletId: sides[other], from: 1n, acknowledged: 3n, to: 3n }]);
    const { journal } = memoryJournal({ runId: cluster.random.ulid(), clock: cluster.clock });
    await applyDismiss({ cluster: ops, plan, journal });
    expect(await findings()).toEqual([]);
    expect((await planDismiss(ops, { logId: LOG })).decision).toBe('nothing to do');
  });
});

it('changes nothing when the export file cannot be written', async () => {
  const before = await observe(ops);
  const full: Files['writeLines'] = async () => {
    throw new DrError('E_DISK', { message: 'No space.' });
  };
  await expect(choose(sides.left, full)).rejects.toMatchObject({ code: 'E_DISK' });
  expect(await observe(ops)).toEqual(before);
});

it('also exports entries that the other side accepted after the first export', async () => {
  const late: Files['writeLines'] = async (file, lines) => {
    await writeLines(file, lines);
    if (files.size === 1 && files.get(file)?.length === 2)
      await cluster.client({ metaStore: copy }).append(payloads('right 3'));
  };
  await choose(sides.left, late);
  expect([...files.values()]).toEqual([['right 1', 'right 2', 'right 3']]);
});

describe('a second forked log, with one side recorded only in the MetaStore copy', () => {
  const SECOND = logId('2');
  let hidden: ServerId[];

  beforeEach(async () => {
    const { first, others, spare } = places;
    const servers = [...first, ...others];
    const chain = await cluster.client({ logId: SECOND }).create({ clusterId: CLUSTER_ID, servers });
    await copy.compareAndSet(SECOND, undefined, chain);
    hidden = [...first, ...spare.slice(0, 3)].sort();
    // The visible side is created first and checks the spare servers. The only reason to doubt it is
    // therefore that the first log has forked.
    const seen = [...others, ...spare.slice(3)];
    await extended(cluster.metaStore, first, { on: seen, text: 'seen', log: SECOND });
    await extended(copy, seen, { on: spare.slice(0, 3), text: 'hidden', log: SECOND });
  });

  it('is unproven while the servers of that side are unreachable', async () => {
    for (const id of hidden) cluster.server(id).kill();
    const [, second] = (await choosing(sides.right)).logs;
    expect(second).toMatchObject({
      verdict: 'unproven',
      decision: 'refuse',
      needs: ['--accept-unproven 2'],
      problems: [{ kind: 'fork may be hidden', message: expect.stringMatching(/^Log 1 forked/) }],
      wouldSettle: hidden.map((id) => [id]),
    });
    for (const id of hidden) cluster.server(id).restart();
    expect((await choosing(sides.right)).logs[1]?.problems).toMatchObject([{ kind: 'fork' }]);
  });

  it('gets a suggested command that also repeats the choice for the first log', async () => {
    const next = nextForRebuild(await choosing(sides.right), typedIn(['rebuild-metastore']));
    expect(next).toContain(`--choose-side 1=${sides.right} --choose-side 2=`);
  });

  // If this log were deferred, the next rebuild would no longer see a fork and would report it as proven.
  it('is refused rather than deferred, even though it has no register', async () => {
    const chain = (await cluster.metaStore.get(LOG)) as Chain;
    cluster.metaStore.lose();
    await cluster.metaStore.compareAndSet(LOG, undefined, chain);
    for (const id of hidden) cluster.server(id).kill();
    expect((await choosing(sides.right)).logs).toMatchObject([
      { decision: 'install' },
      { decision: 'refuse' },
    ]);
  });
});

it('proves the chain of another log when the unreachable servers are too few to host a loglet', async () => {
  const servers = [...places.first, ...places.others];
  await cluster.client({ logId: logId('2') }).create({ clusterId: CLUSTER_ID, servers });
  for (const id of places.spare.slice(0, 2)) cluster.server(id).kill();
  expect((await choosing(sides.right)).logs[1]).toMatchObject({ verdict: 'proven', decision: 'install' });
});

it('does not offer the backup of the other side as the lost entries of the chosen side', async () => {
  await choose(sides.left);
  const archive = new LogArchive({ repository: cluster.repository, clusterId: CLUSTER_ID });
  const entries = payloads('right 1', 'right 2').map((payload, at) => ({
    position: BigInt(at + 1),
    payload,
    crc: crc32c(payload),
  }));
  await archive.putObject(LOG, sides.right, entries);
  for (const id of places.spare.slice(0, 3)) await replaceDisk(cluster, ops, id);
  const backedUp = { ...ops, archive };
  const plan = await observeAndPlan({ cluster: backedUp, archive }, LOG, new Set());
  expect(plan.segments[0]).toMatchObject({ logletId: sides.left, left: [{ from: 1n, to: 3n }] });
  expect.soft(plan.outsideChain).toBeUndefined();
  const { findings } = await assess(backedUp);
  expect(findings.map(({ next }) => String(next))).not.toContain(`vlog-dr restore ${LOG}`);
});
