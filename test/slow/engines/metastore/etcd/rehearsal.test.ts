import { readdir } from 'node:fs/promises';
import { expect, it, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { rehearsalResultSchema } from '../../../../../src/lab/drill/rehearsal.ts';
import { CliSandbox } from '../../../../support/cli.ts';
import { base64 } from '../../../../support/etcd.ts';
import { describeWith } from '../../../../support/programs.ts';

const REHEARSE = ['drill', 'shadow', '--rehearse-metastore'];

describeWith(['etcd', 'etcdctl'], 'drill shadow --rehearse-metastore', () => {
  it('writes nothing to etcd, leaves no copy, and fails once the majority is lost', async () => {
    const sandbox = await CliSandbox.up('--servers', '3', '--metastore', 'etcd');
    onTestFinished(() => sandbox.down());
    const [endpoint] = parse(await sandbox.text('vlog-dr.yaml')).metaStore.endpoints;
    const call = async (method: string, more = {}) => {
      const body = JSON.stringify({ key: base64('/billing'), ...more });
      return (await (await fetch(`${endpoint}/v3/kv/${method}`, { method: 'POST', body })).json()).header
        .revision;
    };
    const revision = await call('put');

    const result = rehearsalResultSchema.parse(await sandbox.json(0, ...REHEARSE));
    expect(result.restore?.keys).toBeGreaterThan(1);
    // A read at the first revision also shows that the member was not compacted.
    expect(await call('range', { revision: '1' })).toBe(revision);
    const files = await readdir(sandbox.file(), { recursive: true });
    expect(files.filter((name) => name.includes('force-new-cluster'))).toEqual([
      expect.stringMatching(/cluster$/),
    ]);
    expect((await sandbox.run(['doctor'])).stdout).toMatch(/Rehearsal.*: passed .* ago/);

    await sandbox.must(0, 'sandbox', 'lose-metastore', '--keep', '1');
    const plan = await sandbox.json<{ problems: string[] }>(3, 'force-new-cluster');
    expect(plan.problems.join()).toContain('cancels the watches');
    expect((await sandbox.must(4, ...REHEARSE)).stdout).toContain('none is serving');
  }, 300_000);
});
