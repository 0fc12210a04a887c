import { describe, expect, test } from 'vitest';
import type { EmptyNodesPlan } from '../../../../src/commands/empty-nodes/draft.ts';
import { emptyNodesPlanSchema } from '../../../../src/commands/empty-nodes/draft.ts';
import { observeForEmptying } from '../../../../src/commands/empty-nodes/observe.ts';
import { emptyNodesKind, planEmptyNodes } from '../../../../src/commands/empty-nodes/plan.ts';
import { draftRegisters } from '../../../../src/commands/rebuild-metastore/restate/draft.ts';
import { observeForRebuild } from '../../../../src/commands/rebuild-metastore/restate/observe.ts';
import { compareWithBackups } from '../../../../src/core/restate/rebuild/backedUp.ts';
import { rebuildSet } from '../../../../src/core/restate/rebuild/rebuildSet.ts';
import { CHAINS } from '../../../../src/core/restate/values.ts';
import { momentText } from '../../../../src/core/text.ts';
import { assessRestate } from '../../../../src/engines/assess/restate/assess.ts';
import type { NodeControl, NodeLocation, RestateCluster } from '../../../../src/engines/restate/cluster.ts';
import type { RestateContext } from '../../../../src/engines/restate/context.ts';
import { listCurrentClusters } from '../../../../src/engines/restate/observe/backedUp.ts';
import { writeOrigin } from '../../../../src/repository/restate/bases/origins.ts';
import { SetBackups } from '../../../../src/repository/restate/registerSets.ts';
import { everywhere, evidence, FINGERPRINT, found, segment } from '../../../support/restate/evidence.ts';
import {
  BACKED_UP_AT,
  backUpLab,
  clusterRegisters,
  NEW_FINGERPRINT,
  runningCluster,
  waitingNodes,
} from '../../../support/restate/lostCluster.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

const NAMES = ['n1', 'n2', 'n3'];
const locations = NAMES.map((name) => ({ name, address: `http://${name}/` }));
const EMPTY = { 1: 0n, 2: 0n, 3: 0n };
const provisioned = (options?: Parameters<typeof clusterRegisters>[1], firstRecordAt?: number) =>
  runningCluster(clusterRegisters(NEW_FINGERPRINT, options), firstRecordAt);

async function depsFor(cluster: RestateCluster, backups?: SetBackups): Promise<RestateContext> {
  const processControl = { controlledBy: 'operator', locations } as unknown as NodeControl;
  return {
    name: 'lab',
    fingerprint: FINGERPRINT,
    cluster,
    processControl,
    backups: backups ?? (await backUpLab()),
  };
}

async function assess(deps: RestateContext) {
  const { findings, next, logs } = await assessRestate({ ...deps, clock: new VirtualClock() });
  const text = findings.map(({ message }) => message).join('\n');
  return { codes: findings.map(({ code }) => code), text, logs, next: next?.command.toString() };
}

function asWorkers(cluster: RestateCluster): RestateCluster {
  const observe = async () =>
    (await cluster.observe()).map(({ address, answer }) => ({
      address,
      answer:
        answer.kind === 'silent' ? answer : { ...answer, ident: { ...answer.ident, roles: ['worker'] } },
    }));
  return { ...cluster, observe };
}

async function withReplacement(): Promise<SetBackups> {
  const backups = await backUpLab();
  const source = { fingerprint: String(FINGERPRINT), at: BACKED_UP_AT };
  const origin = {
    fingerprint: String(NEW_FINGERPRINT),
    replaces: source.fingerprint,
    source,
    restoredAt: 5,
  };
  await writeOrigin(backups.repository, origin);
  return backups;
}

