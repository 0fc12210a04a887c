import { rm, writeFile } from 'node:fs/promises';
import { inspect } from 'node:util';
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest';
import { needs } from '../../../support/programs.ts';
import { keepSnapshotsInS3 } from '../../../support/restate/partitionSnapshots.ts';
import { expectContinued, RestateSandbox } from '../../../support/restate.ts';

const LOGS = ['0', '1', '2', '3', '4'];

const hasSnapshots = needs('s3');
beforeAll(async () => {
  if (hasSnapshots) await keepSnapshotsInS3();
});
afterAll(() => {
  vi.unstubAllEnvs();
});

let sandbox: RestateSandbox;
// Each test needs a new cluster. The survivor can miss a record of any earlier load, and a rollback into the middle of
// a call can stop a partition. `extended/engines/restate/forgottenCalls.test.ts` covers that limit.
beforeEach(async () => {
  sandbox = await RestateSandbox.up('etcd', '--logs', String(LOGS.length));
  return () => sandbox.down();
});

interface Plan {
  readonly decision: string;
  readonly needs: readonly string[];
  readonly logs: readonly { readonly loss: { readonly lost: readonly { readonly from: string }[] } }[];
  readonly results?: readonly { readonly writable: boolean; readonly detail?: string }[];
}

test('seal and reconfigure are refused while the metadata store is down, and calls continue', async () => {
  const load = sandbox.startLoad();
  await sandbox.until(load, 40);
  await sandbox.settled();
  const truth = await sandbox.chains();
  await sandbox.cli.must(0, 'sandbox', 'lose-metastore', '--stay-down');
  for (const command of ['seal', 'reconfigure']) {
    const refused = await sandbox.cli.run([command, '0', '--apply', '--yes']);
    expect(refused.code, refused.stderr).toBe(5);
    expect(refused.stderr).toContain('seals the log-servers first');
  }
  await sandbox.until(load, 40);
  await sandbox.stopLoad();
  expect(load.unknown, load.whyUnknown).toBe(0);
  await sandbox.cli.must(0, 'sandbox', 'start', 'm1', 'm2', 'm3');
  await sandbox.cli.json(0, 'rebuild-metastore', '--from-loglets', '--apply', '--yes');
  expectContinued(await sandbox.chains(), truth);
  await sandbox.check();
});

test('one plan recovers all logs and partitions after two of three nodes are lost with their disks', async () => {
  // Make the survivor miss records in a segment other than the first. A new node stops at that gap, and
  // Restate's own trim never reaches it.
  await sandbox.reconfigureAll();
  await sandbox.cli.must(0, 'sandbox', 'kill', 'n1');
  const load = sandbox.startLoad();
  await sandbox.until(load, 50);
  await sandbox.cli.must(0, 'sandbox', 'start', 'n1');
  await sandbox.answers(3);
  await sandbox.settled();
  await sandbox.until(load, 50);
  await sandbox.startJobs();
  await sandbox.applied();
  const quietSince = Date.now();
  const dead = ['n2', 'n3'];
  const left = (await sandbox.idsByName()).get('n1');
  const replicas = (await sandbox.cluster.replicas()) ?? [];
  const kept = new Set(replicas.flatMap(({ node, partitionId }) => (node.id === left ? [partitionId] : [])));
  const tails = await Promise.all(LOGS.map((log) => sandbox.cluster.findTail(Number(log))));
  await sandbox.cli.must(0, 'sandbox', 'kill', ...dead);
  const until = Date.now();
  for (const name of dead) await rm(sandbox.cli.file('data', name), { recursive: true });
  const without = ['rebuild-metastore', '--without-silent'];
  const asked = await sandbox.cli.json<Plan>(3, ...without);
  expect(asked.decision).toBe('refuse');
  const wanted = [...LOGS.map((log) => `--accept-loss ${log}`), ...dead.map((name) => `--lost ${name}`)];
  // The records that the survivor has missed could be the only ones of some producer.
  expect([...asked.needs].sort()).toEqual([...wanted, '--producers-stopped'].sort());

  const given = asked.needs.flatMap((flag) => flag.split(' '));
  const done = await sandbox.cli.json<Plan>(3, ...without, ...given, '--apply', '--yes');
  expect(
    done.results?.map(({ writable, detail }) => detail ?? writable),
    (await sandbox.said(/ERROR|err:/)).join('\n'),
  ).toEqual(LOGS.map(() => true));
  // A partition that only the lost nodes held is replayed from its log, up to the position that the plan
  // states.
  const losses = sandbox.logIds.flatMap((partition) => {
    const from = BigInt(done.logs[partition]?.loss.lost[0]?.from ?? 0);
    const isStated = !kept.has(partition) && from < (tails[partition]?.lsn ?? 0n);
    return [{ partition, since: isStated ? -Infinity : quietSince, until }];
  });
  await sandbox.check({ losses, ...(await sandbox.killStuck(done)) });
  if (hasSnapshots) await backToTwoCopies(dead);
});

/**
 * Replaces the lost nodes with the help of the playbook, then checks that the cluster also survives the loss
 * of the original survivor.
 */
async function backToTwoCopies(dead: readonly string[]): Promise<void> {
  const tooFew = await sandbox.cli.must(3, 'repair');
  expect(tooFew.stdout).toContain('Start more nodes');
  for (const lost of dead) await sandbox.replace(lost);
  await sandbox.answers(3);
  // The playbook exits with 3 because no backup has been made.
  const playbook = 'restate-fewer-copies';
  const answers = sandbox.cli.file('answers.json');
  await writeFile(answers, JSON.stringify({ schemaVersion: 1, playbook, answers: { nodes: 'started' } }));
  const led = await sandbox.cli.must(
    3,
    'playbook',
    'run',
    playbook,
    '--answers',
    answers,
    '--yes',
    '--no-input',
  );
  // Collect the output of the nodes, because nothing else can explain why a partition still has only one
  // copy.
  const why = [
    led.stdout,
    led.stderr,
    inspect(await sandbox.cluster.replicas()),
    ...(await sandbox.said(/\S/)),
  ];
  expect(await sandbox.cli.json(0, 'repair'), why.join('\n')).toMatchObject({
    decision: 'nothing to do',
  });
  // A segment that still names a lost node would block all of Restate's later trims.
  const [ids, { logs }] = await Promise.all([sandbox.idsByName(), sandbox.chains()]);
  const members = [...logs.values()].flat().flatMap((one) => (one.kind === 'replicated' ? one.nodeset : []));
  for (const name of dead) expect(members, name).not.toContain(ids.get(name));
  await sandbox.cli.must(0, 'sandbox', 'kill', 'n1');
  await sandbox.check();
}
