import { describe, it } from 'vitest';
import { type Cluster, copyAside, SERVERS, strike } from '../../support/accidents.ts';
import { CliSandbox } from '../../support/cli.ts';
import { Operator } from '../../support/operator.ts';
import { SeededRandom } from '../../support/seededRandom.ts';

/**
 * Injects failures into real processes, then runs each next command that vlog-dr prints, verbatim, until it
 * prints none. `ADVICE_SEED` sets the first seed, and `ADVICE_STORIES` sets the number of consecutive seeds
 * to run.
 */
const FIRST = Number(process.env.ADVICE_SEED ?? 2000);
const STORIES = Number(process.env.ADVICE_STORIES ?? 1);
const ROUNDS = 2;
const isEtcd = process.env.TEST_METASTORE === 'etcd';

/** The seed selects one of these clusters, in rotation. */
const CLUSTERS: readonly (Omit<Cluster, 'isEtcd'> & { readonly flags: readonly string[] })[] = [
  { logs: 1, zones: 1, repository: undefined, flags: ['--durability', 'majority'] },
  {
    logs: 3,
    zones: 1,
    repository: 'required',
    flags: ['--repo', 'file:///REPO', '--repo-mode', 'required'],
  },
  {
    logs: 2,
    zones: 3,
    repository: 'best-effort',
    flags: ['--repo', 'file:///REPO', '--repo-mode', 'best-effort', '--zones', '3'],
  },
  { logs: 2, zones: 1, repository: undefined, flags: [] },
  {
    logs: 2,
    zones: 1,
    repository: 'required',
    flags: ['--repo', 'file:///REPO', '--repo-mode', 'required', '--min-nodeset-size', '2'],
  },
];

describe('following the printed advice', () => {
  it.each(Array.from({ length: STORIES }, (_, n) => FIRST + n))(
    'leads to a healthy cluster with seed %i',
    async (seed) => {
      const random = new SeededRandom(seed);
      // Discard the first values, because they are similar for consecutive seeds.
      for (let n = 0; n < 20; n += 1) random.below(2);
      const drawn = CLUSTERS[seed % CLUSTERS.length] as (typeof CLUSTERS)[number];
      const cluster = { ...drawn, isEtcd };
      const sandbox = await CliSandbox.up(
        ...['--servers', String(SERVERS.length), '--logs', String(cluster.logs)],
        ...cluster.flags,
      );
      const operator = new Operator(sandbox, random);
      const { story, known } = operator;
      story.push(`${cluster.logs} logs ${cluster.flags.join(' ')}`);
      try {
        // About one in three clusters with several logs has an empty log.
        let logs = logsOf(cluster.logs).slice(random.below(3) === 0 && cluster.logs > 1 ? 1 : 0);
        for (let round = 0; round < ROUNDS; round += 1) {
          await load(sandbox, logs, '--entries', '30', '--reconfigure-every', '12');
          await copyAside(sandbox, cluster);
          await load(sandbox, logs, '--entries', '30', '--reconfigure-every', '12');
          await strike(2 + random.below(3), { sandbox, operator, cluster, random });
          await operator.follow(false);
          story.push('EVERYBODY IS BACK');
          await sandbox.must(0, 'sandbox', 'start', ...SERVERS.filter((id) => !known.gone.has(id)));
          if (!known.majorityGone)
            await sandbox.must(0, 'sandbox', 'start', ...(isEtcd ? ['m1', 'm2', 'm3'] : ['m1']));
          await operator.follow(true);
          await operator.verifyAll();
          logs = await operator.mustBeHealthy();
          await operator.readBack();
          story.push('HEALTHY');
          await load(sandbox, logs, '--entries', '5');
          await sandbox.must(0, 'reconfigure', ...logs, '--apply', '--yes');
          await load(sandbox, logs, '--entries', '5');
          await sandbox.must(0, 'verify', '--acked', sandbox.file('acked.jsonl'));
        }
        if (STORIES > 1) console.info(`${seed}: ${story.join('; ')}`);
      } catch (error) {
        const why = error instanceof Error ? error.message : String(error);
        throw new Error(`ADVICE_SEED=${seed}: ${story.join('; ')}\n${why}`, { cause: error });
      } finally {
        await sandbox.down();
      }
    },
  );
});

function logsOf(count: number): string[] {
  return Array.from({ length: count }, (_, n) => String(n + 1));
}

async function load(sandbox: CliSandbox, logs: readonly string[], ...more: string[]): Promise<void> {
  for (const log of logs) await sandbox.must(0, 'sandbox', 'load', '--log', log, ...more);
}