describe('assess, when the repository holds more than the nodes', () => {
  test('advises only the restore if all disks are empty', async () => {
    expect(await assess(await depsFor(waitingNodes(EMPTY)))).toMatchObject({
      codes: ['CLUSTER_LOST'],
      logs: [],
      next: 'vlog-dr restore --to latest',
    });
  });

  test('finds the cluster in the repository if the configuration has no fingerprint', async () => {
    const { fingerprint: _, ...deps } = await depsFor(waitingNodes(EMPTY));
    const { codes, text } = await assess(deps);
    expect(codes).toEqual(['CLUSTER_LOST']);
    expect(text).toContain(`"${FINGERPRINT}"`);
  });

  test('says that unreachable nodes may still hold records', async () => {
    expect((await assess(await depsFor(waitingNodes({ 1: 0n })))).text).toContain('n2 and n3 did not answer');
  });

  test('does not advise a restore from a repository that has only metadata', async () => {
    const deps = await depsFor(waitingNodes(EMPTY), await backUpLab({ hasBase: false }));
    expect(await assess(deps)).toMatchObject({
      codes: ['CLUSTER_LOST', 'RESTORE_POINT_DAMAGED'],
      next: 'vlog-dr restore-point list',
    });
  });

  test.each([
    ['have provisioned themselves', provisioned()],
    ['hold only the beginning of a log', waitingNodes({ 1: 9n, 2: 9n, 3: 9n })],
  ])('advises to empty nodes that %s', async (_, cluster) => {
    expect(await assess(await depsFor(cluster))).toMatchObject({
      codes: ['CLUSTER_LOST', 'NODES_NOT_EMPTY'],
      next: 'vlog-dr empty-nodes',
    });
  });

  test('advises the restore even if a follower has backed up the new, unused cluster', async () => {
    const backups = await backUpLab();
    await backups.write(
      { name: 'lab', fingerprint: NEW_FINGERPRINT },
      clusterRegisters(NEW_FINGERPRINT),
      'store',
    );
    expect((await assess(await depsFor(provisioned(), backups))).codes).toContain('CLUSTER_LOST');
    const used = await assess(await depsFor(provisioned({ hasServices: true }), backups));
    expect(used.codes).not.toContain('CLUSTER_LOST');
  });

  test('judges the logs with the backup if only the metadata is lost', async () => {
    const { logs } = await assess(await depsFor(waitingNodes({ 1: 60n, 2: 60n, 3: 60n })));
    expect(logs).toMatchObject([{ ifMetaStoreLost: { verdict: 'proven' } }]);
  });

  test('points to the earlier cluster if the configuration names the new, unused one', async () => {
    const { next } = await assess({ ...(await depsFor(provisioned())), fingerprint: NEW_FINGERPRINT });
    expect(next).toMatch(new RegExp(`init --from-repository .* --cluster-id ${FINGERPRINT}`));
  });
});

describe('assess does not report a total loss', () => {
  test.each([
    ['if only the metadata is lost', waitingNodes({ 1: 60n, 2: 60n, 3: 60n }), 'METASTORE_LOST'],
    ['if one of three disks is empty', waitingNodes({ 1: 0n, 2: 60n, 3: 60n }), 'METASTORE_LOST'],
    ['if the only reachable node is not a log-server', asWorkers(waitingNodes({ 1: 0n })), 'METASTORE_LOST'],
    ['if no node answers', waitingNodes({}), 'SERVER_UNREACHABLE'],
    ['if a cluster was provisioned over the old records', provisioned({}, BACKED_UP_AT - 1), 'WRONG_CLUSTER'],
    ['if a cluster with another name answers', provisioned({ name: 'other' }), 'WRONG_CLUSTER'],
  ])('%s', async (_, cluster, code) => {
    const { codes } = await assess(await depsFor(cluster));
    expect(codes).toContain(code);
    expect(codes).not.toContain('CLUSTER_LOST');
  });

  test('if nodes without metadata may hold the shorter logs of a restored cluster', async () => {
    const backups = await backUpLab();
    const source = { fingerprint: String(FINGERPRINT), at: BACKED_UP_AT };
    const origin = { fingerprint: String(NEW_FINGERPRINT), replaces: source.fingerprint, source };
    await writeOrigin(backups.repository, { ...origin, restoredAt: BACKED_UP_AT + 1 });
    await backups.write(
      { name: 'lab', fingerprint: NEW_FINGERPRINT },
      clusterRegisters(NEW_FINGERPRINT),
      'store',
    );
    const { codes, text } = await assess(await depsFor(waitingNodes({ 1: 9n, 2: 9n, 3: 9n }), backups));
    expect(codes).toEqual(['CLUSTER_REPLACED']);
    expect(text).toContain(`to "${NEW_FINGERPRINT}", and assess again`);
  });

  test('if one node has provisioned itself on an empty disk', async () => {
    const [own, stray] = [
      runningCluster(clusterRegisters(FINGERPRINT, { hasServices: true })),
      provisioned(),
    ];
    const observe = async () => [(await stray.observe())[0], ...(await own.observe()).slice(1)];
    const observeNode = (address: string) => (address.includes('n1') ? stray : own).observeNode(address);
    const { codes, text } = await assess(await depsFor({ ...stray, observe, observeNode }));
    expect(codes).toEqual(['WRONG_CLUSTER']);
    expect(text).toContain('`vlog-dr repair --rejoin n1`');
  });

  test('if the cluster was restored, and only this configuration is out of date', async () => {
    const { codes, text } = await assess(await depsFor(provisioned(), await withReplacement()));
    expect(codes).not.toContain('CLUSTER_LOST');
    expect(text).toContain(`set \`cluster.fingerprint\` to "${NEW_FINGERPRINT}"`);
  });
});

