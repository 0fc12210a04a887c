import { describe, expect, it } from 'vitest';
import { applySeal } from '../../../../src/commands/seal/native/apply.ts';
import type { SealConsent, SealPlan } from '../../../../src/commands/seal/native/draft.ts';
import { planSeal } from '../../../../src/commands/seal/native/plan.ts';
import { PortError } from '../../../../src/core/errors.ts';
import { logletId } from '../../../../src/core/ids.ts';
import { lastSegment } from '../../../../src/core/native/chain.ts';
import type { Cluster } from '../../../../src/engines/native/cluster.ts';
import { observeSeal } from '../../../../src/engines/native/registers/seal.ts';
import type { Journal } from '../../../../src/runs/journal.ts';
import { LOG, payloads, TestCluster, texts, type World } from '../../../support/cluster.ts';
import { around } from '../../../support/faults.ts';
import { aJournal, killBefore, killedEverywhere } from '../../../support/journals.ts';
import { operationsOn } from '../../../support/recovery.ts';

const LOSS: SealConsent = { acceptLoss: new Set([LOG]), metaStoreDown: false };

async function sealPlan(ops: Cluster, consent: Partial<SealConsent> = {}, id?: string): Promise<SealPlan> {
  const request = { logId: LOG, ...(id !== undefined && { logletId: logletId(id) }) };
  return planSeal({
    cluster: { id: ops.clusterId, name: ops.name },
    state: await observeSeal(ops, request),
    consent: { acceptLoss: new Set(), metaStoreDown: false, ...consent },
  });
}

/**
 * Builds a log with `majority` durability whose last nodeset has lost a majority. One of the lost members
 * lacks the last entry.
 */
async function beyondQuorum(world: World = {}): Promise<TestCluster> {
  const cluster = await TestCluster.start({ durability: { kind: 'majority' }, ...world });
  const client = cluster.client();
  await client.append(payloads('a', 'b'));
  const sequencer = await cluster.sequencer();
  const [first] = (await cluster.members()).filter((member) => member !== sequencer);
  first?.kill();
  await client.append(payloads('late'));
  sequencer.kill();
  return cluster;
}

function withoutMetaStore(ops: Cluster): Cluster {
  const metaStore = around(ops.metaStore, () => {
    throw new PortError('unavailable', { subject: 'metastore', message: 'it is down' });
  });
  return { ...ops, metaStore };
}

