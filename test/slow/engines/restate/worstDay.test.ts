import { expect, test } from 'vitest';
import { runCli } from '../../../support/cli.ts';
import { validated } from '../../../support/inProcess.ts';

test('restores the bank from the address of the repository, onto nodes that have provisioned themselves', async () => {
  const ran = await runCli(['drill', 'run', 'restate-worst-day', '--seed', '7', '--json']);
  const drill = validated<{ readonly steps: readonly unknown[] }>('drill-run', ran.stdout);
  expect(drill, ran.stderr).toMatchObject({ ok: true, problems: [], verdict: 'proven' });
  expect(drill.steps).toEqual(
    expect.arrayContaining([
      expect.objectContaining({ detail: 'CLUSTER_LOST, NODES_NOT_EMPTY' }),
      expect.objectContaining({ detail: 'done: empty-nodes, restore-cluster' }),
    ]),
  );
  expect(ran.code).toBe(0);
});
