import { settleText } from '../../../core/native/reconstruct/text.ts';
import { listOf, logsText } from '../../../core/text.ts';
import { describeRebuiltLogs, type PlanSummary } from '../../../plans/effects.ts';
import { abridge, byLogs, listDoubts } from '../../../plans/text.ts';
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
  const unproven = logs.flatMap(({ logId, problems, wouldSettle }) =>
    problems.length === 0
      ? []
      : { logId, text: `${problems.map(({ message }) => message).join(' ')}${settleText(wouldSettle)}` },
  );
  const doubts = [...abridge(byLogs(unproven), false), ...listDoubts(plan.assumptions, STANDING)];
  return { effects, brief: isUsual(plan) ? { situation, doubts } : undefined };
}

const STANDING = [
  'This cluster never had a server',
  'From now on, no new disk is admitted',
  "No server's data was restored from an older copy.",
  'The objects of the restored segments are intact.',
  'The old MetaStore, and every client that could write to it,',
];

/** Forks, rejected evidence and entries that only the repository has need the plan's own text. */
function isUsual({ logs, rejectedEvidence }: RebuildPlan): boolean {
  return (
    rejectedEvidence.length === 0 &&
    logs.every(
      (log) =>
        log.verdict !== 'contradiction' &&
        (log.tooLarge ?? log.restorableTo ?? log.outsideChainTo) === undefined &&
        [log.changes, log.sides, log.abandoned].every(({ length }) => length === 0),
    )
  );
}
