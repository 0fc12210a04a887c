import { nextCommand } from '../../../commandLine.ts';
import { SEED_AGAIN } from '../../../restate/standby/standby.ts';
import {
  findAbandonObstacle,
  judgeStandby,
  type StandbyAlarm,
  type StandbyObservation,
} from '../../../restate/standby/standbyHealth.ts';
import { momentText } from '../../../text.ts';
import { type Finding, worstFirst } from '../../finding.ts';

const FAIL_OVER = { playbook: 'restate-failover', next: nextCommand('standby promote') };
const STATUS = nextCommand('standby status');

const OF_ALARM: Partial<Record<StandbyAlarm['kind'], Omit<Finding, 'message'>>> = {
  productionSilent: { code: 'PRODUCTION_SILENT', ...FAIL_OVER },
  repositoryFailing: { code: 'PRODUCTION_SILENT', ...FAIL_OVER },
  seedAgain: { code: 'STANDBY_OUTDATED', next: STATUS },
};

export function checkStandby(observation: StandbyObservation, isProductionAnswering = false): Finding[] {
  const { source, cut } = observation.state;
  const problems = judgeStandby(observation).map(
    ({ kind, message }): Finding =>
      kind === 'promotionUnfinished'
        ? reportUnfinished(observation, message, isProductionAnswering)
        : { ...(OF_ALARM[kind] ?? { code: 'STANDBY_DEGRADED', next: STATUS }), message },
  );
  const message =
    `These nodes are a standby of cluster ${source.fingerprint}. Their last proven cut is at ` +
    `${momentText(cut.at)}.`;
  return [...problems.sort(worstFirst), { code: 'STANDBY', message, next: STATUS }];
}

function reportUnfinished(
  observation: StandbyObservation,
  message: string,
  isProductionAnswering: boolean,
): Finding {
  const { state, switchover } = observation;
  const abandon = { code: 'PROMOTION_UNFINISHED', message, next: nextCommand('standby abandon') } as const;
  if (state.outcome === 'abandoned') return abandon;
  if (switchover !== undefined) {
    const next = nextCommand('standby switchover', '--production', switchover.production);
    return { code: 'SWITCHOVER_UNFINISHED', message, next };
  }
  const finish = { ...abandon, ...FAIL_OVER };
  if (!isProductionAnswering) return finish;
  return findAbandonObstacle(observation) === undefined
    ? { ...abandon, message: `Production answers again. ${message}` }
    : { ...finish, message: `${message} Production answers again, so stop the old nodes first.` };
}

/** The command needs the configurations of both clusters, and an earlier release has not noted them. */
export function reportSealedProduction(standby: string | undefined, production: string | undefined): Finding {
  return {
    code: 'SWITCHOVER_UNFINISHED',
    message:
      'A switchover has sealed the logs of this cluster permanently, and has not finished. No record is ' +
      'lost. Do not repair this cluster. If the switchover was interrupted, run it again with the ' +
      'configuration of the standby.',
    ...(standby !== undefined &&
      production !== undefined && {
        next: nextCommand('standby switchover', '--production', production, '--config', standby),
      }),
  };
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
export function reportReplacement(promotion: Replacement, standby?: string): Finding {
  const advice =
    `If this configuration lists the promoted nodes, set \`cluster.fingerprint\` to "${promotion.successor}". ` +
    'To reuse the old nodes as a standby, empty them.';
  return {
    code: 'CLUSTER_REPLACED',
    message: `${describePromotion(promotion)} ${advice}`,
    ...assessAt(standby),
  };
}

/** Only the standby knows whether it has leaders yet. */
export function reportUnfinishedReplacement(
  { fingerprint, successor, promotedAt }: Replacement,
  standby?: string,
): Finding {
  const message =
    `The promotion of a standby, cluster ${successor}, in place of cluster ${fingerprint} began at ` +
    `${momentText(promotedAt)}, and has not finished. This cluster is no longer backed up, and must not run ` +
    'if the standby serves. Assess the standby, with its configuration: the promotion can be finished ' +
    'there, or abandoned if it has served nothing.';
  return { code: 'CLUSTER_REPLACED', message, ...assessAt(standby) };
}

function assessAt(config: string | undefined): Pick<Finding, 'next'> {
  return config === undefined ? {} : { next: nextCommand('assess', '--config', config) };
}

export function describePromotion({ fingerprint, successor, promotedAt }: Replacement): string {
  return (
    `A standby replaced cluster ${fingerprint} at ${momentText(promotedAt)}, and is now cluster ` +
    `${successor}. Keep the old nodes stopped, because both clusters would call the same deployments.`
  );
}
