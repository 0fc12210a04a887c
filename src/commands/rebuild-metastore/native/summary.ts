import type { LogResult } from '../../../core/native/reconstruct/rebuild.ts';
import { settleText } from '../../../core/native/reconstruct/text.ts';
import { listOf, logsText } from '../../../core/text.ts';
import { describeRebuiltLogs, type PlanSummary } from '../../../plans/effects.ts';
import type { Service } from '../../../plans/runResult.ts';
import { abridge, byLogs, listDoubts } from '../../../plans/text.ts';
import type { RebuildPlan } from './schema.ts';
import { serversText } from './text.ts';

export function summarizeRebuild(plan: RebuildPlan): PlanSummary {
  const { logs, missingLogs = [], unlistedLogsMayBeOn } = plan;
  const thin = logs
    .filter(({ segments }) => segments.some((one) => one.underReplicated && one.state !== 'lost'))
    .map(({ logId }) => logId);
  const missing = missingLogs.map(({ logId }) => logId);
  const stopped = listWithoutServers(plan);
  const effects = {
    logs: listOf(
      ...describeRebuiltLogs(logs, missing.length > 0 || unlistedLogsMayBeOn !== undefined),
      missing.length > 0 && `No reachable server has the entries of ${logsText(missing)}.`,
      unlistedLogsMayBeOn !== undefined && 'Any other log of this cluster may be missing.',
    ),
    temporary: listOf(
      stopped.length > 0 && `Too few servers are left for appends to ${logsText(stopped)}.`,
      thin.length > 0 && `Parts of ${logsText(thin)} have too few copies until a repair.`,
    ),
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

/** The logs that need a new loglet, for which no rule can be met. */
function listWithoutServers({ logs, servers }: RebuildPlan): string[] {
  const { length } = servers.filter(({ state }) => state === 'answered' || state === 'not admitted');
  return logs
    .filter(({ lastSegment, decision }) => lastSegment !== 'active' && decision !== 'left out')
    .filter(({ chain }) => chain?.nextRules.every(({ minNodesetSize }) => length < minNodesetSize))
    .map(({ logId }) => logId);
}

export function judgeService({ logs }: RebuildPlan, results: readonly LogResult[]): Service {
  const stopped = [
    ...logs.filter(({ decision }) => decision === 'left out'),
    ...results.filter(({ writable }) => !writable),
  ].map(({ logId }) => logId);
  return stopped.length === 0 ? { isServing: true } : { isServing: false, logs: stopped };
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
