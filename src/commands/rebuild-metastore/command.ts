import { parseAcceptLoss } from '../../cli/acceptLoss.ts';
import type { Command } from '../../cli/app.ts';
import { evidenceFrom, parseCheckTime } from '../../cli/evidence.ts';
import { type Options, parseLogId } from '../../cli/options.ts';
import { nextCommand } from '../../core/commandLine.ts';
import { expandAll, hasConsent } from '../../core/consent.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { refusal, usageError } from '../../core/errors.ts';
import type { Observation } from '../../core/evidence.ts';
import { describeAbsentMembers, REFILL_EFFECT } from '../../core/findings/native/checks/startedEmpty.ts';
import { type LogId, type LogletId, logletId, recoveryId } from '../../core/ids.ts';
import { metaStoreTraits } from '../../core/metaStoreKinds.ts';
import type { Consent } from '../../core/native/reconstruct/consent.ts';
import { logsIn } from '../../core/native/reconstruct/reconstruct.ts';
import { assertMembersAgree } from '../../engines/common/memberAgreement.ts';
import type { Cluster } from '../../engines/native/cluster.ts';
import { PLAN_PATIENCE_MS } from '../../engines/native/observe/liveness.ts';
import { observe } from '../../engines/native/observe/observe.ts';
import { assertDestroyed } from '../../engines/native/observe/usableMetaStore.ts';
import type { MetaStore } from '../../log/metaStore.ts';
import { finishPlan } from '../../plans/flow.ts';
import { waitAtMost } from '../../system/hedge.ts';
import type { App } from '../shared/app.ts';
import { openEvidence } from '../shared/openEvidence.ts';
import { assertServersLostPromptly } from './native/lostServers.ts';
import { planRebuild, rebuildKind } from './native/plan.ts';
import { rebuildRequirements } from './native/requirements.ts';
import type { RebuildPlan } from './native/schema.ts';
import { rebuildRegisters } from './restate/command.ts';

/** `rebuild-metastore`: rebuilds a cluster's registers from all surviving evidence (protocol §5). */
export const rebuildMetastoreCommand: Command<App, 'rebuild-metastore'> = async (app, _, options) => {
  const connection = await app.connectAny();
  if (connection.engine === 'restate')
    return rebuildRegisters(app, connection, options, { command: 'rebuild-metastore' });
  const { cluster } = connection;
  const evidence = evidenceFrom(app, options);
  const { extra, into } = await openEvidence(app, connection, evidence);
  const stage = app.reporter.stage('querying every server');
  const observing = observe(cluster, { ...extra, ...parseCheckTime(options) }, into);
  // A refusal waits for the observation, which must remove its probe from the repository.
  const [observation] = await Promise.all([observing, assertMembersAgree(into)]).finally(() => observing);
  const answering = observation.servers.filter(({ answer }) => answer.kind === 'answered' && !answer.offline);
  stage.done(`${answering.length} of ${observation.servers.length} answer`);
  requireEvidence(observation);
  if (options.flag('apply')) requireRegisters(observation);
  else if (!observation.registerReadable)
    app.reporter.warn(
      'The target MetaStore is unreachable, so this plan assumes that its registers are empty.',
    );
  const consent = consentFrom(options, logsIn(observation));
  assertKnownLogs(observation, consent);
  const plan = planRebuild({
    observation,
    clusterName: cluster.name,
    recoveryId: recoveryId(app.random.ulid()),
    consent,
    reconfigure: options.flag('reconfigure'),
    setAsideDir: `${connection.config.stateDir}/set-aside`,
  });
  assertKnownSides(plan, consent);
  const isRefill = evidence.into === undefined && hasStartedEmpty(into, observation);
  if (isRefill) app.reporter.note(`This plan restores only the registers of the MetaStore. ${REFILL_EFFECT}`);
  const danger = isRefill ? describeAbsentMembers(await into.health()) : undefined;
  if (danger !== undefined)
    app.reporter.warn(`${danger} Prefer \`vlog-dr force-new-cluster\`, which keeps old members out.`);
  const kind =
    danger === undefined
      ? rebuildKind
      : { ...rebuildKind, wayWithoutLoss: () => nextCommand('force-new-cluster') };
  const assertFeasible = async () => {
    requireRegisters(observation);
    await Promise.all([assertOldStoreGone(cluster, into, plan), assertServersLostPromptly(cluster, plan)]);
  };
  const exit = await finishPlan(app, connection, { plan, evidence, kind, assertFeasible }, options);
  return danger !== undefined && exit === EXIT.done ? EXIT.attention : exit;
};

