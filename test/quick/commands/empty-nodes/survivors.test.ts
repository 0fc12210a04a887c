import { describe, expect, test } from 'vitest';
import { emptyNodesSteps } from '../../../../src/commands/empty-nodes/apply.ts';
import { emptyNodesPlanSchema } from '../../../../src/commands/empty-nodes/draft.ts';
import { emptyNodesKind, planEmptyNodes } from '../../../../src/commands/empty-nodes/plan.ts';
import { observeEvidence } from '../../../../src/commands/empty-nodes/stuck.ts';
import { planRestoreCluster } from '../../../../src/commands/restore/restate/repository/plan.ts';
import {
  restoreClusterText,
  restoredClusterText,
} from '../../../../src/commands/restore/restate/repository/text.ts';
import { consentArgs } from '../../../../src/core/commandLine.ts';
import { PortError } from '../../../../src/core/errors.ts';
import { NODES, PARTITIONS } from '../../../../src/core/restate/values.ts';
import { observeLostMajority } from '../../../../src/engines/restate/archive/lostMajority.ts';
import { encodePartitionTable } from '../../../../src/engines/restate/format/encode.ts';
import { describeUnread, recordUnread } from '../../../../src/engines/restate/restore/unread.ts';
import { runSteps } from '../../../../src/plans/steps.ts';
import { MemoryRepository } from '../../../support/memory/repository.ts';
import { FINGERPRINT } from '../../../support/restate/evidence.ts';
import { SampleArchive } from '../../../support/restate/sampleArchive.ts';
import { exists, registersOfThree, standingCluster } from '../../../support/restate/standingCluster.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

const RUN = '0'.repeat(26);
const WITH_HOLE = { 1: [exists(1n, 104n), exists(110n, 120n)] };

function refuse(): never {
  throw new PortError('denied', { subject: 'test', message: 'it is refused' });
}

/** The archive ends at LSN 101. By default, only n1 survives, has rebooted, and holds 20 more records. */
async function contextFor({ held = { 1: [exists(1n, 120n)] }, kind = 'restate', ...standing } = {}) {
  const sample = new SampleArchive(new MemoryRepository(), FINGERPRINT);
  await sample.addHistory(1, 0, 101n);
  await sample.addBase(75);
  const backups = sample.sets();
  const table = { version: 7, replication: { node: 2 }, partitions: [] };
  const set = new Map([
    ...registersOfThree(),
    [PARTITIONS, { version: 7, bytes: encodePartitionTable(table) }],
  ]);
  await backups.write({ name: 'lab', fingerprint: FINGERPRINT }, set, 'store');
  const cluster = standingCluster({
    held,
    tail: 105n,
    store: 'lost',
    waiting: [1, 2, 3],
    registers: new Map([...set].filter(([key]) => key === NODES)),
    ...standing,
  });
  return {
    name: 'lab',
    fingerprint: FINGERPRINT,
    config: { cluster: { name: 'lab' } },
    cluster: {
      ...cluster,
      registers: { ...cluster.registers, description: { kind, endpoints: [] } },
      records: { read: async () => refuse() },
    },
    processControl: { controlledBy: 'operator', locations: [] },
    backups,
    clock: new VirtualClock(),
    random: { ulid: () => RUN },
    reporter: { note: () => {}, warn: () => {} },
  };
}

async function planFor(context, { acceptLoss = [], others = [] } = {}) {
  const { evidence } = await observeEvidence(context, FINGERPRINT);
  const nodes = [{ name: 'n1', holds: 'this cluster' }, ...others].map((node) => ({
    address: `http://${node.name}/`,
    isLogServer: true,
    ...node,
  }));
  const state = {
    backedUp: { fingerprint: FINGERPRINT, dataUntil: 101 },
    remains: { clusterName: 'lab', nodes, shortLogs: [] },
    stuck: { lostMajority: await observeLostMajority(context, evidence), stoppedPartitions: [] },
    answering: [...evidence.stored.keys()],
    baseDirs: new Map(),
    controlledBy: 'operator',
    storeKind: 'builtin',
  };
  const plan = planEmptyNodes(state, new Set(nodes.map(({ name }) => name)), new Set(acceptLoss));
  emptyNodesPlanSchema.parse(plan);
  return plan;
}

