import { parseAcceptLoss } from '../../cli/acceptLoss.ts';
import type { Command } from '../../cli/app.ts';
import { openWebhook } from '../../cli/webhook.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { attempt, causeOf, isPortError, usageError } from '../../core/errors.ts';
import { BEHIND_MS, judgeStandby } from '../../core/restate/standby/standbyHealth.ts';
import { openStandby } from '../../engines/clusters/connection.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import { isProductionStopped, SEALED_FOR_GOOD } from '../../engines/restate/standby/abandon.ts';
import type { Standby } from '../../engines/restate/standby/context.ts';
import { type StandbyEvent, StandbyFollower } from '../../engines/restate/standby/follower.ts';
import { isReady, listStandbyMetrics } from '../../engines/restate/standby/metrics.ts';
import { observeStandby, previewPromotion } from '../../engines/restate/standby/observe.ts';
import { findFailoverProducers } from '../../engines/restate/standby/producers.ts';
import { checkProduction, findSignsOfLife } from '../../engines/restate/standby/production.ts';
import { requireState } from '../../engines/restate/standby/state.ts';
import { findSubscriptions } from '../../engines/restate/standby/subscriptions.ts';
import { finishPlan } from '../../plans/flow.ts';
import { completePlan } from '../../plans/steps.ts';
import type { App } from '../shared/app.ts';
import { openMetrics } from '../shared/metrics.ts';
import { abandonSteps } from './abandon.ts';
import { draftAbandon, draftFailover, draftSwitchover, type Evidence } from './draft.ts';
import { abandonKind, promoteKind as kind } from './plan.ts';
import type { StandbyStatus } from './schema.ts';
import { formatEvent, statusText } from './text.ts';

const TRIM_EVERY_MS = 3_600_000;

/** `standby follow`: exits with 0 after a promotion, and with 3 if it is stopped while an alarm is active. */
export const followCommand: Command<App, 'standby follow'> = async (app, _, options) => {
  const trimEveryMs = options.duration('trimEvery') ?? TRIM_EVERY_MS;
  const standby = openStandby(await app.connectAny());
  const webhook = await openWebhook(app, options);
  const emit = (event: StandbyEvent): void => {
    app.out.line(event, formatEvent(event));
    if (event.event === 'alarm' || event.event === 'cleared')
      webhook({ ...event, code: event.kind, logId: null });
  };
  const follower = new StandbyFollower(standby, emit);
  const { status } = follower;
  const metrics = await openMetrics(app, options, {
    metrics: () => listStandbyMetrics(status, app.clock.now()),
    isHealthy: () => isReady(status),
  });
  emit({ event: 'started', repository: standby.backups.repository.url, metrics });
  if (standby.partitionSnapshots === undefined)
    app.reporter.warn('Without `partitionSnapshots`, the logs of the standby are never trimmed.');
  await follower.run(app.signal, trimEveryMs);
  const alarms = status.isPromoted ? [] : status.alarms.all().map(({ kind, message }) => ({ kind, message }));
  emit({ event: 'ended', isPromoted: status.isPromoted, alarms });
  return alarms.length === 0 ? EXIT.done : EXIT.attention;
};

export const statusCommand: Command<App> = async (app) => {
  const standby = openStandby(await app.connectAny());
  const observation = await observeStandby(standby, await requireState(standby.cluster));
  const { state, now, nodes, partitions } = observation;
  const { loss, ...preview } = await previewPromotion(standby, observation);
  const obstacles = preview.mayBeLate && now - preview.cut.at <= BEHIND_MS ? [] : preview.obstacles;
  const isPromoted = state.phase === 'promoted';
  const status: StandbyStatus = {
    phase: state.phase,
    fingerprint: state.fingerprint,
    source: state.source.fingerprint,
    at: state.cut.at,
    lagMs: isPromoted ? null : Math.max(0, now - state.cut.at),
    loss: isPromoted ? null : loss,
    nodes,
    partitions,
    alarms: [
      ...judgeStandby(observation),
      ...obstacles.map((message) => ({ kind: 'standbyFailing', message }) as const),
    ],
  };
  app.out.result(status, () => statusText(status));
  return status.alarms.length === 0 ? EXIT.done : EXIT.attention;
};

export const promoteCommand: Command<App, 'standby promote'> = async (app, _, options) => {
  const accepted = parseAcceptLoss(options, 'standby promote').names;
  if (accepted.some((value) => value !== 'cluster'))
    throw usageError('The loss is accepted as a whole: use `--accept-loss cluster`.');
  const connection = await app.connectAny();
  const standby = openStandby(connection);
  const evidence = await collectEvidence(standby);
  const { state, archive } = evidence.observation;
  const isFenced = options.flag('productionFenced');
  const searches = !isFenced && archive.failure === undefined && state.phase !== 'promoted';
  if (searches) app.reporter.note('Looking for signs that production is still running.');
  const life = searches
    ? await findSignsOfLife(standby, { ...state, source: state.source.fingerprint })
    : undefined;
  const { cut, hasNewEvents = false } = evidence.preview;
  const planned = { source: state.source, cut, hasNewEvents };
  const subscriptions = await findSubscriptions(standby, planned, archive.failure === undefined);
  const draft = draftFailover(evidence, {
    life,
    isFenced,
    acceptsLoss: accepted.length > 0,
    subscriptions,
    ingestion: await findFailoverProducers(standby, planned, archive.failure === undefined),
    areProducersStopped: options.flag('producersStopped'),
  });
  return await finishPlan(app, connection, { plan: completePlan(draft, kind.steps), kind }, options);
};

export const switchoverCommand: Command<App, 'standby switchover'> = async (app, _, options) => {
  const file = app.absolute(options.required('production'));
  const connection = await app.connectAny();
  const standby = openStandby(connection);
  const evidence = await collectEvidence(standby);
  const production = await checkProduction(
    standby,
    await app.connectRestateTo(file),
    evidence.observation.state,
  );
  const draft = draftSwitchover(evidence, { file, ...production });
  return await finishPlan(app, connection, { plan: completePlan(draft, kind.steps), kind }, options);
};

async function collectEvidence(standby: Standby): Promise<Evidence> {
  const { cluster, name, partitionSnapshots, configured, backups, clock } = standby;
  const observation = await observeStandby(standby, await requireState(cluster));
  return {
    observation,
    preview: await previewPromotion(standby, observation),
    cluster: { id: String(configured), name },
    plannedAt: Math.floor(clock.now() / 1_000),
    takesSnapshots: partitionSnapshots !== undefined,
    isSigned: backups.repository.signed !== undefined,
  };
}

export const abandonCommand: Command<App, 'standby abandon'> = async (app, _, options) => {
  const connection = await app.connectAny();
  const standby = openStandby(connection);
  const observation = await observeStandby(standby, await requireState(standby.cluster));
  const { switchover } = observation;
  const problem = switchover && (await checkResumable(await app.connectRestateTo(switchover.production)));
  const draft = draftAbandon(observation, { id: String(standby.configured), name: standby.name }, problem);
  const plan = completePlan(draft, abandonSteps);
  return await finishPlan(app, connection, { plan, kind: abandonKind }, options);
};

async function checkResumable(production: RestateConnection): Promise<string | undefined> {
  const isStopped = await attempt(() => isProductionStopped(production));
  if (!isPortError(isStopped)) return isStopped ? SEALED_FOR_GOOD : undefined;
  return (
    `It is unknown whether the switchover has sealed production: ${causeOf(isStopped)} If production is ` +
    'lost, run `vlog-dr standby promote`.'
  );
}