/** A plan that only asks for the consent does not wait for a store that is down. */
async function assertOldStoreGone(
  { metaStore, clock }: Cluster,
  into: MetaStore,
  plan: RebuildPlan,
): Promise<void> {
  if (plan.consent.oldMetaStoreDestroyed) await assertDestroyed(metaStore, into);
  else if (hasConsent(rebuildRequirements(plan).consents, 'old-metastore-destroyed'))
    await waitAtMost(clock, PLAN_PATIENCE_MS, assertDestroyed(metaStore, into));
}

function hasStartedEmpty({ description }: MetaStore, { registerReadable, registers }: Observation): boolean {
  return metaStoreTraits(description.kind).isReplicated && registerReadable && registers.length === 0;
}

export function consentFrom(options: Options<'rebuild-metastore'>, logs: readonly LogId[]): Consent {
  return {
    acceptLoss: parseAcceptLoss(options, 'rebuild-metastore').expand(logs),
    acceptUnproven: expandAll(options.list('acceptUnproven'), logs),
    oldMetaStoreDestroyed: options.flag('oldMetastoreDestroyed'),
    repositoryDestroyed: options.flag('repositoryDestroyed'),
    ...(options.texts('chooseSide').length > 0 && { chosenSides: chosenSides(options.list('chooseSide')) }),
  };
}

/** Parses values such as `1=LOGLET`. Several may be joined by commas. */
function chosenSides(given: readonly string[]): Map<LogId, LogletId> {
  const chosen = new Map<LogId, LogletId>();
  for (const text of given) {
    const [log = '', loglet = '', ...rest] = text.split('=');
    if (loglet === '' || rest.length > 0)
      throw usageError(
        `--choose-side takes LOG=LOGLET, like 1=01M8AKEQH87EK4QM098JAH84Z5, not ${JSON.stringify(text)}.`,
      );
    const id = parseLogId(log);
    if (chosen.has(id))
      throw usageError(`--choose-side names two sides of log ${log}, but only one can be kept.`);
    chosen.set(id, logletId(loglet));
  }
  return chosen;
}

/**
 * Rejects a chosen loglet that is unknown or would not be in the rebuilt log, because the operator must have
 * meant another one.
 */
function assertKnownSides(plan: RebuildPlan, { chosenSides: chosen = new Map() }: Consent): void {
  for (const [logId, loglet] of chosen) {
    const log = plan.logs.find((one) => one.logId === logId);
    if (log?.segments.some((segment) => segment.logletId === loglet)) continue;
    const sides = log?.sides.map((side) => `${logId}=${side.logletId}`) ?? [];
    throw refusal('E_USAGE', {
      message: `${loglet} is not on either side of a fork of log ${logId}.`,
      hint:
        sides.length > 0
          ? `The sides are ${sides.join(' and ')}.`
          : 'That log has no fork. Omit `--choose-side`.',
    });
  }
}

/** Rejects a consent for an unknown log, because the operator must have meant another one. */
function assertKnownLogs(observation: Observation, consent: Consent): void {
  const named = [...consent.acceptLoss, ...consent.acceptUnproven, ...(consent.chosenSides?.keys() ?? [])];
  const known = new Set(logsIn(observation));
  const unknown = named.filter((id) => !known.has(id));
  if (unknown.length === 0) return;
  throw refusal('E_UNKNOWN_LOG', {
    message: `A risk was accepted for log ${unknown.join(', ')}, but no such log is known.`,
  });
}

function requireEvidence(observation: Observation): void {
  if (observation.servers.some(({ answer }) => answer.kind === 'answered')) return;
  throw refusal('E_UNREACHABLE', {
    message:
      `None of the servers ${observation.servers.map((server) => server.serverId).join(', ')} ` +
      'is reachable, so there are no loglets to rebuild from.',
    hint: 'Start the servers, check their addresses, or pass `--from-data-dir` for each dead server.',
  });
}

/**
 * If the MetaStore is unreachable, only planning is allowed. Applying would seal the log, fail to write the
 * chain, and leave the log sealed.
 */
function requireRegisters({ registerReadable }: Observation): void {
  if (registerReadable) return;
  throw refusal('E_METASTORE_UNAVAILABLE', {
    message: 'The target MetaStore is unreachable.',
    hint: 'Start an empty MetaStore at that address, or choose another with `--into`. Then plan again.',
  });
}