describe('seal', () => {
  it('seals a loglet with one survivor under `all`, at the tail of that survivor', async () => {
    const cluster = await TestCluster.start();
    await cluster.client().append(payloads('a', 'b'));
    const [first, second] = await cluster.members();
    first?.kill();
    second?.kill();
    const ops = operationsOn(cluster);
    const plan = await sealPlan(ops);
    expect(plan).toMatchObject({ decision: 'apply', sealable: true, lossesUntilUnsealable: 1, tail: 2n });
    const result = await applySeal({ cluster: ops, plan, journal: aJournal(ops) });
    expect(result).toMatchObject({ tail: 2n, underReplicated: true });
    expect(await sealPlan(ops)).toMatchObject({ decision: 'nothing to do' });
  });

  it('does not seal the loglet while it only makes a plan', async () => {
    const cluster = await TestCluster.start();
    await sealPlan(operationsOn(cluster));
    const appended = await cluster.client().append(payloads('a'));
    expect(appended).toMatchObject({ outcome: 'acknowledged' });
  });

  it('keeps the end set by an accepted loss, even when the servers with more entries are back', async () => {
    const cluster = await TestCluster.start();
    await cluster.client().append(payloads('a', 'b'));
    await cluster.acceptLoss(1n);
    const ops = operationsOn(cluster);
    const plan = await sealPlan(ops);
    expect(plan).toMatchObject({ decision: 'apply', tail: 1n, committed: 1n });
    expect(await applySeal({ cluster: ops, plan, journal: aJournal(ops) })).toMatchObject({ tail: 1n });
  });

  it('refuses to accept a loss when too few servers remain to continue the log', async () => {
    const nextRules = [{ durability: { kind: 'majority' }, minNodesetSize: 2, minZones: 0 } as const];
    const cluster = await beyondQuorum({ nextRules });
    const members = await cluster.members();
    for (const server of cluster.servers.values()) if (!members.includes(server)) server.kill();
    const plan = await sealPlan(operationsOn(cluster), LOSS);
    expect(plan).toMatchObject({ decision: 'refuse', needs: [], given: [] });
    expect(plan.problems.join(' ')).toContain('Start more servers first');
  });

  it('needs consent without a seal quorum, and records the loss at the position where the next loglet starts', async () => {
    const cluster = await beyondQuorum();
    const ops = operationsOn(cluster);
    const refused = await sealPlan(ops);
    expect(refused).toMatchObject({ decision: 'refuse', sealable: false, needs: [`--accept-loss ${LOG}`] });
    expect(refused.wouldSettle.length).toBeGreaterThan(0);
    const plan = await sealPlan(ops, LOSS);
    expect(plan.decision).toBe('apply');
    const result = await applySeal({ cluster: ops, plan, journal: aJournal(ops) });
    expect(result.lossFrom).toBe(3n);
    const chain = await cluster.metaStore.get(LOG);
    expect(chain && lastSegment(chain).loss).toMatchObject({ from: 3n });
    const next = await cluster.client().reconfigure();
    expect(lastSegment(next.chain).start).toBe(3n);
    expect(await texts(cluster.client())).toEqual(['a', 'b', 'late']);
  });

  it('records the loss at the planned position when the survivor is behind the trim point', async () => {
    const cluster = await TestCluster.start({ durability: { kind: 'majority' } });
    const client = cluster.client();
    await client.append(payloads('a'));
    const sequencer = await cluster.sequencer();
    const [behind, other] = (await cluster.members()).filter((member) => member !== sequencer);
    behind?.kill();
    await client.append(payloads('b', 'c', 'd'));
    await client.trim(3n);
    sequencer.kill();
    other?.kill();
    await behind?.restart();
    const ops = operationsOn(cluster);
    const plan = await sealPlan(ops, LOSS);
    const { lossFrom } = await applySeal({ cluster: ops, plan, journal: aJournal(ops) });
    expect({ shown: plan.tail, recorded: lossFrom }).toEqual({ shown: 3n, recorded: 3n });
  });

  it('rejects the plan when a survivor has become unreachable and more entries would be lost than were accepted', async () => {
    const cluster = await TestCluster.start({ durability: { kind: 'majority' }, nodesetSize: 5 });
    const sequencer = await cluster.sequencer();
    const [behind, ahead, ...lost] = (await cluster.members()).filter((member) => member !== sequencer);
    behind?.kill();
    await cluster.client().append(payloads('only some have it'));
    for (const member of [sequencer, ...lost]) member.kill();
    behind?.restart();
    const ops = operationsOn(cluster);
    const plan = await sealPlan(ops, LOSS);
    expect(plan).toMatchObject({ decision: 'apply', tail: 1n });
    ahead?.kill();
    await expect(applySeal({ cluster: ops, plan, journal: aJournal(ops) })).rejects.toMatchObject({
      code: 'E_PLAN_OUT_OF_DATE',
    });
    const chain = await cluster.metaStore.get(LOG);
    expect(chain && lastSegment(chain).loss).toBeUndefined();
  });

  it('records no loss when it is resumed after the unreachable servers have returned', async () => {
    const cluster = await beyondQuorum();
    const ops = operationsOn(cluster);
    const plan = await sealPlan(ops, LOSS);
    const apply = (journal: Journal) => applySeal({ cluster: ops, plan, journal });
    const resumed = await killBefore(ops, 'record the loss', apply);
    for (const { id, state } of plan.members) if (state === 'silent') cluster.server(id).restart();
    await expect(apply(resumed)).rejects.toMatchObject({ code: 'E_PLAN_OUT_OF_DATE' });
    const chain = await cluster.metaStore.get(LOG);
    expect(chain && lastSegment(chain).loss).toBeUndefined();
  });

  it('refuses to apply when the seal quorum was lost after planning, and names the servers needed', async () => {
    const cluster = await TestCluster.start({ durability: { kind: 'majority' } });
    const ops = operationsOn(cluster);
    const plan = await sealPlan(ops);
    for (const member of (await cluster.members()).slice(0, 2)) member.kill();
    await expect(applySeal({ cluster: ops, plan, journal: aJournal(ops) })).rejects.toMatchObject({
      code: 'E_UNSEALABLE',
      context: { wouldSettle: expect.arrayContaining([expect.any(Array)]) },
    });
  });

  it('refuses while the MetaStore is down, unless --metastore-down is given', async () => {
    const cluster = await TestCluster.start();
    await cluster.client().append(payloads('a'));
    const ops = withoutMetaStore(operationsOn(cluster));
    const refused = await sealPlan(ops);
    expect(refused).toMatchObject({
      decision: 'refuse',
      needs: ['--metastore-down'],
      chain: { from: 'loglets and caches' },
    });
    const plan = await sealPlan(ops, { metaStoreDown: true });
    expect(await applySeal({ cluster: ops, plan, journal: aJournal(ops) })).toMatchObject({ tail: 1n });
    // Once the MetaStore is back, the log continues from the sealed tail.
    const next = await cluster.client().reconfigure();
    expect(lastSegment(next.chain).start).toBe(1n);
  });

  it('rejects the plan as out of date when another client has reconfigured the log', async () => {
    const cluster = await TestCluster.start();
    const ops = operationsOn(cluster);
    const plan = await sealPlan(ops);
    await cluster.client().reconfigure();
    await expect(applySeal({ cluster: ops, plan, journal: aJournal(ops) })).rejects.toMatchObject({
      code: 'E_PLAN_OUT_OF_DATE',
    });
    const appended = await cluster.client().append(payloads('a'));
    expect(appended).toMatchObject({ outcome: 'acknowledged' });
  });

  it('does not change the end of an earlier loglet', async () => {
    const cluster = await TestCluster.start();
    await cluster.client().append(payloads('a'));
    const first = (await cluster.metaStore.get(LOG))?.segments[0]?.logletId;
    await cluster.client().reconfigure();
    const plan = await sealPlan(operationsOn(cluster), {}, first);
    expect(plan).toMatchObject({ place: 'earlier', tail: 1n, decision: 'nothing to do' });
  });
});

