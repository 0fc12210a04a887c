import { type Span, without } from '../../../../core/archive.ts';
import { sumBy } from '../../../../core/compare.ts';
import type { LogId } from '../../../../core/ids.ts';
import type { Chain } from '../../../../core/native/chain.ts';
import { isUncopied } from '../../../../core/native/restorePoint.ts';
import { ranges } from '../../../../core/text.ts';
import type { Cluster } from '../../../../engines/native/cluster.ts';
import { judge, observeCluster } from '../../../../engines/native/observe/clusterState.ts';
import { readAllRegisters } from '../../../../engines/native/observe/observePoint.ts';
import { CopyProgress } from '../../../../engines/native/restore/copyProgress.ts';
import type { Journal } from '../../../../runs/journal.ts';
import { silentReporter, withMethods } from '../../../../system/ports.ts';
import { applyRepair, planRepair } from '../../../repair/index.ts';
import type { RestorePointPlan } from './schema.ts';

/** The copy is given up after this many rounds in a row that have copied nothing. */
const IDLE_ROUNDS = 3;
const PAUSE_MS = 2_000;

/**
 * Copies the history of logs that already take appends, and returns the reasons why it is still incomplete. This is an
 * ordinary repair of their first segments, so `repair` can finish it, and it copes with trims and lost servers.
 */
export async function copyHistory(
  cluster: Cluster,
  { logs, point }: RestorePointPlan,
  { runId }: Journal,
): Promise<string[]> {
  const byId = new Map(logs.map((log) => [log.logId, log]));
  const stage = cluster.reporter.stage('copying the history');
  const progress = new CopyProgress(cluster.clock, logs);
  let idleRounds = 0;
  const onRestored = (logId: LogId, span: Span): void => {
    idleRounds = 0;
    stage.update(progress.advance(logId, span));
  };
  const quiet = { ...cluster, reporter: withMethods(cluster.reporter, { stage: silentReporter.stage }) };
  // The stores record the progress, so the steps of these repairs need no journal.
  const journal: Journal = { runId, step: (_, run) => run(), report: () => [] };
  const isHistory = (logId: LogId, index: number): boolean => index === 0 && byId.has(logId);

  for (;;) {
    idleRounds += 1;
    const whole = planRepair({
      cluster: { id: cluster.clusterId, name: cluster.name },
      observed: await observeCluster(cluster),
    });
    const work = whole.logs.map((log) => ({
      ...log,
      segments: log.segments.filter(({ index }) => isHistory(log.logId, index)),
    }));
    const plan = { ...whole, descriptors: [], logs: work.filter(({ segments }) => segments.length > 0) };
    const { failed, left } = await applyRepair({ cluster: quiet, plan, journal, onRestored });
    const registers = await readAllRegisters(cluster);
    const uncopied = logs.filter(({ logId }) => {
      const chain = registers.get(logId);
      return chain === undefined || isUncopied(point.id, chain);
    });
    const problems = [
      ...uncopied.map(({ logId }) => `The history of log ${logId} is not completely on the servers.`),
      ...(uncopied.length > 0 ? whole.problems : []),
      ...failed.map(({ step, message }) => `${step}: ${message}`),
      ...left
        .filter(({ logId, index }) => isHistory(logId, index))
        .map(
          ({ server, logId, because }) =>
            `${server} has no complete copy of the history of log ${logId}: ${because}.`,
        ),
    ];
    if (problems.length === 0) {
      stage.done(`${sumBy(logs, ({ bytes }) => bytes)} bytes`);
      return listNewGaps(logs, registers);
    }
    if (idleRounds === IDLE_ROUNDS) {
      stage.failed('incomplete');
      const { findings } = await judge(cluster);
      return [
        ...findings
          .filter(({ code }) => code === 'RESTORED_ENTRIES_UNREADABLE')
          .map(({ message }) => message),
        ...problems,
      ];
    }
    await cluster.clock.sleep(PAUSE_MS);
  }
}

/** Another command may have given up damaged entries since the plan was made. */
function listNewGaps(
  logs: RestorePointPlan['logs'],
  registers: ReadonlyMap<LogId, Chain | undefined>,
): string[] {
  return logs.flatMap(({ logId, gaps = [], unreadable = [] }) => {
    const { lost = [] } = registers.get(logId)?.segments.find(({ index }) => index === 0) ?? {};
    const added = lost.flatMap((span) => without(span, [...gaps, ...unreadable]));
    return added.length === 0 ? [] : [`Positions ${ranges(added)} of log ${logId} were given up.`];
  });
}
