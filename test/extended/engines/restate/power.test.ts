import { expect, test } from 'vitest';
import { countCuts, PowerGrid } from '../../../support/power/grid.ts';
import { describeWith } from '../../../support/programs.ts';
import { expectContinued, RestateSandbox } from '../../../support/restate.ts';

interface Recovery {
  readonly name: string;
  readonly command: string;
  readonly codes: readonly number[];
  readonly keepsChains?: true;
  cause(sandbox: RestateSandbox, grid: PowerGrid): Promise<void>;
}

const RECOVERIES: readonly Recovery[] = [
  {
    name: 'restore',
    command: 'restore --to latest --apply --yes',
    codes: [0],
    cause: ({ names }, grid) => grid.empty(names.map((name) => `data/${name}`)),
  },
  {
    name: 'rebuild-metastore',
    command: 'rebuild-metastore --from-loglets --accept-unproven all cluster --apply --yes',
    codes: [0, 3],
    keepsChains: true,
    cause: async (sandbox, grid) => {
      await sandbox.deleteMetadata(...sandbox.names);
      await grid.settle();
    },
  },
];

/** A recovery that has fewer steps loses its power after it has succeeded. */
async function cutAfterStep(
  { command, codes, keepsChains, cause }: Recovery,
  step: number,
): Promise<boolean> {
  const sandbox = await RestateSandbox.up('builtin', '--repo', 'file:///REPO');
  const grid = new PowerGrid(sandbox.cli);
  const boot = () => sandbox.cli.must(0, 'sandbox', 'start', ...sandbox.names);
  try {
    for (const name of sandbox.names) await sandbox.stop(name);
    await grid.connect(sandbox.names.map((name) => `data/${name}`));
    await boot();
    await sandbox.until(sandbox.startLoad({ isPaced: false }), 20);
    await sandbox.applied();
    await grid.must('restore-point create');
    const truth = await sandbox.chains();
    await grid.cut();
    await cause(sandbox, grid);
    await boot();

    const wasCut = await grid.cutAfterStep(command, step, codes);
    if (!wasCut) await grid.cut();
    await sandbox.startSupervised(async () => {
      if (wasCut) await grid.resume(codes);
      await sandbox.check();
      if (keepsChains) expectContinued(await sandbox.chains(), truth);
    });
    expect(await sandbox.panics()).toEqual([]);
    return wasCut;
  } catch (error) {
    console.error((await sandbox.said(/\S/)).join('\n'));
    throw error;
  } finally {
    await grid.remove();
    await sandbox.down();
  }
}

describeWith(['tmpfs', 'mkfs.ext4'], 'after a power cut of every node at any step, or at the end', () => {
  test.each(RECOVERIES)(
    '$name leaves every payment intact',
    async (recovery) => {
      const cuts = await countCuts((step) => cutAfterStep(recovery, step));
      console.log(`${recovery.name}: ${cuts + 1} cuts`);
      expect(cuts).toBeGreaterThan(2);
    },
    1_800_000,
  );
});