describe.each([
  { name: 'one member lost', start: startWithOneLost, consent: {} },
  { name: 'quorum lost, data loss accepted', start: beyondQuorum, consent: LOSS },
])('a seal that is killed and resumed ($name)', ({ start, consent }) => {
  it.each([false, true])(
    'ends in the same state when killed at any call (the last call took effect: %s)',
    async (happens) => {
      const story = {
        start,
        plan: (ops: Cluster) => sealPlan(ops, consent),
        apply: (ops: Cluster, plan: SealPlan, journal: ReturnType<typeof aJournal>) =>
          applySeal({ cluster: ops, plan, journal }),
        end: endOf,
      };
      const { ends, calls } = await killedEverywhere(story, happens);
      expect(calls).toBeGreaterThan(5);
      expect([...ends]).toHaveLength(1);
    },
  );
});

async function startWithOneLost(): Promise<TestCluster> {
  const cluster = await TestCluster.start();
  await cluster.client().append(payloads('a', 'b'));
  (await cluster.sequencer()).kill();
  return cluster;
}

/** Returns the state of the register, and the state of the last loglet on every running member. */
async function endOf(cluster: TestCluster): Promise<unknown> {
  const chain = await cluster.metaStore.get(LOG);
  const id = chain && lastSegment(chain).logletId;
  const members = (await cluster.members()).filter((member) => member.running);
  const states = await Promise.all(
    members.map(async (member) => {
      const answer = (await member.states(id === undefined ? [] : [id]))[0]?.answer;
      return answer?.ok ? [member.serverId, answer.value.sealed, answer.value.localTail] : [member.serverId];
    }),
  );
  return { version: chain?.version, loss: chain && lastSegment(chain).loss, states };
}
