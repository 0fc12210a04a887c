import { writeFile } from 'node:fs/promises';
import { afterEach, describe, expect, it } from 'vitest';
import { CliSandbox } from '../../support/cli.ts';
import { needs } from '../../support/programs.ts';
import { SeededRandom } from '../../support/seededRandom.ts';
import { CASES } from './killedCases.ts';

let sandbox: CliSandbox;
afterEach(() => sandbox.down());

/**
 * Every playbook has a drill that runs it to completion. By default only the most dissimilar playbooks are
 * also killed here. Set FAULTS_ALL=1 to kill all of them.
 */
const playsAll = process.env.FAULTS_ALL === '1';

/**
 * One run is killed repeatedly with SIGKILL, either after a few steps or after a few journal records. The
 * records may be the run's own or those of a command that it is applying. If a process made no progress, the
 * next one may write more records before it is killed.
 */
describe.each(
  CASES.filter((one) => (one.always || playsAll) && (one.needs === undefined || needs(one.needs))),
)('$playbook, killed with -9 again and again, and resumed', (one) => {
  it('ends as if it had not been killed', async () => {
    sandbox = await CliSandbox.up(...(one.up ?? []));
    await sandbox.must(0, 'sandbox', 'load', '--entries', '60', '--reconfigure-every', '20');
    const last = await lastNodeset();
    const named = (words: readonly string[]) => {
      const members = [...last];
      return words.map((word) => (word === 'LAST' ? (members.shift() ?? '') : word));
    };
    const make = (making: (typeof one.disaster)[number]) =>
      typeof making === 'function' ? making(sandbox, last) : sandbox.must(0, ...named(making));
    for (const making of one.disaster) await make(making);
    const [side = ''] = (await assessed()).findings.flatMap(({ sides = [] }) => sides);
    const answers = Object.fromEntries(
      Object.entries(one.answers ?? {}).map(([key, value]) => [
        key,
        typeof value === 'string' ? value : named(value).map((word) => (word === 'SIDE' ? side : word)),
      ]),
    );
    const file = sandbox.file('answers.json');
    await writeFile(file, JSON.stringify({ schemaVersion: 1, playbook: one.playbook, answers }));
    const only = one.between && { env: { TEST_AT_RECORD_LIKE: '"type":"finished"' } };
    const around = { cwd: sandbox.dir, ...only };
    const given = ['--answers', file, '--yes', '--no-input', '--json'];

    // Kill the run after the journal's header and one more record, or at the end of the first step.
    let killed = await sandbox.run(['playbook', 'run', one.playbook, ...given], {
      killAtRecord: one.between ? 1 : 2,
      ...around,
    });
    const byHand = [...(one.byHand ?? [])];
    // Look up the run id now. A run that is killed at its very end is no longer listed as open, but can still
    // be resumed.
    const runId = await openRun();
    let kills = 0;
    const random = new SeededRandom(one.playbook.length);
    const some = () => (one.between ? 1 + random.below(3) : 3 + random.below(8));
    for (let records = some(); killed.signal !== null || byHand.length > 0; kills += 1) {
      if (killed.signal === null) {
        expect(killed.stdout).toContain('E_STEP_UNVERIFIED');
        await make(byHand.shift() ?? []);
      }
      const before = await eventCount(runId);
      killed = await sandbox.run(['playbook', 'resume', runId, ...given], {
        killAtRecord: records,
        ...around,
      });
      records = (await eventCount(runId)) > before ? some() : records + 2;
    }
    expect([0, 3], killed.stdout + killed.stderr).toContain(killed.code);
    const result = JSON.parse(killed.stdout) as { outcome: string; steps: { outcome: string }[] };
    expect(result.outcome).toBe('done');
    expect(kills).toBeGreaterThan(0);
    expect(result.steps.map(({ outcome }) => outcome)).not.toContain('not reached');
    expect(await findings()).toEqual(one.left ?? []);
    // No acknowledged entry is missing, even if a loss had to be accepted, because the survivor had every
    // entry.
    if (!one.isLoss) await sandbox.must(0, 'verify', '--acked', sandbox.file('acked.jsonl'));
    const { runs } = await sandbox.hereJson<{ runs: { state: string }[] }>(0, 'runs', 'list');
    expect(runs.map(({ state }) => state).filter((state) => state !== 'done')).toEqual([]);
  }, 900_000);
});

async function assessed() {
  return JSON.parse((await sandbox.run(['assess', '--json'])).stdout) as {
    findings: { code: string; severity: string; sides?: string[] }[];
    logs: { segments: { nodeset: string[] }[] }[];
  };
}

async function lastNodeset(): Promise<readonly string[]> {
  return (await assessed()).logs[0]?.segments.at(-1)?.nodeset ?? [];
}

async function findings(): Promise<string[]> {
  const { findings: found } = await assessed();
  return [...new Set(found.filter(({ severity }) => severity !== 'info').map(({ code }) => code))].sort();
}

/** Returns the id of the only open playbook run in this sandbox. */
async function openRun(): Promise<string> {
  const guided = JSON.parse((await sandbox.run(['guide', '--json'])).stdout) as {
    open: { runId: string }[];
  };
  expect(guided.open).toHaveLength(1);
  return guided.open[0]?.runId ?? '';
}

async function eventCount(runId: string): Promise<number> {
  const journal = await sandbox.text('state', 'playbooks', 'runs', runId, 'journal.jsonl');
  // A plan that was not acted on is made again after a resume, so it does not count as progress.
  const done = journal.split('\n').filter((line) => line.includes('"type":"done"'));
  return done.filter((line) => !line.includes('"type":"planned"')).length;
}
