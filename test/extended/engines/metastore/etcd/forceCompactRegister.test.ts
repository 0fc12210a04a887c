import { writeFile } from 'node:fs/promises';
import { afterEach, expect, it } from 'vitest';
import { parse, stringify } from 'yaml';
import type { ForceNewClusterPlan } from '../../../../../src/commands/force-new-cluster/schema.ts';
import { CliSandbox } from '../../../../support/cli.ts';
import { base64 } from '../../../../support/etcd.ts';
import { describeWith } from '../../../../support/programs.ts';

/** With the smallest request limit, a register becomes compact at about 60 segments. */
const MAX_REQUEST_BYTES = 65_536;
const SEGMENTS = 80;

let sandbox: CliSandbox;
afterEach(() => sandbox.down());

describeWith(['etcd', 'etcdctl'], 'two of three etcd members are gone, and the register is compact', () => {
  it('force-new-cluster reads the register from the survivor, and writes a compact one again', async () => {
    sandbox = await CliSandbox.up('--servers', '3', '--metastore', 'etcd');
    const config = parse(await sandbox.text('vlog-dr.yaml'));
    config.metaStore.maxRequestBytes = MAX_REQUEST_BYTES;
    await writeFile(sandbox.file('vlog-dr.yaml'), stringify(config));
    const storedRegister = async (): Promise<unknown> => {
      const body = JSON.stringify({ key: base64('\0'), range_end: base64('\0') });
      const { clientUrl } = config.metaStore.members[0];
      const response = await fetch(`${clientUrl}/v3/kv/range`, { method: 'POST', body });
      const { kvs } = (await response.json()) as { kvs: { key: string; value: string }[] };
      const register = kvs.find(({ key }) => Buffer.from(key, 'base64').toString().endsWith('/logs/1'));
      return JSON.parse(Buffer.from(register?.value ?? '', 'base64').toString());
    };
    const compact = { schemaVersion: 2, packed: expect.any(String) };
    await sandbox.must(
      0,
      'sandbox',
      'load',
      '--log',
      '1',
      '--entries',
      `${2 * SEGMENTS}`,
      '--reconfigure-every',
      '2',
    );
    // The read is linearizable, so the member that will survive has the newest value afterwards.
    expect(await storedRegister()).toMatchObject(compact);
    await sandbox.must(0, 'sandbox', 'lose-metastore', '--keep', '1');

    const forced = await sandbox.json<ForceNewClusterPlan>(
      0,
      'force-new-cluster',
      '--grow-to',
      '1',
      '--apply',
      '--yes',
    );
    expect(forced).toMatchObject({ applied: true, start: 'survivor', stale: [] });
    expect(forced.survivors).toMatchObject([{ name: 'm1', chosen: true, problems: [] }]);
    const [log] = forced.rebuild.logs;
    expect(log?.verdict).toBe('proven');
    expect(log?.segments.length).toBeGreaterThanOrEqual(SEGMENTS);
    expect(log?.segments[0]?.evidence.join()).toMatch(/listed in .*metastore/);
    expect(await storedRegister()).toMatchObject({ ...compact, head: { generation: { number: 2 } } });

    await sandbox.must(0, 'reconfigure', '1', '--apply', '--yes');
    await sandbox.must(0, 'verify', '--acked', sandbox.file('acked.jsonl'));
  }, 300_000);
});
