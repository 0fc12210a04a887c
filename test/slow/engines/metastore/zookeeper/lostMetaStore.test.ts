import { expect, onTestFinished, test } from 'vitest';
import { CliSandbox } from '../../../../support/cli.ts';
import { describeWith } from '../../../../support/programs.ts';

interface Assessed {
  readonly findings: readonly { readonly code: string }[];
}

describeWith('zookeeper', 'a sandbox whose MetaStore is a ZooKeeper ensemble', () => {
  test('rebuilds a lost ensemble from the loglets, and reads every acknowledged entry back', async () => {
    const sandbox = await CliSandbox.up('--servers', '3', '--metastore', 'zookeeper');
    onTestFinished(() => sandbox.down());
    await sandbox.must(0, 'sandbox', 'load', '--entries', '40', '--reconfigure-every', '15');

    await sandbox.must(0, 'sandbox', 'lose-metastore');
    const { findings } = await sandbox.json<Assessed>(3, 'assess');
    expect(findings.map(({ code }) => code)).toContain('METASTORE_LOST');

    const rebuilt = await sandbox.json(0, 'rebuild-metastore', '--from-loglets', '--apply', '--yes');
    expect(rebuilt).toMatchObject({ results: [{ logId: '1', verdict: 'proven', writable: true }] });
    const { stdout } = await sandbox.must(0, 'verify', '--acked', sandbox.file('acked.jsonl'));
    expect(stdout).toContain('All 40 acknowledged entries are present');
  });
});
