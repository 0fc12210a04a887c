import { nextCommand } from '../../../commandLine.ts';
import { SEED_AGAIN } from '../../../restate/standby.ts';
import { judgeStandby, type StandbyAlarm, type StandbyObservation } from '../../../restate/standbyHealth.ts';
import { momentText } from '../../../text.ts';
import { type Finding, worstFirst } from '../../finding.ts';

const FAIL_OVER = { playbook: 'restate-failover', next: nextCommand('standby promote') };
const STATUS = nextCommand('standby status');

const OF_ALARM: Partial<Record<StandbyAlarm['kind'], Omit<Finding, 'message'>>> = {
  promotionUnfinished: { code: 'PROMOTION_UNFINISHED', ...FAIL_OVER },
  productionSilent: { code: 'PRODUCTION_SILENT', ...FAIL_OVER },
  repositoryFailing: { code: 'PRODUCTION_SILENT', ...FAIL_OVER },
  seedAgain: { code: 'STANDBY_OUTDATED', next: STATUS },
};

export function checkStandby(observation: StandbyObservation): Finding[] {
  const { source, cut } = observation.state;
  const problems = judgeStandby(observation).map(
    ({ kind, message }): Finding => ({
      ...(OF_ALARM[kind] ?? { code: 'STANDBY_DEGRADED', next: STATUS }),
      message,
    }),
  );
  const message =
    `These nodes are a standby of cluster ${source.fingerprint}. Their last proven cut is at ` +
    `${momentText(cut.at)}.`;
  return [...problems.sort(worstFirst), { code: 'STANDBY', message, next: STATUS }];
}

export function reportUnreadableStandby(cause: string): Finding[] {
  const message = `The metadata store of the standby cannot be read: ${cause} Bring its nodes back. ${SEED_AGAIN}`;
  return [
    { code: 'STANDBY_DEGRADED', message, next: STATUS },
    { code: 'STANDBY', message: 'These nodes are a standby.', next: STATUS },
  ];
}

interface Replacement {
  readonly fingerprint: string;
  readonly successor: string;
  readonly promotedAt: number;
}

/** A cluster that a standby has replaced must not be recovered, so this replaces all other findings. */
export function reportReplacement(promotion: Replacement): Finding {
  const advice =
    `If this configuration lists the promoted nodes, set \`cluster.fingerprint\` to "${promotion.successor}". ` +
    'To reuse the old nodes as a standby, empty them.';
  return { code: 'CLUSTER_REPLACED', message: `${describePromotion(promotion)} ${advice}` };
}

export function describePromotion({ fingerprint, successor, promotedAt }: Replacement): string {
  return (
    `A standby replaced cluster ${fingerprint} at ${momentText(promotedAt)}, and is now cluster ` +
    `${successor}. Keep the old nodes stopped, because both clusters would call the same deployments.`
  );
}
