import { expect, test } from 'vitest';
import { assess } from '../../../src/commands/assess/native.ts';
import { nextAfterAssess } from '../../../src/commands/assess/text.ts';
import { rebuildText } from '../../../src/commands/rebuild-metastore/native/text.ts';
import { encodeRegister } from '../../../src/core/codec/chain.ts';
import { type Chain, identityOf, lastSegment } from '../../../src/core/native/chain.ts';
import { observeReconfigure } from '../../../src/engines/native/reconfigure/observe.ts';
import { changeChain } from '../../../src/engines/native/registers/currentRegister.ts';
import { storesOf } from '../../../src/log/loglets/kinds.ts';
import type { MetaStore } from '../../../src/log/metaStore.ts';
import { withMethods } from '../../../src/system/ports.ts';
import { LOG, payloads, TestCluster, texts } from '../../support/cluster.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { applied, operationsOn, planned } from '../../support/recovery.ts';

const TOO_LARGE = { code: 'E_CHAIN_TOO_LARGE', message: expect.stringContaining('--max-request-bytes') };

async function setUp() {
  const cluster = await TestCluster.start({
    nextRules: [{ durability: { kind: 'all' }, minNodesetSize: 2, minZones: 0 }],
  });
  await cluster.client().append(payloads('a', 'b'));
  const chain = (await cluster.metaStore.get(LOG)) as Chain;
  /**
   * Returns a view of the MetaStore with a size limit such that the chain uses the fraction `share` of it.
   */
  const filledTo = (share: number): MetaStore => {
    const bytes = Math.round(encodeRegister(LOG, chain, 0).length / share);
    const description = { ...cluster.metaStore.description, registerLimit: { of: 'etcd', bytes } as const };
    return { ...operationsOf(cluster.metaStore), description };
  };
  const isSealed = async (): Promise<boolean> => {
    const { copies } = await storesOf(lastSegment(chain), cluster.servers).states();
    return copies.some(({ state }) => state.sealed);
  };
  return { cluster, chain, filledTo, isSealed };
}

function operationsOf(store: MetaStore): Omit<MetaStore, 'description'> {
  const bound = withMethods(store, {});
  const { get, list, marks, compareAndSet, proveWritable, history, getRestore, health, close } = bound;
  return { get, list, marks, compareAndSet, proveWritable, history, getRestore, health, close };
}

test('assess warns once a register uses half of the size limit, and reports a full register as critical', async () => {
  const { cluster, filledTo } = await setUp();
  const severities = async (share: number) => {
    const { findings } = await assess(operationsOn(cluster, { metaStore: filledTo(share) }));
    return findings.filter(({ code }) => code === 'REGISTER_FILLING').map(({ severity }) => severity);
  };
  expect(await severities(0.4)).toEqual([]);
  expect(await severities(0.6)).toEqual(['warning']);
  expect(await severities(0.9)).toEqual(['critical']);
});

test('neither a plan nor a client seals a log whose register is full', async () => {
  const { cluster, filledTo, isSealed } = await setUp();
  const metaStore = filledTo(0.9);
  const plan = observeReconfigure(operationsOn(cluster, { metaStore }), LOG, {});
  await expect(plan).rejects.toMatchObject(TOO_LARGE);
  await expect(cluster.client({ metaStore }).reconfigure({})).rejects.toMatchObject(TOO_LARGE);
  expect(await isSealed()).toBe(false);
  await cluster.client({ metaStore: filledTo(0.6) }).reconfigure({});
  expect(await texts(cluster.client())).toEqual(['a', 'b']);
});

test('rejects a change to the chain that would leave no room for the next segment', async () => {
  const { cluster, chain, filledTo } = await setUp();
  const dismissed = Array.from({ length: 30 }, () => lastSegment(chain).logletId);
  const change = { effect: '', next: (held: Chain): Chain => ({ ...held, dismissed }) };
  const ops = operationsOn(cluster, { metaStore: filledTo(0.6) });
  await expect(changeChain(ops, LOG, change)).rejects.toMatchObject(TOO_LARGE);
  expect(identityOf((await cluster.metaStore.get(LOG)) as Chain)).toEqual(identityOf(chain));
});

test('a rebuild that would not fit is refused before the fence, and succeeds in another MetaStore', async () => {
  const { cluster, filledTo, isSealed } = await setUp();
  const [member] = await cluster.members();
  member?.kill();
  cluster.metaStore.lose();
  const ops = operationsOn(cluster);
  const small = filledTo(0.9);
  const refused = await planned(ops, { into: small });
  expect(refused.logs).toMatchObject([{ decision: 'refuse', needs: [], tooLarge: expect.any(String) }]);
  expect(rebuildText(refused)).toContain('--into');
  await expect(applied(ops, refused, { into: small })).rejects.toMatchObject(TOO_LARGE);
  expect(await isSealed()).toBe(false);

  const into = new MemoryMetaStore();
  const plan = await planned(ops, { into });
  expect(plan.generation.number).toBe(refused.generation.number);
  expect(await applied(ops, plan, { into })).toMatchObject([{ verdict: 'proven', writable: true }]);
  expect(await texts(cluster.client({ metaStore: into }))).toEqual(['a', 'b']);
});

test('the next step for a filling register deletes no entry', async () => {
  const { cluster, filledTo } = await setUp();
  const assessment = await assess(operationsOn(cluster, { metaStore: filledTo(0.6) }));
  const findings = assessment.findings.filter(({ code }) => code === 'REGISTER_FILLING');
  const next = nextAfterAssess({ ...assessment, findings, next: findings[0].next && assessment.next });
  expect(next).toMatch(/^resolve REGISTER_FILLING\. Raise/);
  expect(next).not.toMatch(/trim/i);
});
