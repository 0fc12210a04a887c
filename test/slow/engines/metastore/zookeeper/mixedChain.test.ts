import { afterEach, expect, test } from 'vitest';
import type { LogPlan } from '../../../../../src/core/native/reconstruct/rebuild.ts';
import { CliSandbox } from '../../../../support/cli.ts';
import { describeWith } from '../../../../support/programs.ts';

let sandbox: CliSandbox | undefined;
afterEach(() => sandbox?.down());

const MOVES = [
  ['--kind', 'zookeeper'],
  ['--kind', 'striped', '--stripes', '4'],
  ['--kind', 'striped', '--stripes', '2', '--separate-nodesets'],
  ['--kind', 'native'],
];

describeWith('zookeeper', 'a chain with every kind of loglet', () => {
  test('is written under load, and rebuilt with a proof after the MetaStore and a server are lost', async () => {
    const cli = await CliSandbox.up('--servers', '6', '--zookeeper');
    sandbox = cli;
    const load = cli.startLoad('1');
    try {
      await load.acknowledged(100);
      for (const flags of MOVES) {
        await cli.must(0, 'reconfigure', '1', ...flags, '--apply', '--yes');
        await load.acknowledged(load.count + 1);
        await load.acknowledged(load.count + 200);
      }
    } finally {
      await load.stop();
    }
    const kinds = async () => {
      const { logs } = JSON.parse((await cli.run(['assess', '--json'])).stdout) as {
        logs: { segments: { kind?: string; start: string; end: string | null }[] }[];
      };
      const used = logs[0]?.segments.filter(({ start, end }) => start !== end) ?? [];
      return used.map(({ kind = 'native' }) => kind).filter((kind, at, all) => kind !== all[at - 1]);
    };
    expect(await kinds()).toEqual(['native', 'zookeeper', 'striped', 'native']);
    await cli.must(0, 'verify');

    await cli.must(0, 'sandbox', 'kill', 's1');
    await cli.must(0, 'sandbox', 'lose-metastore');
    const rebuilt = await cli.json<{ logs: LogPlan[] }>(
      0,
      'rebuild-metastore',
      '--from-loglets',
      '--apply',
      '--yes',
    );
    expect(rebuilt.logs).toMatchObject([{ verdict: 'proven', loss: { lost: [], possiblyLost: [] } }]);
    expect(await kinds()).toEqual(['native', 'zookeeper', 'striped', 'native']);
    await cli.must(0, 'verify', '--acked', cli.file('acked.jsonl'));
    await cli.here(0, ['log', 'append', '1'], 'after\n');
  });
});
