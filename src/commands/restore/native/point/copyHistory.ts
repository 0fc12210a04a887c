import { type Span, without } from '../../../../core/archive.ts';
import { sumBy } from '../../../../core/compare.ts';
import type { LogId } from '../../../../core/ids.ts';
import type { Chain } from '../../../../core/native/chain.ts';
import { isUncopied } from '../../../../core/native/restorePoint.ts';
import { ranges } from '../../../../core/text.ts';
import type { Cluster } from '../../../../engines/native/cluster.ts';
import { judge } from '../../../../engines/native/observe/clusterState.ts';
import { readAllRegisters } from '../../../../engines/native/observe/observePoint.ts';
import { CopyProgress } from '../../../../engines/native/restore/copyProgress.ts';
import type { ReturningServers } from '../../../../engines/native/restore/returningServers.ts';
import type { Journal } from '../../../../runs/journal.ts';
import { silentReporter, withMethods } from '../../../../system/ports.ts';
import { repairChosen } from '../../../repair/index.ts';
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
  journal: Journal,
  servers: ReturningServers,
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
  const isHistory = (logId: LogId, index: number): boolean => index === 0 && byId.has(logId);

  for (;;) {
    idleRounds += 1;
    await servers.probe(cluster);
    const repaired = await repairChosen(
      { cluster: quiet, journal, onRestored },
      { replace: [] },
      (logId, { index }) => isHistory(logId, index),
    );
    const registers = await readAllRegisters(cluster);
    const uncopied = logs.filter(({ logId }) => {
      const chain = registers.get(logId);
      return chain === undefined || isUncopied(point.id, chain);
    });
    const problems = [
      ...uncopied.map(({ logId }) => `The history of log ${logId} is not completely on the servers.`),
      ...(uncopied.length > 0 ? repaired.problems : []),
      ...repaired.failed.map(({ step, message }) => `${step}: ${message}`),
      ...repaired.left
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
