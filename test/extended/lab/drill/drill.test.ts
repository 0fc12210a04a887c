import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ownTmpdir, runCli } from '../../../support/cli.ts';
import { validated } from '../../../support/inProcess.ts';

interface Drill {
  readonly steps: readonly { readonly step: string; readonly ok: boolean }[];
  readonly ackedEntries: number;
  readonly phases: Readonly<Record<string, number>>;
  readonly rtoMs: number;
  readonly record: string;
}

describe('lost-metastore', () => {
  let directory: string;
  let drill: Drill;

  beforeAll(async () => {
    directory = await ownTmpdir();
    const args = ['--seed', '3', '--report', directory, '--json'];
    // A user who runs drills may also have a production cluster configured in the environment.
    const production = {
      VLOG_DR_CLUSTER: 'production',
      VLOG_DR_METASTORE: join(directory, 'production-metastore'),
      VLOG_DR_REPOSITORY: `file://${directory}/production-repository`,
      VLOG_DR_STATE_DIR: join(directory, 'production-state'),
    };
    const env = { TMPDIR: directory, ...production };
    const ran = await runCli(['drill', 'run', 'lost-metastore', ...args], { env });
    expect({ code: ran.code, stderr: ran.code === 0 ? '' : ran.stderr }).toEqual({ code: 0, stderr: '' });
    drill = validated<Drill>('drill-run', ran.stdout);
  });
  afterAll(() => rm(directory, { recursive: true, force: true }));

  it('recovers through its playbook, loses no acknowledged entry and removes its temporary cluster', async () => {
    expect(drill).toMatchObject({
      scenario: 'lost-metastore',
      playbook: 'metastore-lost',
      seed: 3,
      verdict: 'proven',
      lostEntries: 0,
      rpoSeconds: 0,
      ok: true,
    });
    expect(drill.steps.every(({ ok }) => ok)).toBe(true);
    expect(drill.ackedEntries).toBeGreaterThanOrEqual(2_000);
    expect((await readdir(directory)).filter((name) => name.startsWith('vlog-dr-drill-'))).toEqual([]);
  });

  it('does not touch the cluster configured in the environment', async () => {
    expect((await readdir(directory)).filter((name) => name.startsWith('production-'))).toEqual([]);
  });

  it('reports the times of its phases in order', () => {
    const { detectedMs = -1, plannedMs = -1, recoveredMs = -1, appendedMs = -1 } = drill.phases;
    expect([detectedMs, plannedMs, recoveredMs, appendedMs].every((ms) => ms >= 0)).toBe(true);
    expect([plannedMs - detectedMs, recoveredMs - plannedMs, appendedMs - recoveredMs]).toSatisfy(
      (gaps: number[]) => gaps.every((gap) => gap >= 0),
    );
    expect(drill.rtoMs).toBe(appendedMs);
  });

  it('writes a report that includes the seed', async () => {
    const report = await readFile(join(drill.record, 'report.md'), 'utf8');
    expect(report).toContain('--seed 3');
  });
});

it('drill list names the scenarios, with their playbooks', async () => {
  const { stdout } = await runCli(['drill', 'list', '--json']);
  expect(validated('drill-list', stdout)).toMatchObject({
    scenarios: expect.arrayContaining([
      expect.objectContaining({ name: 'lost-metastore', playbook: 'metastore-lost', missing: null }),
    ]),
  });
});
