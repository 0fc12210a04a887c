import { expect, onTestFinished, test } from 'vitest';
import { CliSandbox } from '../../../support/cli.ts';
import { expectShort, runGuide } from '../../../support/guidedRecovery.ts';
import { describeWith } from '../../../support/programs.ts';
import { takeTurns } from '../../../support/rotation.ts';

describeWith(['tmux', 'etcd', 'etcdctl'], 'the screens of a guided recovery of Restate', () => {
  const hasTurn = takeTurns('screens of Restate recoveries', 2);

  for (const [store, flags] of Object.entries({ builtin: [], etcd: ['--keep', '1'] }))
    test.runIf(hasTurn())(`whose ${store} metadata store is lost`, async () => {
      const sandbox = await CliSandbox.up(
        '--driver',
        'restate',
        '--metastore',
        store,
        '--repo',
        'file:///REPO',
      );
      onTestFinished(() => sandbox.down());
      await sandbox.must(0, 'backup', '--no-data');
      await sandbox.must(0, 'sandbox', 'lose-metastore', ...flags);
      const guided = await runGuide(sandbox);
      expectShort(guided);
      expect(guided.deciding.at(-1)).toMatch(
        /Plan: rebuild the metadata .* Your logs No (record is lost|loss)/,
      );
      expect(guided.last).toMatch(/is back since .* Your logs No record is lost\. This is proven\./);
    });
});
