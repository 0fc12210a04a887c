import { beforeEach, describe, expect, test } from 'vitest';
import { planRegisters } from '../../../../../src/commands/rebuild-metastore/restate/plan.ts';
import {
  replanAndSave,
  type SavedInput,
} from '../../../../../src/commands/rebuild-metastore/restate/replan.ts';
import { savedStepSchema } from '../../../../../src/commands/rebuild-metastore/restate/schema.ts';
import { fillSteps } from '../../../../../src/commands/rebuild-metastore/restate/write.ts';
import type { RegisterSet, RegisterValue } from '../../../../../src/core/registerSet.ts';
import type { DigestRange } from '../../../../../src/core/restate/evidence.ts';
import { CHAINS, EPOCH_PREFIX, PARTITIONS } from '../../../../../src/core/restate/values.ts';
import type {
  NodeControl,
  RegisterKeep,
  RestateCluster,
} from '../../../../../src/engines/restate/cluster.ts';
import {
  encodeChains,
  encodeEpoch,
  encodePartitionTable,
} from '../../../../../src/engines/restate/format/encode.ts';
import { observeRestate } from '../../../../../src/engines/restate/observe/observe.ts';
import type { RegisterStore } from '../../../../../src/log/registerStore.ts';
import { runProcedure } from '../../../../../src/plans/steps.ts';
import { StepResult } from '../../../../../src/runs/step.ts';
import { memoryJournal } from '../../../../support/memoryJournal.ts';
import { REPLICATION, segment } from '../../../../support/restate/evidence.ts';
import { exists, registersOfThree, standingCluster } from '../../../../support/restate/standingCluster.ts';
import { VirtualClock } from '../../../../support/virtualClock.ts';

const EPOCH = `${EPOCH_PREFIX}0`;
const STATED = { nodes: [], plannedAt: 1_800_000_000, lost: ['n2', 'n3'] };
const EXTRA = { useRepository: false, backups: [], dataDirs: [], stated: STATED };

/** n2 and n3 are permanently lost. n1 keeps running, so its state can change. */
let now: { held: Record<number, readonly DigestRange[]>; tail: bigint };
let store: Map<string, RegisterValue>;
/** Concurrent changes by other writers. One runs just before each of our writes. */
let meanwhile: (() => unknown)[];
beforeEach(() => {
  meanwhile = [];
  now = { held: { 1: [exists(1n, 9n)] }, tail: 7n };
  const partitions = [{ id: 0, logId: 0, from: 0n, to: (1n << 64n) - 1n }];
  const table = encodePartitionTable({ version: 1, partitions, replication: REPLICATION });
  store = new Map([...registersOfThree(), [PARTITIONS, { version: 1, bytes: table }], [EPOCH, epoch(4)]]);
});

function epoch(version: number): RegisterValue {
  const value = { version, partitionId: 0, epoch: BigInt(version), replicaSet: [1, 2], currentVersion: 2 };
  return { version, bytes: encodeEpoch({ ...value, replication: REPLICATION }, 1n) };
}

function parts(): { name: string; cluster: RestateCluster; processControl: NodeControl } {
  const standing = standingCluster(now);
  const compareAndSet: RegisterStore['compareAndSet'] = async (key, expected, value) => {
    meanwhile.shift()?.();
    const current = store.get(key);
    if (expected !== current?.version) return { outcome: 'conflict', current };
    store.set(key, value);
    return { outcome: 'installed' };
  };
  const readAll = async (): Promise<RegisterSet> => new Map(store);
  const registers = { ...standing.registers, readAll, compareAndSet };
  const cluster = { ...standing, registers } as RestateCluster;
  return {
    name: 'lab',
    cluster,
    processControl: { controlledBy: 'operator', locations: [] } as unknown as NodeControl,
  };
}

/**
 * Makes a plan, applies `change` to the cluster, and then replans, as the command does before its first
 * write.
 */
