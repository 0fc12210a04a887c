import { planConsents, type Risk } from '../../core/consent.ts';
import { logId } from '../../core/ids.ts';
import { SIGNING_KEY_ASSUMPTION } from '../../core/restate/application/applicationSettings.ts';
import {
  type FoundProducers,
  listProducerAssumptions,
  listProducersToRewind,
  NO_PRODUCERS,
  PRODUCERS_WOULD_SKIP,
} from '../../core/restate/application/producers.ts';
import {
  type FoundSubscriptions,
  listSubscriptionAssumptions,
} from '../../core/restate/application/subscriptions.ts';
import type { ClusterSign } from '../../core/restate/nodes/clusterSigns.ts';
import { hasReached, type StandbyState } from '../../core/restate/standby/standby.ts';
import {
  BEHIND_MS,
  findAbandonObstacle,
  findPromotionObstacles,
  isMoveUnfinished,
  judgeStandby,
  type StandbyObservation,
  TO_KEEP_PRODUCTION,
} from '../../core/restate/standby/standbyHealth.ts';
import { durationText, listOf } from '../../core/text.ts';
import type { ArchiveMarks } from '../../engines/restate/restore/oldCluster.ts';
import type { Preview } from '../../engines/restate/standby/observe.ts';
import type { ProductionCheck } from '../../engines/restate/standby/production.ts';
import type { Draft } from '../../plans/plan.ts';
import { unsignedAssumption } from '../../plans/text.ts';
import type { AbandonPlan, PromotePlan } from './schema.ts';

export interface Evidence extends Pick<PromotePlan, 'cluster' | 'plannedAt' | 'takesSnapshots'> {
  readonly observation: StandbyObservation;
  readonly preview: Preview;
  readonly isSigned: boolean;
}

interface FailoverRequest {
  /** Absent if the repository is unreadable, or if the operator's consent made the search unnecessary. */
  readonly life: { readonly signs: readonly ClusterSign[]; readonly marks: ArchiveMarks } | undefined;
  readonly isFenced: boolean;
  readonly acceptsLoss: boolean;
  readonly subscriptions?: FoundSubscriptions;
  readonly ingestion?: FoundProducers;
  readonly areProducersStopped?: boolean;
}

const REACHES_DEPLOYMENTS =
  'The nodes of the standby can reach the listed deployments, and the Kafka clusters of any subscriptions.';

/** Plans the promotion of a standby whose production is lost. Pure. */
export function draftFailover(
  evidence: Evidence,
  {
    life,
    isFenced,
    acceptsLoss,
    subscriptions = [],
    ingestion = NO_PRODUCERS,
    areProducersStopped = false,
  }: FailoverRequest,
): Draft<PromotePlan> {
  const { observation, preview } = evidence;
  const { failure, outdated, until } = observation.archive;
  const obstacles = findPromotionObstacles(observation);
  const { at, archivedUntil = at } = preview.loss;
  const shortfalls = listOf(
    failure !== undefined && `The repository cannot be read: ${failure}`,
    outdated,
    ...preview.obstacles,
    preview.mayBeLate && 'If the repository is a replica, the missing objects may still arrive.',
    archivedUntil - at > BEHIND_MS &&
      `The last proven cut is ${durationText(archivedUntil - at)} before the end of the archive.`,
  );
  const outgrown = observation.fit.outgrown ?? preview.outgrown;
  const isInDoubt = outgrown !== undefined || observation.fit.older !== undefined;
  const producers = listProducersToRewind(ingestion);
  const accepted = listOf<Risk['kind']>(
    isFenced && 'production-fenced',
    acceptsLoss && 'accept-loss',
    areProducersStopped && 'producers-stopped',
  );
  const { needs, given } = planConsents<Risk>(
    [
      life?.signs.length !== 0 && { kind: 'production-fenced' },
      (shortfalls.length > 0 || isInDoubt) && { kind: 'accept-loss', subject: 'cluster' },
      producers.length > 0 && { kind: 'producers-stopped' },
    ],
    ({ kind }) => accepted.includes(kind),
  );
  return complete(evidence, obstacles.length > 0 || needs.length > given.length, {
    command: 'standby promote',
    loss: preview.loss,
    ...(subscriptions !== 'unreadable' && subscriptions.length > 0 && { subscriptions }),
    ...(producers.length > 0 && { producers }),
    ...(until !== undefined && { archiveAgeMs: Math.max(0, Math.round(observation.now - until)) }),
    ...(life && { archiveMarks: life.marks }),
    needs: obstacles.length > 0 ? given : needs,
    given,
    problems: listOf(
      ...obstacles,
      ...(life?.signs.map((sign) => describeSign(sign, observation.state)) ?? []),
      Boolean(life?.signs.length) &&
        isMoveUnfinished(observation) &&
        (findAbandonObstacle(observation) ?? TO_KEEP_PRODUCTION),
      ...shortfalls,
      shortfalls.length > 0 &&
        'The repository may hold later work than the standby can apply. A restore may recover that work.',
      outgrown,
      producers.length > 0 && PRODUCERS_WOULD_SKIP,
      ...observation.fit.problems,
      ...observation.fit.differences,
      life === undefined && !isFenced && 'It is unknown whether production is still running.',
    ),
    assumptions: [
      REACHES_DEPLOYMENTS,
      SIGNING_KEY_ASSUMPTION,
      ...listSubscriptionAssumptions(subscriptions),
      ...listProducerAssumptions(ingestion),
      isFenced
        ? 'Production is fenced: it cannot reach its clients, its deployments or Kafka. This was not checked.'
        : 'Production no longer runs. A cluster that is unreachable and has no follower shows no sign of ' +
          'life.',
    ],
  });
}