describe('when a restored cluster was never backed up', () => {
  const BETWEEN = 55n;
  const link = ({ repository }: SetBackups, fingerprint: bigint, replaces: bigint, restoredAt: number) =>
    writeOrigin(repository, {
      fingerprint: String(fingerprint),
      replaces: String(replaces),
      source: { fingerprint: String(FINGERPRINT), at: BACKED_UP_AT },
      restoredAt,
    });

  test('assess says that its loss leaves only the data of the cluster before it', async () => {
    const backups = await backUpLab();
    await link(backups, BETWEEN, FINGERPRINT, BACKED_UP_AT + 1);
    const deps = await depsFor(waitingNodes(EMPTY), backups);
    const { text } = await assess({ ...deps, fingerprint: BETWEEN });
    expect(text).toContain(`No records of cluster ${BETWEEN} were backed up`);
    expect(text).toContain(`has the data of cluster ${FINGERPRINT} up to`);
  });

  test('the cluster after it replaces the one before it, from the time of its own restore', async () => {
    const backups = await backUpLab();
    await link(backups, BETWEEN, FINGERPRINT, BACKED_UP_AT + 1);
    await link(backups, NEW_FINGERPRINT, BETWEEN, BACKED_UP_AT + 60_000);
    const owner = { name: 'lab', fingerprint: NEW_FINGERPRINT };
    await backups.write(owner, clusterRegisters(NEW_FINGERPRINT), 'store');
    expect(await listCurrentClusters(backups)).toEqual([owner]);
    const { text } = await assess(await depsFor(provisioned(), backups));
    expect(text).toContain(`restored from this one at ${momentText(BACKED_UP_AT + 60_000)}`);
  });
});

describe('assess, when a cluster was restored in place of one that still runs', () => {
  const HOUR_MS = 3_600_000;

  /** The restore took place a millisecond after the last backup of the old cluster. */
  async function assessOld({ name = 'lab', isBackedUpAgain = false, afterMs = 0 }) {
    const { repository } = await backUpLab();
    const at = (now: number) => ({ now: () => now, sleep: async () => {} });
    const backups = new SetBackups({ repository, clock: at(BACKED_UP_AT + 2), writtenBy: 'test' });
    const source = { fingerprint: String(FINGERPRINT), at: BACKED_UP_AT };
    const origin = { fingerprint: String(NEW_FINGERPRINT), replaces: source.fingerprint, source };
    await writeOrigin(repository, { ...origin, restoredAt: BACKED_UP_AT + 1 });
    await backups.write({ name, fingerprint: NEW_FINGERPRINT }, clusterRegisters(NEW_FINGERPRINT), 'store');
    const registers = clusterRegisters(FINGERPRINT, { hasServices: true });
    if (isBackedUpAgain) await backups.write({ name: 'lab', fingerprint: FINGERPRINT }, registers, 'store');
    const deps = await depsFor(runningCluster(registers), backups);
    const { findings } = await assessRestate({ ...deps, clock: at(BACKED_UP_AT + afterMs) });
    return findings.find(({ code }) => code === 'RESTORED_ELSEWHERE');
  }

  test.each([
    ['if the old cluster has no later backup', { afterMs: HOUR_MS }],
    ['while both clusters are backed up', { isBackedUpAgain: true }],
  ])('describes the restored cluster %s', async (_, situation) => {
    expect(await assessOld(situation)).toMatchObject({
      severity: 'critical',
      message: expect.stringMatching(/cluster 99 \(named lab, restored at .+, backed up until .+\)/),
    });
  });

  test.each([
    ['a rehearsal that has ended', { isBackedUpAgain: true, afterMs: HOUR_MS }],
    ['a cluster with another name', { name: 'staging' }],
  ])('does not report %s', async (_, situation) => {
    expect(await assessOld(situation)).toBeUndefined();
  });
});

