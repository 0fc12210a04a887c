import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { z } from 'zod';
import { repairResultSchema } from '../../../src/commands/repair/native/draft.ts';
import { assessmentSchema } from '../../../src/core/findings/assessment.ts';
import { verificationSchema } from '../../../src/core/verification.ts';
import { CliSandbox } from '../../support/cli.ts';

type Printed<S extends z.ZodType> = z.input<S>;

/**
 * Takes one cluster of real processes through failure and recovery. Each test depends on the previous one.
 */
describe('assess, verify and repair on real processes', () => {
  let sandbox: CliSandbox;
  /** A member of the last loglet that is not the sequencer, so appends continue without it. */
  let victim: string;
  beforeAll(async () => {
    sandbox = await CliSandbox.up('--servers', '3', '--durability', 'majority');
    await sandbox.must(0, 'sandbox', 'load', '--log', '1', '--entries', '40', '--reconfigure-every', '20');
  });
  afterAll(() => sandbox.down());

  async function assessed(code: number): Promise<Printed<typeof assessmentSchema>> {
    const printed = await sandbox.json(code, 'assess');
    assessmentSchema.parse(printed);
    return printed as Printed<typeof assessmentSchema>;
  }

  const codes = ({ findings }: Printed<typeof assessmentSchema>) =>
    findings.filter((one) => one.severity !== 'info').map((one) => one.code);

  it('reports a new cluster as healthy', async () => {
    const healthy = await assessed(0);
    expect(healthy).toMatchObject({
      verdict: 'ok',
      metaStore: { health: 'ok' },
      logs: [{ logId: '1', tail: '40', writable: true, ifMetaStoreLost: { verdict: 'proven' } }],
    });
    const read = await sandbox.json(0, 'verify');
    verificationSchema.parse(read);
    expect(read).toMatchObject({ verdict: 'ok', checked: { segments: 2 } });
    // Without a terminal, `guide` asks no questions but still suggests the drill.
    const { stdout } = await sandbox.must(0, 'guide');
    expect(stdout).toContain('Nothing is wrong with sandbox.');
    expect(stdout).toContain('`vlog-dr drill run lost-metastore`');
    victim = ['s1', 's2'].find((id) => id !== healthy.logs[0]?.sequencer) ?? '';
  });

  it('reports a killed server as unreachable', async () => {
    await sandbox.must(0, 'sandbox', 'kill', victim);
    const ill = await assessed(3);
    expect(codes(ill)).toContain('SERVER_UNREACHABLE');
    expect(ill.logServers.find((one) => one.id === victim)?.state).toBe('unreachable');
  });

  it('refuses to retire an unreachable server, and suggests the lossless option', async () => {
    const { stderr } = await sandbox.must(4, 'retire', victim, '--apply', '--yes');
    expect(stderr).toContain('E_STILL_NEEDED');
    expect(stderr).toContain(
      `next: Start ${victim}: ` +
        `\`vlog-dr repair --replace ${victim} --apply --config ${sandbox.file('vlog-dr.yaml')}\` ` +
        `copies the entries that only ${victim} holds`,
    );
    expect(stderr).toMatch(/Only if every disk of s\d is destroyed, add --destroyed/);
  });

  it('repairs a server that missed entries and the end of a segment', async () => {
    const appended = await sandbox.run(['log', 'append', '1'], { stdin: 'a\nb\nc\n' });
    expect(appended.code).toBe(0);
    await sandbox.must(0, 'reconfigure', '1', '--apply', '--yes');
    await sandbox.must(0, 'sandbox', 'start', victim);
    expect(codes(await assessed(3))).toEqual(['SEGMENT_UNDER_REPLICATED']);
    expect(await sandbox.json(3, 'verify')).toMatchObject({ verdict: 'risk' });
    const plan = await sandbox.json(0, 'repair', '--plan-out', sandbox.file('repair.json'));
    repairResultSchema.parse(plan);
    expect(plan).toMatchObject({ decision: 'apply', applied: false });
    const done = await sandbox.json(0, 'apply', sandbox.file('repair.json'), '--yes');
    repairResultSchema.parse(done);
    expect(done).toMatchObject({ applied: true, result: { failed: [], left: [], again: false } });
    expect(codes(await assessed(0))).toEqual([]);
    expect(await sandbox.json(0, 'verify')).toMatchObject({ verdict: 'ok', problems: [] });
  });

  it('reports a MetaStore that restarted empty as lost, and proves the chain from the LogServers', async () => {
    await sandbox.must(0, 'sandbox', 'lose-metastore');
    const lost = await assessed(3);
    expect(lost.metaStore.health).toBe('lost');
    expect(lost.findings[0]).toMatchObject({
      code: 'METASTORE_LOST',
      playbook: 'metastore-lost',
      logId: '1',
    });
    expect(lost.logs[0]).toMatchObject({ chainFrom: 'evidence', ifMetaStoreLost: { verdict: 'proven' } });
    const { stdout } = await sandbox.must(3, 'assess');
    expect(stdout).toContain('Next: `vlog-dr rebuild-metastore --from-loglets');
    expect(await sandbox.json(3, 'verify')).toMatchObject({ verdict: 'risk' });
    // The MetaStore responds, so a check of reachability alone would report it as healthy.
    expect((await sandbox.must(3, 'doctor')).stdout).toMatch(
      /^FAILED {2}MetaStore .*: The register of log 1/m,
    );
    expect((await sandbox.run(['repair', '--apply', '--yes'])).code).toBe(4);
  });

  it('exits with 5 when the whole cluster is unreachable', async () => {
    await sandbox.must(0, 'sandbox', 'kill', 's1', 's2', 's3', 'm1');
    expect((await assessed(5)).verdict).toBe('unreachable');
    expect((await sandbox.run(['repair'])).code).toBe(5);
  });
});
