import { writeFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import type { Guidance, PlaybookRunResult } from '../../../../src/guide/results.ts';
import { validated } from '../../../support/inProcess.ts';
import { realClock } from '../../../support/realClock.ts';
import { shareSandbox } from '../../../support/restate/sharedSandbox.ts';
import type { RestateSandbox } from '../../../support/restate.ts';
import { SeededRandom } from '../../../support/seededRandom.ts';

// drills.test.ts runs each playbook through its disaster. This file tests what the drills do not cover.
let sandbox: RestateSandbox;
shareSandbox(['builtin', '--repo', 'file:///REPO'], async (begun) => {
  sandbox = begun;
  await add(60);
  await sandbox.cli.must(0, 'backup', '--no-data');
});

async function add(more: number): Promise<void> {
  await sandbox.until(sandbox.startLoad(), more);
  await sandbox.stopLoad();
}

async function guided(): Promise<Guidance> {
  const { stdout } = await sandbox.cli.run(['guide', '--json']);
  return validated<Guidance>('guide', stdout);
}

/** Returns the flags for an unattended run with these answers. */
async function unattended(playbook: string, answers: Record<string, string>): Promise<string[]> {
  const file = sandbox.cli.file(`${Object.keys(answers).length}-${playbook}.json`);
  await writeFile(file, JSON.stringify({ schemaVersion: 1, playbook, answers }));
  return ['--answers', file, '--yes', '--no-input', '--json'];
}

async function waiting(): Promise<number> {
  const nodes = await sandbox.cluster.observe();
  return nodes.filter(
    ({ answer }) => answer.kind === 'answered' && answer.ident.metadataServer === 'AWAITING_PROVISIONING',
  ).length;
}

/** Loses the metadata store, unless an earlier test has already done so. */
async function loseStore(): Promise<void> {
  if ((await waiting()) < 3) {
    await sandbox.startJobs();
    await sandbox.cli.must(0, 'sandbox', 'lose-metastore');
  }
  while ((await waiting()) < 3) await realClock.sleep(200);
}

test('on a healthy cluster the guide proposes no playbook, and recovery playbooks refuse to start', async () => {
  // Restate reconfigures the logs of a new cluster, which briefly seals each of them.
  await sandbox.settled();
  expect((await guided()).proposals).toEqual([]);
  for (const id of ['restate-metadata-lost', 'restate-log-stuck', 'metastore-lost']) {
    const refused = await sandbox.cli.run(['playbook', 'run', id, '--yes', '--no-input']);
    expect(refused.code, refused.stderr).toBe(4);
    expect(refused.stderr).toContain('E_PLAYBOOK_UNFIT');
  }
});

test('`sandbox load` refuses a flag for native logs', async () => {
  const { stderr } = await sandbox.cli.must(2, 'sandbox', 'load', '--entries', '1', '--size', '5');
  expect(stderr).toContain('--size');
});

test('the guide proposes restate-log-stuck for a log that lacks a node, and that playbook recovers it', async () => {
  await sandbox.settled();
  // Require a copy on every node. Otherwise Restate would continue the logs by itself.
  await sandbox.cli.must(0, 'repair', '--replication', '3', '--apply', '--yes');
  await sandbox.cli.must(0, 'sandbox', 'kill', 'n3');
  const { situation, proposals } = await guided();
  expect(situation.wrong).toBe('A log takes no appends: too many of its servers are missing.');
  expect(proposals.map(({ playbook }) => playbook)).toContain('restate-log-stuck');
  const answers = { copies: 'fewer', replication: '2', 'finish-with-fewer': 'wait' };
  const flags = await unattended('restate-log-stuck', answers);
  const ran = await sandbox.cli.run(['playbook', 'run', 'restate-log-stuck', ...flags]);
  expect([0, 3], ran.stdout + ran.stderr).toContain(ran.code);
  expect(validated<PlaybookRunResult>('playbook-run', ran.stdout).outcome).toBe('done');
  await sandbox.cli.must(0, 'sandbox', 'start', 'n3');
  await sandbox.settled();
  await sandbox.check();
});

test('the playbook stops without changing anything when the operator chooses to provision waiting nodes', async () => {
  await loseStore();
  const { situation, proposals } = await guided();
  expect(situation.doNot).toContain('do not run `restatectl provision`');
  expect(proposals.map(({ playbook }) => playbook)).toEqual(['restate-awaiting-provisioning']);
  const wrong = await sandbox.cli.run(['playbook', 'run', 'restate-metadata-lost', '--yes', '--no-input']);
  expect(wrong.code).toBe(4);
  expect(wrong.stderr).toContain('vlog-dr playbook run restate-awaiting-provisioning');
  const flags = await unattended('restate-awaiting-provisioning', { provision: 'provision' });
  const ran = await sandbox.cli.run(['playbook', 'run', 'restate-awaiting-provisioning', ...flags]);
  expect(ran.code, ran.stderr).toBe(3);
  const { outcome, because } = validated<PlaybookRunResult>('playbook-run', ran.stdout);
  expect(outcome).toBe('stopped by decision');
  expect(because).toContain('Nothing was provisioned, and nothing was changed');
  expect(await waiting()).toBe(3);
});

test('a playbook that is repeatedly killed with -9 and resumed ends as if it had not been killed', async () => {
  await loseStore();
  const id = 'restate-awaiting-provisioning';
  // Whether the ends are proven depends on which tails the log-servers knew when they died.
  const accepted = [...sandbox.state.logs, 'cluster'].map((log) => [
    `rebuild.accept-unproven.${log}`,
    `accept-unproven ${log}`,
  ]);
  const answers = { provision: 'recover', rebuild: 'wait', ...Object.fromEntries(accepted) };
  const flags = await unattended(id, answers);
  let killed = await sandbox.cli.run(['playbook', 'run', id, ...flags], { killAtRecord: 2 });
  const [open] = (await guided()).open;
  const runId = open?.runId ?? '';
  let kills = 0;
  // With FAULTS_ALL=1 the run is killed after every journal record. If a process made no progress, the next
  // one may write more records.
  const random = new SeededRandom(id.length);
  const more = () => (process.env.FAULTS_ALL === '1' ? 1 : 1 + random.below(6));
  for (let records = 2 + more(); killed.signal !== null; kills += 1) {
    const before = await doneIn(runId);
    killed = await sandbox.cli.run(['playbook', 'resume', runId, ...flags], { killAtRecord: records });
    records = (await doneIn(runId)) > before ? 2 + more() : records + more();
  }
  expect([0, 3], killed.stdout + killed.stderr).toContain(killed.code);
  expect(kills).toBeGreaterThan(3);
  const { outcome, steps } = validated<PlaybookRunResult>('playbook-run', killed.stdout);
  expect(outcome).toBe('done');
  expect(steps.map((step) => step.outcome)).not.toContain('not reached');
  await sandbox.check();
  expect(await sandbox.panics()).toEqual([]);
  const report = await sandbox.cli.must(0, 'playbook', 'report', runId);
  expect(report.stdout).toContain('`restatectl provision`');
  // This timeout only guards against a hang. The test starts up to thirty processes, and the machine may be
  // busy.
}, 1_200_000);

async function doneIn(runId: string): Promise<number> {
  const journal = await sandbox.cli.text('state', 'playbooks', 'runs', runId, 'journal.jsonl');
  // A plan that was not acted on is made again after a resume, so it does not count as progress.
  const done = journal.split('\n').filter((line) => line.includes('"type":"done"'));
  return done.filter((line) => !line.includes('"type":"planned"')).length;
}
