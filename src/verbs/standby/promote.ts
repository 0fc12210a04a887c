import type { Command } from '../../cli/app.ts';
import { usageError } from '../../core/errors.ts';
import { openStandby, type Standby } from '../../engines/restate/standby/context.ts';
import { observeStandby, previewPromotion } from '../../engines/restate/standby/observe.ts';
import { checkProduction, findSignsOfLife } from '../../engines/restate/standby/production.ts';
import { requireState } from '../../engines/restate/standby/state.ts';
import { finishPlan } from '../../plans/flow.ts';
import { completePlan } from '../../plans/steps.ts';
import type { App } from '../app.ts';
import { promoteKind as kind } from './apply.ts';
import { draftFailover, draftSwitchover, type Evidence } from './plan.ts';

export const promoteCommand: Command<App, 'standby promote'> = async (app, _, options) => {
  const accepted = options.texts('acceptLoss');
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
  const draft = draftFailover(evidence, { life, isFenced, acceptsLoss: accepted.length > 0 });
  return await finishPlan(app, connection, { plan: completePlan(draft, kind.steps), kind }, options);
};

export const switchoverCommand: Command<App, 'standby switchover'> = async (app, _, options) => {
  const file = app.absolute(options.required('production'));
  const connection = await app.connectAny();
  const evidence = await collectEvidence(openStandby(connection));
  const problems = await checkProduction(
    await app.connectRestateTo(file),
    evidence.observation.state.source.fingerprint,
  );
  const draft = draftSwitchover(evidence, { file, problems });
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
