import { describe, expect, test } from 'vitest';
import { rebuildSet } from '../../../../../src/core/restate/rebuild/rebuildSet.ts';
import { assessRestate } from '../../../../../src/engines/assess/restate/assess.ts';
import { readSequencers } from '../../../../../src/engines/restate/client/sql.ts';
import type { NodeControl } from '../../../../../src/engines/restate/cluster.ts';
import type { RestateContext } from '../../../../../src/engines/restate/context.ts';
import { observeRestate } from '../../../../../src/engines/restate/observe/observe.ts';
import { copy } from '../../../../support/restate/evidence.ts';
import { ManySegments, NODE_IDS, nodesetOf } from '../../../../support/restate/manySegments.ts';
import { VirtualClock } from '../../../../support/virtualClock.ts';

const processControl = { controlledBy: 'operator', locations: [] } as unknown as NodeControl;

function depsFor(fake: ManySegments): RestateContext {
  return { name: 'lab', cluster: fake.cluster(), processControl };
}

async function findingCodes(fake: ManySegments, clock = new VirtualClock()): Promise<string[]> {
  return (await assessRestate({ ...depsFor(fake), clock })).findings.map(({ code }) => code);
}

describe('the requests of assess on Restate', () => {
  test('asks only the nodeset for an earlier loglet, and later only for the last loglets', async () => {
    const [logs, segments, nodes] = [24, 21, NODE_IDS.length];
    const fake = new ManySegments({ logs, segments });
    const first = await assessRestate({ ...depsFor(fake), clock: new VirtualClock() });
    // The search also covers four unused indexes after each log, and the first four indexes of four unused
    // logs.
    const unused = logs * 4 + 4 * 4;
    expect(fake.counts.logletRequests).toBe(logs * (segments - 1) * 3 + (logs + unused) * nodes);

    fake.counts.logletRequests = 0;
    const second = await assessRestate({ ...depsFor(fake), clock: new VirtualClock() });
    expect(fake.counts.logletRequests).toBe(logs * nodes);
    expect(second.logs).toEqual(first.logs);
    expect(second.logs.filter(({ writable }) => writable)).toHaveLength(logs);
  });

  test('observes the cluster only twice before it reports a log that stays sealed', async () => {
    const fake = new ManySegments({ logs: 2, segments: 3 });
    fake.set(1, 2, 'sealed 10/10');
    const clock = new VirtualClock();
    const began = clock.now();
    expect(await findingCodes(fake, clock)).toContain('LOG_STUCK_SEALED');
    expect(fake.counts.observations).toBe(2);
    expect(clock.now() - began).toBeGreaterThan(5_000);
  });

  test('observes the cluster again as soon as a sealed log gets its next segment', async () => {
    const fake = new ManySegments({ logs: 2, segments: 3 });
    fake.set(1, 2, 'sealed 10/10');
    const clock = new VirtualClock();
    const began = clock.now();
    void clock.sleep(1_000).then(() => Object.assign(fake.segments, { stored: 4, inStore: 4, cached: 4 }));
    expect(await findingCodes(fake, clock)).not.toContain('LOG_STUCK_SEALED');
    expect(fake.counts.observations).toBe(2);
    expect(clock.now() - began).toBeLessThan(1_500);
  });

  test('reports a problem that begins while it waits for a transient finding', async () => {
    const fake = new ManySegments({ logs: 2, segments: 3 });
    fake.set(1, 2, 'sealed 10/10');
    const clock = new VirtualClock();
    void clock.sleep(2_000).then(() => fake.set(0, 1, 'open 1/1'));
    const { logs } = await assessRestate({ ...depsFor(fake), clock });
    expect(logs[0]?.loss.lost).toEqual([{ from: 10n, to: 19n }]);
  });
});