describe('the plan of a rebuild', () => {
  async function planRebuild(lastRecords: Parameters<typeof waitingNodes>[0]) {
    const stated = { nodes: [] };
    const extra = { useRepository: true, backups: [], dataDirs: [], stated };
    const observation = await observeForRebuild(await depsFor(waitingNodes(lastRecords)), extra);
    const consent = {
      acceptLoss: new Set<string>(),
      acceptUnproven: new Set<string>(),
      oldMetaStoreDestroyed: false,
    };
    return draftRegisters({ command: 'rebuild-metastore', observation, stated, consent }).plan;
  }

  test.each([0n, 9n, 48n])('states a loss if the log-servers end at record %s of 49', async (last) => {
    const plan = await planRebuild({ 1: last, 2: last, 3: last });
    expect(plan).toMatchObject({ verdict: 'unproven', decision: 'refuse' });
    expect(plan.logs[0]?.loss.lost).toEqual([{ from: last + 1n, to: 50n }]);
    expect(plan.needs).toContain('--accept-loss 0');
    expect(plan.problems[0]).toContain('vlog-dr restore --to latest');
  });

  test.each([
    ['proven', 'every node has all backed-up records', { 1: 49n, 2: 49n, 3: 49n }],
    ['unproven', 'one disk is empty', { 1: 0n, 2: 60n, 3: 60n }],
    ['unproven', 'the disks of a write quorum are empty', { 1: 0n, 2: 0n, 3: 60n }],
  ])('calls a log %s if %s', async (verdict, _, lastRecords) => {
    expect((await planRebuild(lastRecords)).logs).toMatchObject([{ verdict, loss: { lost: [] } }]);
  });

  test('ignores backed-up records that an earlier recovery has given up', () => {
    const chains = new Map([[0, [segment(0, 0, 1n), segment(0, 1, 10n)]]]);
    const stored = everywhere({ 0: ['sealed 10/10', 'open 3/3'] });
    const seen = evidence({ sets: [found('backup', 'a backup', { chains })], stored });
    const listShort = (segmentIndex: number) =>
      compareWithBackups(rebuildSet(seen), seen, [{ logId: 0, end: 50n, segmentIndex }]).shortLogs;
    expect([listShort(0), listShort(1), listShort(2)]).toEqual([[], [0], [0]]);
  });
});