/** Plans a switchover. Pure. */
export function draftSwitchover(
  evidence: Evidence,
  production: ProductionCheck & { readonly file: string },
): Draft<PromotePlan> {
  const { observation, preview } = evidence;
  const problems = listOf(
    ...findSwitchoverObstacles(observation, production),
    ...(production.isSealed && hasAllRecords(observation)
      ? [describeLaterWork(evidence)]
      : [...preview.obstacles, preview.outgrown]),
  );
  return complete(evidence, problems.length > 0, {
    command: 'standby switchover',
    production: production.file,
    needs: [],
    given: [],
    problems: [...new Set(problems), ...observation.fit.differences],
    assumptions: [
      'Clients repeat the calls that were not answered during the pause, at the address of the new cluster.',
      'The nodes of the standby can reach the Kafka clusters of any subscriptions.',
    ],
  });
}

export function findSwitchoverObstacles(
  observation: StandbyObservation,
  { isSealed, problems }: ProductionCheck,
): string[] {
  return [...problems, ...(isSealed ? findObstaclesAfterSeal : findObstaclesBeforeSeal)(observation)];
}

/** A switchover sets `sealedAt` only if the standby's cut has reached the ends of the sealed logs. */
function hasAllRecords({ switchover }: StandbyObservation): boolean {
  return switchover?.sealedAt !== undefined;
}

/** A recovery may have reopened the logs of a production that is now unreachable. */
function describeLaterWork({ observation, preview }: Evidence): string | false {
  const held = new Map(observation.state.cut.logs.map((log) => [log.logId, log.end]));
  return (
    (preview.loss.records > 0 || preview.cut.logs.some((log) => log.end !== held.get(log.logId))) &&
    'The archive has records from after the seal, which the standby lacks. Run `vlog-dr standby promote`.'
  );
}

/** No cluster serves until the switchover finishes, so an alarm alone must not prevent that. */
function findObstaclesAfterSeal(observation: StandbyObservation): string[] {
  return listOf(observation.archive.outdated, ...findPromotionObstacles(observation));
}

/** A switchover cannot be undone and is not urgent, so it needs a standby without any problem of its own. */
function findObstaclesBeforeSeal(observation: StandbyObservation): string[] {
  // `checkProduction` compares the standby with the running production instead of its backups.
  const alarms = judgeStandby(observation).filter(
    ({ kind }) => kind !== 'productionSilent' && kind !== 'promotionUnfinished' && kind !== 'standbyUnfit',
  );
  return alarms.length > 0 ? alarms.map(({ message }) => message) : findPromotionObstacles(observation);
}

export function describeSign({ fingerprint, sign, address }: ClusterSign, state: StandbyState): string {
  const evidence = {
    answers: `is still running: a node answers at ${address}`,
    archive: 'is still running: a follower keeps extending its archive',
    rejects: `may still be running: ${address} rejects our credentials or fails the TLS handshake`,
  }[sign];
  const remedy = hasReached(state, 'final')
    ? 'To finish the promotion, stop its nodes.'
    : 'Stop its nodes, or make a switchover, which loses nothing.';
  return `Cluster ${fingerprint} ${evidence}. Both clusters would call the same deployments. ${remedy}`;
}

/** Plans to give up an unfinished move. `problem` is the reason why production cannot resume. Pure. */
export function draftAbandon(
  observation: StandbyObservation,
  cluster: AbandonPlan['cluster'],
  problem: string | undefined,
): Draft<AbandonPlan> {
  const { state, switchover, archive } = observation;
  const problems = listOf(findAbandonObstacle(observation) ?? problem);
  // An unreadable repository may still hold the record of an abandoned promotion.
  const hasWork =
    isMoveUnfinished(observation) || (state.outcome === 'abandoned' && archive.failure !== undefined);
  return {
    schemaVersion: 1,
    kind: 'abandon-promotion',
    command: 'standby abandon',
    cluster,
    fingerprint: state.fingerprint,
    source: state.source.fingerprint,
    ...(switchover && { production: switchover.production }),
    mustBeSeededAgain: hasReached(state, 'final'),
    decision: problems.length > 0 ? 'refuse' : hasWork ? 'apply' : 'nothing to do',
    problems,
    needs: [],
    given: [],
    assumptions: listOf(
      hasWork && problems.length === 0 && 'Production has all its data, and will keep running.',
    ),
  };
}

type Particulars = Pick<
  PromotePlan,
  | 'command'
  | 'production'
  | 'loss'
  | 'archiveAgeMs'
  | 'archiveMarks'
  | 'subscriptions'
  | 'producers'
  | 'needs'
  | 'given'
  | 'problems'
  | 'assumptions'
>;

function complete(
  { observation, preview, isSigned, ...head }: Evidence,
  isRefused: boolean,
  particulars: Particulars,
): Draft<PromotePlan> {
  const { state, archive } = observation;
  return {
    schemaVersion: 1,
    kind: 'promote-standby',
    ...head,
    ...particulars,
    fingerprint: state.fingerprint,
    source: state.source.fingerprint,
    replaces: archive.replacedBy ?? state.source.fingerprint,
    logs: preview.cut.logs.map((log) => ({ logId: logId(String(log.logId)), end: log.end })),
    services: preview.services,
    isRepositoryReadable: archive.failure === undefined,
    decision: isRefused ? 'refuse' : 'apply',
    assumptions: [...particulars.assumptions, ...unsignedAssumption({ isSigned })],
    ...(state.phase === 'promoted' && {
      decision: 'nothing to do',
      needs: [],
      given: [],
      problems: [],
      assumptions: [],
    }),
  };
}
