import { listOf, logsText } from '../../../core/text.ts';
import { describeRebuiltLogs, type PlanSummary } from '../../../plans/effects.ts';
import type { RebuildPlan } from './schema.ts';
import { serversText } from './text.ts';

export function summarizeRebuild(plan: RebuildPlan): PlanSummary {
  const { logs, missingLogs = [], unlistedLogsMayBeOn } = plan;
  const thin = logs
    .filter(({ segments }) => segments.some((one) => one.underReplicated && one.state !== 'lost'))
    .map(({ logId }) => logId);
  const missing = missingLogs.map(({ logId }) => logId);
  const effects = {
    logs: listOf(
      ...describeRebuiltLogs(logs),
      missing.length > 0 && `No reachable server has the entries of ${logsText(missing)}.`,
      unlistedLogsMayBeOn !== undefined && 'A log that the plan does not list may be missing.',
    ),
    protection: listOf(thin.length > 0 && `Parts of ${logsText(thin)} have too few copies until a repair.`),
  };
  const situation = [
    `Plan: rebuild the MetaStore of ${plan.cluster.name} from the LogServers.`,
    serversText(plan),
  ];
  return { effects, brief: isPlain(plan) ? { situation, doubts: [] } : undefined };
}

/** Whether every server has answered and agrees, so that only the standing assumptions apply. */
function isPlain({
  servers,
  logs,
  rejectedEvidence,
  missingLogs,
  unlistedLogsMayBeOn,
}: RebuildPlan): boolean {
  return (
    servers.every(({ state }) => state === 'answered') &&
    rejectedEvidence.length === 0 &&
    (missingLogs ?? unlistedLogsMayBeOn) === undefined &&
    logs.every(
      (log) =>
        log.verdict === 'proven' &&
        log.tooLarge === undefined &&
        [log.loss.lost, log.problems, log.changes, log.sides, log.abandoned].every(
          ({ length }) => length === 0,
        ),
    )
  );
}
