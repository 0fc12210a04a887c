import { HOUR_MS } from '../../../../src/core/quantities.ts';
import type { ArchiveReport } from '../../../../src/core/restate/restore/archiveReport.ts';
import { assessOnce } from '../../../../src/engines/assess/restate/assessOnce.ts';
import { Alarms } from '../../../../src/engines/common/follow/alarms.ts';
import { RepositoryChecker } from '../../../../src/engines/common/follow/checks/repositoryChecker.ts';
import type { FollowEvent } from '../../../../src/engines/common/follow/status.ts';
import { startRestate } from '../../../../src/engines/daemon/start.ts';
import { listSets } from '../../../../src/engines/restate/backup/branches.ts';
import { requireBackups } from '../../../../src/engines/restate/connection.ts';
import { planBranchesPrune } from '../../../../src/repository/restate/records/pruneBranches.ts';
import { FINGERPRINT } from '../evidence.ts';
import { BEGAN_AT, type SteadySite } from './site.ts';

/** Runs the work of one process, and calls `done` after each part of it. Throws if a result is wrong. */
type Work = (site: SteadySite, done: (part: string) => void) => Promise<void>;

/** In this order, because `assess` uses the result of the follower's last check. */
export const WORK: readonly Work[] = [
  async (site, done) => {
    requireWhole(site, (await assessOnce(site.connection)).assessment.archive);
    done('`assess` without a follower');
  },
  follow,
  async (site, done) => {
    requireWhole(site, (await assessOnce(site.connection)).assessment.archive);
    done('`assess`');
  },
  async (site, done) => {
    const { backups } = requireBackups(site.connection);
    requireWhole(site, (await listSets(backups, FINGERPRINT, site.time.now)).archive);
    done('`backups list`');
  },
  async ({ connection, time: { now } }, done) => {
    const keepMs = now - BEGAN_AT - 4 * HOUR_MS;
    const policy = { now, keepMs, sets: { keep: 1, keepMs } };
    const { branches } = await planBranchesPrune(requireBackups(connection).backups, FINGERPRINT, policy);
    if (!branches[0]?.plan.bases.length) throw new Error('the prune would delete no base');
    done('the plan of `backups prune`');
  },
];

function requireWhole({ time }: SteadySite, report: ArchiveReport | undefined): void {
  const { from = Infinity, until = 0 } = report?.restorable[0] ?? {};
  if (report?.problems.length !== 0 || from > BEGAN_AT + 2 * HOUR_MS || until < time.now - 60_000)
    throw new Error('the archive is not restorable from its beginning to its end');
}

/** Runs the tasks of `backup --follow`, and holds back its prunes and checks to count them apart. */
async function follow(site: SteadySite, done: (part: string) => void): Promise<void> {
  const { connection, repository, time } = site;
  const events: FollowEvent[] = [];
  const emit = (event: FollowEvent): void => void events.push(event);
  const alarms = new Alarms(emit);
  // The oldest base expires when the next one is taken.
  const keepMs = time.now - BEGAN_AT - 2 * HOUR_MS;
  let allowPrune = (): void => {};
  const retention = new Promise((resolve) => {
    allowPrune = () => resolve({ keepMs });
  });
  const { follower, counted, createInspector } = await startRestate(
    { emit, alarms, probe: () => repository.probe() } as never,
    connection,
    { options: {}, hasData: true } as never,
    { read: () => retention } as never,
  );
  const stop = new AbortController();
  const inspector = createInspector(undefined);
  const checker = new RepositoryChecker(
    { ...connection, alarms, counted },
    { everyMs: undefined, bytesPerHour: 0 },
  );
  const passUntil = async (isDone: () => boolean): Promise<void> => {
    for (let seconds = 0; !isDone(); seconds += 1) {
      if (seconds > 600) throw new Error(`the follower is stuck: ${JSON.stringify(alarms.all())}`);
      await site.pass(1_000);
    }
  };
  const running = follower.run(stop.signal);
  try {
    await passUntil(() => follower.status().isBackedUp);
    done("the follower's start");
    allowPrune();
    await site.pass(0);
    await checker.check(inspector, stop.signal);
    done('its first prune and check');
    const until = time.now + 5 * 60_000;
    await passUntil(() => time.now >= until);
    done('five minutes of its rounds');
    await site.pass(HOUR_MS / 2);
    await passUntil(() => events.some((one) => one.event === 'base' && one.deleted > 0));
    done('its hourly base and prune');
    await checker.check(inspector, stop.signal);
    done('a later check');
    // The heap reaches its usual size only after several checks.
    for (let checks = 0; checks < 10; checks += 1) await checker.check(inspector, stop.signal);
    done('ten more checks');
    if (checker.status.problemsTotal > 0) throw new Error('a check has found damage');
  } finally {
    allowPrune();
    stop.abort();
    await running;
  }
}