const listSteps = ({ actions }) => actions.map(({ step }) => step);

describe('the plan for a survivor that has rebooted', () => {
  test('reads its records under a temporary store before it moves its data', async () => {
    const plan = await planFor(await contextFor());
    expect(plan).toMatchObject({ decision: 'apply', needs: ['--set-aside n1'], archivedLogs: ['0'] });
    expect(listSteps(plan)).toEqual([
      'look again',
      'reading: keep',
      'reading: stop n1',
      'reading: set aside n1',
      'reading: start n1',
      'reading: fill',
      'save the survivors',
      'stop n1',
      'set aside the data of n1',
      'start n1',
      'verify',
    ]);
  });

  test('keeps an empty replacement away from that store', async () => {
    const context = await contextFor({ held: { 1: [exists(1n, 120n)], 2: [] } });
    const steps = listSteps(await planFor(context, { others: [{ name: 'n2', holds: 'nothing' }] }));
    expect(steps.filter((step) => step.endsWith('n2'))).toEqual(['reading: stop n2', 'start n2']);
    expect(steps.indexOf('reading: stop n2')).toBeLessThan(steps.indexOf('reading: fill'));
  });

  test('needs no store if the archive has all its records', async () => {
    const plan = await planFor(await contextFor({ held: { 1: [exists(1n, 100n)] } }));
    expect([plan.decision, plan.temporaryStore]).toEqual(['apply', undefined]);
  });

  test.each([
    ['it lacks a record', { held: WITH_HOLE }, /no surviving node holds/],
    ['its loglet is sealed', { state: 'sealed' }, /no saved chain states where it ends/],
    ['etcd does not answer', { kind: 'etcd' }, /cannot be given a temporary one/],
    ['the metadata is in a bucket', { kind: 'object-store' }, /cannot be given a temporary one/],
    [
      'the store works',
      { store: 'serves', registers: registersOfThree() },
      /cannot be given a temporary one/,
    ],
  ])(
    'needs a consent to the loss, and advises to start the other nodes, if %s',
    async (_, situation, reason) => {
      const context = await contextFor(situation);
      const refused = await planFor(context);
      expect(refused).toMatchObject({ decision: 'refuse', needs: ['--set-aside n1', '--accept-loss 0'] });
      expect(refused.problems.join(' ')).toMatch(reason);
      expect(emptyNodesKind.wayWithoutLoss(refused)).toMatch(/^start the nodes/);
      expect(listSteps(await planFor(context, { acceptLoss: ['0'] }))).toContain('note the unread data');
    },
  );

  test.each([
    [false, 'it would stop at the same hole', { held: WITH_HOLE }],
    [true, 'the records cannot be read', { kind: 'etcd' }],
  ])('names a rebuild (%s) if %s', async (isNamed, _, situation) => {
    const advice = emptyNodesKind.wayWithoutLoss(await planFor(await contextFor(situation)));
    expect(advice.includes('rebuild-metastore')).toBe(isNamed);
  });

  test('needs a consent for a stopped node with data, and advises to start it', async () => {
    const plan = await planFor(await contextFor(), { others: [{ name: 'n2', holds: 'this cluster' }] });
    expect(plan).toMatchObject({ decision: 'refuse', needs: expect.arrayContaining(['--accept-loss n2']) });
    expect(emptyNodesKind.wayWithoutLoss(plan)).toMatch(/^start the nodes/);
  });

  test('advises consents that it accepts, however many it needs', async () => {
    const context = await contextFor();
    const others = ['n2', 'n3', 'n4', 'n5', 'n6'].map((name) => ({ name, holds: 'this cluster' }));
    const { needs, kind } = await planFor(context, { others });
    const args = consentArgs(needs, kind);
    const acceptLoss = args.filter((_, index) => args[index - 1] === '--accept-loss');
    const { given } = await planFor(context, { others, acceptLoss });
    expect(given).toEqual(expect.arrayContaining(needs.filter((flag) => flag.startsWith('--accept-loss'))));
  });
});

