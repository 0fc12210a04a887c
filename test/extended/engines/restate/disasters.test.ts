import { afterEach, expect, test, vi } from 'vitest';
import { needs } from '../../../support/programs.ts';
import { keepSnapshotsInS3 } from '../../../support/restate/partitionSnapshots.ts';
import { expectContinued, RestateSandbox } from '../../../support/restate.ts';

/**
 * `DISASTERS=10 SEED=3 METASTORE=etcd npm run restate:disasters` runs ten disasters in a row. A seed
 * reproduces the disasters, but not their timing. The nodes use Restate's default timeouts. `KEEP=1` leaves
 * the cluster running after a failure.
 */
const { DISASTERS = '4', SEED = '1', METASTORE = 'builtin', KEEP } = process.env;

let sandbox: RestateSandbox;
afterEach(async ({ task }) => {
  vi.unstubAllEnvs();
  if (KEEP !== undefined && task.result?.state === 'fail')
    console.info(`It still runs, in ${sandbox.cli.dir}.`);
  else await sandbox.down();
});

interface Strike {
  readonly on?: 'builtin' | 'etcd';
  readonly strike: (sandbox: RestateSandbox) => Promise<unknown>;
  /** Whether the disaster leaves no node with the registers in its cache. */
  readonly forgets?: true;
}

const STRIKES: Readonly<Record<string, Strike>> = {
  'two of three nodes lose their metadata': {
    on: 'builtin',
    strike: ({ cli }) => cli.must(0, 'sandbox', 'lose-metastore', '--keep', '1'),
  },
  'all nodes lose their metadata': {
    on: 'builtin',
    strike: ({ cli }) => cli.must(0, 'sandbox', 'lose-metastore'),
    forgets: true,
  },
  'the etcd is emptied': {
    on: 'etcd',
    strike: ({ cli }) => cli.must(0, 'sandbox', 'lose-metastore'),
  },
  'the etcd is emptied, and all nodes are restarted': {
    on: 'etcd',
    strike: async (sandbox) => {
      await sandbox.cli.must(0, 'sandbox', 'kill', ...sandbox.names);
      await sandbox.cli.must(0, 'sandbox', 'lose-metastore');
      await sandbox.cli.must(0, 'sandbox', 'start', ...sandbox.names);
    },
    forgets: true,
  },
  'everything is restarted': {
    strike: async ({ cli, names }) => {
      await cli.must(0, 'sandbox', 'kill', ...names);
      await cli.must(0, 'sandbox', 'start', ...names);
    },
  },
  'a node is gone for good': {
    strike: async (sandbox) => {
      const [lost = ''] = sandbox.names;
      await sandbox.replace(lost);
      await sandbox.cli.must(0, 'repair', '--replace', lost, '--apply', '--yes');
    },
  },
};

interface Plan {
  readonly needs: readonly string[];
  readonly problems: readonly string[];
  readonly verdict: string;
  readonly results?: readonly { readonly writable: boolean; readonly detail?: string }[];
}

test(`the bank passes its check after each of ${DISASTERS} random disasters on one cluster under load`, async () => {
  const draw = drawing(Number(SEED));
  const hasSnapshots = needs('s3');
  if (hasSnapshots) await keepSnapshotsInS3();
  const strikes = Object.entries(STRIKES).filter(
    // Replacing a node needs partition snapshots, from which the new node starts. Without them, losing the
    // next node would destroy the second copy of old records.
    ([name, { on = METASTORE }]) => on === METASTORE && (hasSnapshots || !name.startsWith('a node')),
  );
  sandbox = await RestateSandbox.up(METASTORE as 'builtin' | 'etcd', '--repo', 'file:///REPO');
  await sandbox.cli.must(0, 'backup', '--no-data');
  for (let turn = 1; turn <= Number(DISASTERS); turn += 1) {
    const [name, { strike, forgets }] = draw(strikes);
    const backup = draw(['an old', 'a new', 'no']);
    const told = `${turn}. ${name}, with ${backup} backup`;
    console.info(told);
    if (backup === 'a new') await sandbox.cli.must(0, 'backup', '--no-data');
    await sandbox.until(sandbox.startLoad({ isPaced: false }), 50);
    await sandbox.startJobs();
    const truth = await sandbox.chains();
    const startedAt = Date.now();
    await strike(sandbox);
    const flags = backup === 'no' ? ['--no-backup', ...(forgets ? ['--replication', '{node: 2}'] : [])] : [];
    const consents = await recover(sandbox, flags);
    // A repair trims the segments of the lost node.
    if (!name.startsWith('a node')) expectContinued(await sandbox.chains(), truth);
    await sandbox.check();
    console.info(
      `   right after ${Math.round((Date.now() - startedAt) / 1_000)} s; ${consents || 'no consent'}`,
    );
  }
  expect(await sandbox.panics()).toEqual([]);
});

/** Recovers the cluster as an operator would, passing every consent flag that the plan asks for. */
async function recover({ cli }: RestateSandbox, flags: readonly string[]) {
  const rebuild = ['rebuild-metastore', ...flags, '--json'];
  const { needs, verdict, problems } = JSON.parse((await cli.run(rebuild)).stdout) as Plan;
  expect(verdict, problems.join(' ')).not.toBe('contradiction');
  const given = needs.flatMap((flag) => flag.split(' '));
  const apply = () => cli.run([...rebuild, ...given, '--apply', '--yes']);
  let applied = await apply();
  // The cluster keeps changing, so the plan can go out of date. The error then says to make a new plan.
  for (let turn = 1; turn < 3 && applied.stdout.includes('E_PLAN_OUT_OF_DATE'); turn += 1)
    applied = await apply();
  expect([0, 3], applied.stdout + applied.stderr).toContain(applied.code);
  // `results` is absent if there was nothing to do.
  const { results = [] } = JSON.parse(applied.stdout) as Plan;
  expect(results.flatMap(({ writable, detail }) => (writable ? [] : [detail]))).toEqual([]);
  return needs.join(' ');
}

/** Returns a function that picks a random element. The same seed gives the same sequence. */
function drawing(seed: number): <T>(things: readonly T[]) => T {
  let state = seed;
  return <T>(things: readonly T[]) => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) & 0x7fff_ffff;
    return things[(state >> 8) % things.length] as T;
  };
}