/** Returns what `assess` derives from the log-servers: the rebuilt logs with the store, and without it. */
async function rebuildLogs(fake: ManySegments, limitsLogletRequests: boolean) {
  const extra = { useRepository: false, backups: [], dataDirs: [], stated: { nodes: [] } };
  const { evidence } = await observeRestate(depsFor(fake), { ...extra, limitsLogletRequests });
  const withoutStore = evidence.sets.filter(({ source }) => source !== 'store');
  return [evidence.sets, withoutStore].map((sets) => {
    const { logs, problems } = rebuildSet({ ...evidence, sets });
    return { logs, problems };
  });
}

function afterListing(change: (fake: ManySegments) => void): (fake: ManySegments) => void {
  return (fake) => {
    fake.afterListing = () => change(fake);
  };
}

/**
 * Empties a node's copy of an earlier loglet, so that a stale or foreign row of the list would hide the
 * difference.
 */
const loseCopy = (fake: ManySegments) => fake.set(0, 1, 'open 1/1', [2]);

const DAMAGE: Readonly<Record<string, (fake: ManySegments) => unknown>> = {
  'an earlier loglet is lost': (fake) => fake.set(1, 2, 'open 1/1'),
  'an earlier loglet is trimmed': (fake) => fake.set(0, 0, 'sealed 10/10 trim 5'),
  'an earlier loglet has records above its known tail': (fake) => fake.set(0, 1, 'sealed 10/4'),
  'two nodes are down': (fake) => fake.down.add(1).add(2),
  'a log-server is listed but cannot be reached': (fake) => fake.slow.add(3),
  'the last loglet is sealed': (fake) => fake.set(1, 5, 'sealed 10/10'),
  'a loglet follows an open one': (fake) => fake.set(0, 8, 'open 4/4'),
  'a log is missing from the chains': (fake) => fake.set(3, 0, 'open 4/4'),
  'a loglet is lost that an outdated store does not name': (fake) => {
    fake.segments.inStore = 2;
    fake.set(0, 3, 'open 1/1');
  },
  'the caches are out of date': (fake) => {
    fake.segments.cached = 2;
    const outside = NODE_IDS.filter((id) => !nodesetOf(0, 3).includes(id));
    fake.set(0, 3, 'sealed 12/12', outside);
  },
  'only the store has the chains': (fake) => Object.assign(fake.segments, { cached: 0 }),
  'no register has the chains': (fake) => Object.assign(fake.segments, { inStore: 0, cached: 0 }),
  'the logs are extended during the observation': afterListing((fake) => {
    fake.segments.stored = 7;
  }),
  'a node has restarted with another disk': (fake) => {
    fake.generations.set(2, 2);
    afterListing(loseCopy)(fake);
  },
  'an address leads to another cluster': (fake) => {
    fake.foreign.add(2);
    afterListing(loseCopy)(fake);
  },
};

describe.each([
  ['have just started', false],
  ['list their loglets', true],
])('when the nodes %s, assess reaches the same conclusions as a recovery', (_, isLoaded) => {
  test.each(Object.entries(DAMAGE))('if %s', async (_name, damage) => {
    const fake = new ManySegments({ logs: 2, segments: 6 });
    const healthy = await rebuildLogs(isLoaded ? fake : new ManySegments({ logs: 2, segments: 6 }), false);
    damage(fake);
    const routine = await rebuildLogs(fake, true);
    expect(routine).toEqual(await rebuildLogs(fake, false));
    expect(routine).not.toEqual(healthy);
  });
});

test('reads the state of a loglet from the table only if the table has every column', async () => {
  const row = { plain_node_id: 'N2', gen_node_id: 'N2:3', log_id: 1, segment_index: 4 };
  const state = { local_tail: 10, known_global_tail: 8, is_sealed: true, trim_point: 2 };
  const rows = await readSequencers(async () => [
    { ...row, ...state },
    { ...row, ...state, trim_point: undefined },
  ]);
  expect(rows?.map((one) => one.state)).toEqual([
    { generation: 3, copy: copy(1, 4, 'sealed 10/8 trim 2') },
    undefined,
  ]);
});