describe('empty-nodes', () => {
  const plan = async (deps: RestateContext, consented = NAMES) =>
    planEmptyNodes(await observeForEmptying(deps), new Set(consented));

  /** Applies a plan to nodes that are `before` until one of them is started, and `after` from then on. */
  async function apply(planned: EmptyNodesPlan, before: RestateCluster, after: RestateCluster) {
    const calls: string[] = [];
    const record = (verb: string) => async (node: NodeLocation) => void calls.push(`${verb} ${node.name}`);
    const deps = await depsFor(before);
    const actions = { stop: record('stop'), setDataAside: record('move'), start: record('start') };
    const observeNode = (address: string) => (calls.length > 0 ? after : before).observeNode(address);
    const context = {
      ...deps,
      cluster: { ...before, observeNode },
      processControl: { ...deps.processControl, ...actions },
      clock: new VirtualClock(),
      journal: { runId: 'RUN', step: (_: string, run: () => unknown) => run(), report: () => [] },
    };
    const applying = emptyNodesKind.apply(planned, context as never);
    return { calls, outcome: await applying.catch((error: unknown) => error) };
  }

  test('needs a consent for every node', async () => {
    const planned = await plan(await depsFor(provisioned()), ['n1']);
    emptyNodesPlanSchema.parse(planned);
    expect(planned).toMatchObject({ decision: 'refuse', needs: NAMES.map((name) => `--set-aside ${name}`) });
    expect(planned.problems).toEqual([]);
  });

  test.each([
    ['the new cluster has services', provisioned({ hasServices: true })],
    ['the new cluster was provisioned over old records', provisioned({}, BACKED_UP_AT - 1)],
    ['the nodes hold a part of the old log', waitingNodes({ 1: 9n, 2: 9n, 3: 9n })],
  ])('says that the nodes may hold the only copy if %s', async (_, cluster) => {
    const { decision, problems } = await plan(await depsFor(cluster));
    expect([decision, problems]).toEqual(['apply', [expect.stringContaining('ONLY COPY')]]);
  });

  test('does not take the first loglets of a new cluster for old records while its nodes learn of them', async () => {
    const running = provisioned();
    const registers = new Map([...clusterRegisters(NEW_FINGERPRINT)].filter(([key]) => key !== CHAINS));
    const withoutLogs = runningCluster(registers);
    let hasLogs = false;
    const starting: RestateCluster = {
      ...running,
      observe: () => (hasLogs ? running : withoutLogs).observe(),
      copies: (address, ids) => {
        hasLogs = true;
        return running.copies(address, ids);
      },
    };
    const { nodes } = await plan(await depsFor(starting));
    expect(nodes.map(({ mayHoldOldRecords }) => mayHoldOldRecords)).toEqual([false, false, false]);
    const unnamed = await plan(await depsFor(withoutLogs));
    expect(unnamed.nodes.map(({ mayHoldOldRecords }) => mayHoldOldRecords)).toEqual([true, true, true]);
  });

  test.each<[string, () => Promise<RestateContext>]>([
    ['nodes that have lost only their metadata', () => depsFor(waitingNodes({ 1: 60n, 2: 60n, 3: 60n }))],
    ['a cluster with another name', () => depsFor(provisioned({ name: 'other' }))],
    [
      'a cluster that was restored from this one',
      async () => depsFor(provisioned(), await withReplacement()),
    ],
    [
      'if the repository has no data',
      async () => depsFor(provisioned(), await backUpLab({ hasBase: false })),
    ],
  ])('refuses %s, whatever the consents', async (_, makeDeps) => {
    expect(await plan(await makeDeps())).toMatchObject({ decision: 'refuse', needs: [], actions: [] });
  });

  test('uses the directories that the nodes report', async () => {
    const settings = async () => [{ nodeId: 2, baseDir: '/data', etcd: [], provisionsItself: true as const }];
    const { nodes, problems } = await plan(await depsFor({ ...provisioned(), settings }));
    expect(nodes.map(({ dataDir }) => dataDir)).toEqual([undefined, '/data', undefined]);
    expect(problems).toEqual([expect.stringContaining('auto-provision = true')]);
  });

  test('has nothing to do on empty nodes', async () => {
    expect((await plan(await depsFor(waitingNodes(EMPTY)))).decision).toBe('nothing to do');
  });

  test('stops every node before it moves any data', async () => {
    const planned = await plan(await depsFor(provisioned()));
    const { calls, outcome } = await apply(planned, provisioned(), waitingNodes(EMPTY));
    expect(calls).toEqual(
      ['stop', 'move', 'start'].flatMap((verb) => NAMES.map((name) => `${verb} ${name}`)),
    );
    expect(outcome).toMatchObject({ exit: 0, results: { setAsideAs: 'data.RUN.old' } });
  });

  test('changes nothing if services were registered after the plan was made', async () => {
    const planned = await plan(await depsFor(provisioned()));
    const used = provisioned({ hasServices: true });
    expect(await apply(planned, used, used)).toMatchObject({
      calls: [],
      outcome: { code: 'E_PLAN_OUT_OF_DATE' },
    });
  });

  test('fails if the nodes provision themselves again', async () => {
    const planned = await plan(await depsFor(provisioned()));
    const { outcome } = await apply(planned, provisioned(), runningCluster(clusterRegisters(100n)));
    expect(outcome).toMatchObject({
      code: 'E_NODE_CONTROL',
      hint: expect.stringContaining('auto-provision'),
    });
  });
});