describe('a run', () => {
  /** Resumes the run at this step, and returns the steps that it has completed. */
  async function resumeAt(first: string, plan, context) {
    const [earlier, completed] = [listSteps(plan).slice(0, listSteps(plan).indexOf(first)), []];
    const step = async (name, run) => {
      if (earlier.includes(name)) return undefined;
      const value = await run();
      completed.push(name);
      return value;
    };
    const idle = async () => {};
    const processControl = { ...context.processControl, stop: idle, setDataAside: idle, start: idle };
    const input = { ...context, processControl, plan, journal: { runId: RUN, step } };
    const steps = emptyNodesSteps(plan).steps.filter((one) => one?.name !== 'verify');
    const error = await runSteps(steps, input).catch((failure) => failure);
    return { completed, error };
  }

  test('empties no node if the records are not served', async () => {
    const context = await contextFor();
    expect(await resumeAt('save the survivors', await planFor(context), context)).toMatchObject({
      completed: [],
      error: { code: 'E_STILL_NEEDED', hint: expect.stringContaining('--accept-loss 0') },
    });
  });

  test('restarts no node if the repository cannot be written', async () => {
    const context = await contextFor();
    const plan = await planFor(context);
    context.backups.repository.putIfAbsent = async () => refuse();
    expect(await resumeAt('reading: keep', plan, context)).toMatchObject({
      completed: [],
      error: { code: 'E_STILL_NEEDED' },
    });
  });

  test('empties no node if a lost one has returned with its data', async () => {
    const plan = await planFor(await contextFor());
    const returned = await contextFor({ held: { 1: [exists(1n, 120n)], 2: [exists(1n, 120n)] } });
    expect(await resumeAt('stop n1', plan, returned)).toMatchObject({
      completed: [],
      error: { code: 'E_PLAN_OUT_OF_DATE' },
    });
  });

  test('notes an accepted loss for the restore, until the cluster has a later base', async () => {
    const context = await contextFor();
    const plan = await planFor(context, { acceptLoss: ['0'] });
    expect((await resumeAt('save the survivors', plan, context)).error).toBeUndefined();
    expect(await describeUnread(context, String(FINGERPRINT), 75)).toEqual([
      expect.stringMatching(/n1 was set aside UNREAD.*could not be archived/),
    ]);
    expect(await describeUnread(context, String(FINGERPRINT), context.clock.now() + 1_000)).toEqual([]);
  });
});

test('the note goes to the snapshot destination if the repository is read-only', async () => {
  const repository = Object.assign(new MemoryRepository(), { putIfAbsent: async () => refuse() });
  const stores = { backups: { repository }, partitionSnapshots: new MemoryRepository() };
  await recordUnread(stores, { fingerprint: '7', runId: RUN, at: 5, nodes: ['n1'], reasons: [] });
  expect(await describeUnread(stores, '7', 1)).toHaveLength(1);
});

test('the plan and the result of a restore report the data that was set aside unread', () => {
  const source = { repository: 'memory:', fingerprint: '7', base: { id: RUN, at: 1 } };
  const selection = { at: 1, proof: 'messages', source, logs: [], replication: { node: 1 }, warnings: [] };
  const plan = planRestoreCluster(
    { ...selection, services: {} },
    { nodes: [{ address: 'http://n1/', state: 'empty' }], problems: [] },
    {
      cluster: { name: 'lab', id: '7' },
      plannedAt: 1,
      acceptRunning: [],
      requirements: { versions: [], features: [] },
      unread: ['Data of n1 was set aside UNREAD.'],
    },
  );
  expect(restoreClusterText(plan, {})).toMatch(/INCOMPLETE.*ATTENTION: Data of n1/s);
  const restored = { fingerprint: '8', partitions: [], replication: { node: 1 }, application: {} };
  expect(restoredClusterText(plan, restored, 'vlog-dr.yaml')).toMatch(/^WARN: .*WARN: Data of n1/s);
});
