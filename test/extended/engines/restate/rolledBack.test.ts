import { rm } from 'node:fs/promises';
import { expect, onTestFinished, test } from 'vitest';
import type { RegistersPlan } from '../../../../src/commands/rebuild-metastore/restate/schema.ts';
import type { ApplicationResult } from '../../../../src/core/restate/application/application.ts';
import { EPOCH_PREFIX } from '../../../../src/core/restate/values.ts';
import { decodeValue, recordIn } from '../../../../src/engines/restate/format/flexbuffers.ts';
import { listProbes } from '../../../../src/engines/restate/observe/invocations.ts';
import { place } from '../../../support/restate/placement.ts';
import { restatectl } from '../../../support/restate/restatectl.ts';
import { eventually, expectContinued, RestateSandbox } from '../../../support/restate.ts';

type Result = RegistersPlan & ApplicationResult & { results: { writable: boolean; detail?: string }[] };

/**
 * The survivor's logs have a hole. Partition 0 moved off the survivor after the hole, partition 1 stayed on
 * it, and partition 2 moved off it before the hole.
 */
const [MOVED_AWAY, KEPT, ROLLED_BACK] = [0, 1, 2];
const LOST = ['n2', 'n3'];
/** The number of the journal record that ends the step `inspection: hold the logs`. */
const LOGS_HELD = 17;

async function readPolicies({ cluster }: RestateSandbox, partition: number) {
  const decoded = decodeValue(
    (await cluster.registers.get(`${EPOCH_PREFIX}${partition}`))?.bytes ?? new Uint8Array(),
  );
  const { leadership_policy: leadership, placement_policy: placement } = recordIn(
    decoded.ok ? decoded.value : null,
  );
  return { leadership, placement };
}

test('the application works after partitions are rolled back to different moments', async () => {
  const sandbox = await RestateSandbox.up('builtin', '--repo', 'file:///REPO');
  onTestFinished(() => sandbox.down());
  const { cli } = sandbox;
  await Promise.all([
    place(sandbox, MOVED_AWAY, ['n1', 'n2']),
    place(sandbox, KEPT, ['n1', 'n3']),
    place(sandbox, ROLLED_BACK, ['n1', 'n3']),
  ]);
  await sandbox.until(sandbox.startLoad(), 20);
  await sandbox.applied();

  // The survivor misses some records of every log, but its own partitions read them from the other nodes
  // afterwards.
  const beforeHole = Date.now();
  await place(sandbox, ROLLED_BACK, LOST);
  await sandbox.stop('n1');
  const load = sandbox.startLoad();
  await sandbox.until(load, 30);
  await cli.must(0, 'sandbox', 'start', 'n1');
  await sandbox.answers(3);
  await place(sandbox, MOVED_AWAY, ['n1', 'n2']);
  await place(sandbox, KEPT, ['n1', 'n3']);
  await sandbox.reconfigureAll();
  await sandbox.until(load, 60);
  await sandbox.applied();
  const afterHole = Date.now();
  await place(sandbox, MOVED_AWAY, LOST);
  const survivor = String((await sandbox.idsByName()).get('n1'));
  await restatectl(
    sandbox.address('n2'),
    'partitions',
    'leadership',
    'pin',
    String(KEPT),
    '--node',
    survivor,
  );
  await restatectl(
    sandbox.address('n2'),
    'partitions',
    'leadership',
    'freeze',
    String(KEPT),
    '--reason',
    'audit',
  );
  const policies = await readPolicies(sandbox, KEPT);
  expect(policies).toMatchObject({ leadership: { freeze: { reason: 'audit' } }, placement: { freeze: {} } });
  await cli.must(0, 'backup', '--no-data');

  await sandbox.until(sandbox.startLoad({ isPaced: false }), 20);
  await cli.must(0, 'sandbox', 'kill', ...LOST);
  for (const name of LOST) await rm(cli.file('data', name), { recursive: true });
  const stopped = sandbox.stopLoad();

  const command = ['rebuild-metastore', '--without-silent'];
  const plan = await cli.json<Result>(3, ...command);

  // The first run is killed while the logs are held, and a second run starts from that state.
  const apply = [...command, ...plan.needs.flatMap((flag) => flag.split(' ')), '--apply', '--yes'];
  const killed = await cli.run(apply, { killAtRecord: LOGS_HELD });
  expect(killed.signal, killed.stderr).toBe('SIGKILL');
  await eventually(
    'the partitions of the survivor',
    async () => (await sandbox.cluster.replicas())?.length === 3,
  );
  const done = await cli.json<Result>(3, ...apply);
  await stopped;
  const until = Date.now();

  expect(done.results.map(({ writable, detail }) => detail ?? writable)).toEqual([true, true, true]);
  expect(done.messages?.map(({ state }) => state)).toEqual(['accepted', 'accepted', 'accepted']);
  const loss = done.logs[ROLLED_BACK]?.loss.application;
  expect(loss?.since).toBeLessThan(afterHole);
  expect(loss?.until).toBeGreaterThan(afterHole);
  const { customer } = sandbox.bank.ledger.partitions[ROLLED_BACK] ?? {};
  expect(loss?.invocations).toContainEqual(
    expect.objectContaining({ service: 'account', key: customer, handler: 'pay' }),
  );
  expect(Number(done.logs[ROLLED_BACK]?.fillers?.count)).toBeGreaterThan(0);
  // The survivor's old state of the partition that moved away is already past the hole. The log therefore
  // ends later than in the first plan.
  const end = ({ logs }: Result) => Number(logs[MOVED_AWAY]?.loss.lost[0]?.from);
  expect(end(done)).toBeGreaterThan(end(plan));
  expect(await readPolicies(sandbox, KEPT)).toEqual(policies);
  await expect.poll(() => listProbes(sandbox.cluster)).toEqual([]);

  const stuck = await sandbox.bank.kill(done.stuckInvocations?.map(({ id }) => id) ?? []);
  const losses = sandbox.logIds.map((partition) => ({
    partition,
    since: partition === ROLLED_BACK ? beforeHole : afterHole,
    until,
  }));
  const { lost } = await sandbox.check({ losses, killed: stuck });
  expect(lost.length).toBeGreaterThan(0);
  expect(await sandbox.panics()).toEqual([]);
});

test('nothing is lost when the nodes come back while an interrupted recovery holds the logs', async () => {
  const sandbox = await RestateSandbox.up('etcd');
  onTestFinished(() => sandbox.down());
  const { cli } = sandbox;
  await place(sandbox, ROLLED_BACK, LOST);
  await sandbox.until(sandbox.startLoad(), 20);
  await sandbox.applied();
  const truth = await sandbox.chains();
  await cli.must(0, 'sandbox', 'kill', ...LOST);
  const flags = [
    '--without-silent',
    '--accept-loss',
    'all',
    '--producers-stopped',
    ...LOST.flatMap((name) => ['--lost', name]),
  ];
  const killed = await cli.run(['rebuild-metastore', ...flags, '--apply', '--yes'], {
    killAtRecord: LOGS_HELD,
  });
  expect(killed.signal, killed.stderr).toBe('SIGKILL');
  await cli.must(0, 'sandbox', 'start', ...LOST);
  await eventually('all nodes', async () =>
    (await sandbox.cluster.observe()).every(({ answer }) => answer.kind === 'answered' && answer.ident.node),
  );

  const done = await cli.json<Result>(0, 'rebuild-metastore', '--apply', '--yes');
  expect(done.releasesHeldLogs).toBe(true);
  expectContinued(await sandbox.chains(), truth);
  await sandbox.check();
});
