import { writeFile } from 'node:fs/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Ledger } from '../../../../src/lab/sandbox/restate/bank/ledger.ts';
import { CliSandbox } from '../../../support/cli.ts';

let cli: CliSandbox;
beforeAll(async () => {
  cli = await CliSandbox.up('--driver', 'restate');
});
afterAll(() => cli.down());

test('`sandbox load` adds to the counters, and `--check` compares them with the acknowledged calls', async () => {
  expect(await cli.json(0, 'sandbox', 'status')).toMatchObject({
    logs: ['0', '1'],
    restate: { counters: { state: 'running' } },
  });
  expect(await cli.json(0, 'sandbox', 'load', '--entries', '16')).toMatchObject({
    acknowledged: 16,
    countersFile: cli.file('counters.json'),
  });
  const { counters } = await cli.json<{ counters: { value: number }[] }>(0, 'sandbox', 'load', '--check');
  expect(counters.reduce((sum, { value }) => sum + value, 0)).toBe(16);
});

test('`sandbox load --bank --check` passes on a healthy cluster, and fails when an acknowledged payment is missing', async () => {
  const check = ['sandbox', 'load', '--bank', '--check'];
  expect((await cli.must(2, ...check)).stderr).toContain('no payments to check');
  expect(await cli.json(0, 'sandbox', 'load', '--bank', '--entries', '28')).toMatchObject({
    acknowledged: 28,
  });
  expect(await cli.json(0, ...check)).toMatchObject({
    ok: true,
    probes: 200,
    jobs: 12,
    imbalance: 0,
    lost: [],
  });

  const ledger = JSON.parse(await cli.text('bank.json')) as Ledger;
  const real = ledger.payments.find(({ via }) => via === 'account');
  const payments = [...ledger.payments, { ...real, id: 'never-sent' }];
  await writeFile(cli.file('bank.json'), JSON.stringify({ ...ledger, payments }));
  expect(await cli.json(4, ...check)).toMatchObject({
    ok: false,
    faults: [{ kind: 'lost', count: 1 }],
    lost: ['never-sent'],
  });
});