async function planThen(change: () => unknown) {
  const consent = {
    acceptLoss: new Set(['0']),
    acceptUnproven: new Set<string>(),
    oldMetaStoreDestroyed: false,
    lost: new Set(STATED.lost),
  };
  const observation = await observeRestate(parts(), EXTRA);
  const { plan } = planRegisters({ command: 'rebuild-metastore', observation, consent, stated: STATED });
  expect(plan).toMatchObject({ decision: 'apply', logs: [{ loss: { lost: [{ from: 7n }] } }] });
  change();
  const saved: RegisterSet[] = [];
  const keep: RegisterKeep = {
    save: async (_, set) => String(saved.push(set) - 1),
    load: async (place) => saved[Number(place)] ?? new Map(),
  };
  const clock = new VirtualClock();
  const { journal } = memoryJournal({ runId: 'run', clock });
  const input = { ...parts(), extra: EXTRA, plan, journal, keep, clock };
  const found = await replanAndSave(input);
  return { found, saved, input: { ...input, ...found } };
}

function chains(version: number): RegisterValue {
  const logs = new Map([[0, [segment(0, 0, 1n)]]]);
  return { version, bytes: encodeChains({ version, logs, defaultReplication: REPLICATION }) };
}

describe('when the cluster changes between plan and apply', () => {
  test.each<[string, () => unknown, bigint]>([
    ['nothing happens', () => undefined, 7n],
    ['leaders are elected', () => store.set(EPOCH, epoch(9)), 7n],
    ['the chains are written again', () => store.set(CHAINS, chains(8)), 7n],
    ['more records turn out to have been acknowledged', () => Object.assign(now, { tail: 9n }), 9n],
  ])('updates the plan to the current state if %s', async (_, change, lostFrom) => {
    const { found, saved } = await planThen(change);
    expect(found.plan.registers.map(({ before }) => before)).toEqual(
      found.plan.registers.map(({ key }) => store.get(key)?.version ?? null),
    );
    expect(found.plan.logs[0]?.loss.lost).toEqual([{ from: lostFrom }]);
    expect(saved[0]?.get(CHAINS)?.version).toBeGreaterThan(store.get(CHAINS)?.version ?? 0);
  });

  test.each<[string, () => unknown, string]>([
    [
      'more records would be lost',
      () => Object.assign(now, { tail: 5n }),
      'log 0 would lose records starting at 5',
    ],
    [
      'a lost node answers',
      () => Object.assign(now.held, { 2: [exists(1n, 9n)] }),
      'n2 answers, so it is not lost.',
    ],
    ['the store is emptied', () => store.clear(), 'the metadata store is lost now'],
  ])('rejects the plan and gives the reason if %s', async (_, change, why) => {
    await expect(planThen(change)).rejects.toMatchObject({
      code: 'E_PLAN_OUT_OF_DATE',
      message: expect.stringContaining(why),
    });
  });
});

async function fill(input: SavedInput) {
  const kept = new StepResult(savedStepSchema);
  kept.optional = { plan: input.plan, keptAs: input.keptAs };
  return await runProcedure(
    { steps: fillSteps(kept, { describe: 'Fill.' }), result: () => kept.value },
    input,
  );
}

describe('when the cluster changes between the last observation and the write', () => {
  test('writes the later epoch without replanning if a leader is elected', async () => {
    const { input } = await planThen(() => undefined);
    meanwhile = [() => store.set(EPOCH, epoch(6))];
    const { keptAs } = await fill(input);
    expect([keptAs, store.get(EPOCH)]).toEqual(['0', (await input.keep.load('0')).get(EPOCH)]);
  });

  test('replans before overwriting the chains if another writer changed them', async () => {
    const { input } = await planThen(() => undefined);
    meanwhile = [() => store.set(CHAINS, chains(2_000))];
    const { keptAs, plan } = await fill(input);
    expect([keptAs, plan.registers.find(({ key }) => key === CHAINS)?.before]).toEqual(['1', 2_000]);
    expect(store.get(CHAINS)?.version).toBe(1_800_000_000);
  });
});
