import { expect } from 'vitest';
import type { Cluster } from '../../src/engines/native/cluster.ts';
import type { Journal, JournalRecord } from '../../src/runs/journal.ts';
import { seenThrough, type TestCluster } from './cluster.ts';
import { Killed, Life } from './faults.ts';
import { memoryJournal } from './memoryJournal.ts';
import { operationsOn } from './recovery.ts';

/** Returns an in-memory journal for a new run. */
export function aJournal({ clock, random }: Cluster): Journal {
  return memoryJournal({ runId: random.ulid(), clock }).journal;
}

/** Kills an apply just before a step, and returns the journal with which it is resumed. */
export async function killBefore(
  { clock, random }: Cluster,
  stepName: string,
  apply: (journal: Journal) => Promise<unknown>,
): Promise<Journal> {
  const { journal, records } = memoryJournal({ runId: random.ulid(), clock });
  const step: Journal['step'] = (name, run, decode) =>
    name === stepName ? Promise.reject(new Error('killed')) : journal.step(name, run, decode);
  await expect(apply({ ...journal, step })).rejects.toThrow('killed');
  return memoryJournal({ runId: journal.runId, clock, earlier: records }).journal;
}

/**
 * One operation from start to finish. `end` returns the final state, which a test compares with that of an
 * uninterrupted run.
 */
export interface Story<Plan> {
  readonly start: () => Promise<TestCluster>;
  readonly plan: (ops: Cluster) => Promise<Plan>;
  readonly apply: (ops: Cluster, plan: Plan, journal: Journal) => Promise<unknown>;
  readonly end: (cluster: TestCluster) => Promise<unknown>;
}

/** An upper bound on the number of calls that any tested operation makes. */
const MANY = 600;

/**
 * Kills an apply at each of its calls in turn, either before the call is sent or after it takes effect, and
 * resumes it from its journal. Returns the distinct final states and the number of calls that an apply makes.
 */
export async function killedEverywhere<Plan>(
  story: Story<Plan>,
  lastHappens: boolean,
): Promise<{ ends: Set<string>; calls: number }> {
  const ends = new Set<string>();
  for (let calls = 0; calls < MANY; calls += 1) {
    const cluster = await story.start();
    const ops = operationsOn(cluster);
    const plan = await story.plan(ops);
    const life = new Life(calls, lastHappens);
    const records = await runDoomed(story, { ops, plan, life });
    const { journal } = memoryJournal({ runId: 'r', clock: ops.clock, earlier: records });
    await story.apply(ops, plan, journal);
    ends.add(JSON.stringify(await story.end(cluster), (_, v) => (typeof v === 'bigint' ? String(v) : v)));
    if (!life.ended) return { ends, calls };
  }
  throw new Error(`an apply made more than ${MANY} calls`);
}

async function runDoomed<Plan>(
  story: Story<Plan>,
  { ops, plan, life }: { ops: Cluster; plan: Plan; life: Life },
): Promise<readonly JournalRecord[]> {
  const doomed: Cluster = {
    ...ops,
    metaStore: life.of(ops.metaStore),
    logServers: seenThrough(ops.logServers, (server) => life.of(server)),
  };
  const { journal, records } = memoryJournal({ runId: 'r', clock: ops.clock });
  await story.apply(doomed, plan, journal).catch((error: unknown) => {
    if (!(error instanceof Killed)) throw error;
  });
  // A killed process could not have written a `failed` record, so drop it.
  return records.filter((record) => record.type !== 'failed');
}
