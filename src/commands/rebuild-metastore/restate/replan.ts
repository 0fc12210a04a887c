import { flagsText } from '../../../core/commandLine.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { hasConsent, listSubjects, missingFlags } from '../../../core/consent.ts';
import { DrError, type Effect, NOTHING_CHANGED } from '../../../core/errors.ts';
import type { Interval } from '../../../core/ids.ts';
import { liveNodes } from '../../../core/restate/rebuild/rebuildPlan.ts';
import { nameInForce } from '../../../core/restate/rebuild/withheldDeployments.ts';
import { EPOCH_PREFIX, SCHEMA } from '../../../core/restate/values.ts';
import { listOf } from '../../../core/text.ts';
import type { RegisterStoreAdmin } from '../../../engines/metastore/admin.ts';
import { observeEtcd } from '../../../engines/metastore/restateRemains.ts';
import type { RegisterKeep } from '../../../engines/restate/cluster.ts';
import type { RestateExtra } from '../../../engines/restate/observe/observe.ts';
import type { Resuming } from '../../../engines/restate/restore/subscriptions.ts';
import { withPlanId } from '../../../plans/plan.ts';
import type { StepResult } from '../../../runs/step.ts';
import type { Reporter } from '../../../system/ports.ts';
import type { RestateApplying } from '../../shared/planTarget.ts';
import type { RegistersConsent } from './consent.ts';
import { draftRegisters, planNewEtcd } from './draft.ts';
import { assertNotSealed, observeForRebuild } from './observe.ts';
import { copiesFirst } from './pendingEnds.ts';
import type { NewEtcd, RegistersPlan } from './schema.ts';

/**
 * Observes and plans again right before making a change, and saves the register values. Throws if the new
 * plan is worse than the reviewed one. `effect` tells the operator, in that error, what has already been
 * changed.
 */
export async function replanAndSave(
  input: RegistersApplyInput,
  effect: Effect = NOTHING_CHANGED,
): Promise<SavedRebuild> {
  const { extra, plan, keep, journal, admin } = input;
  const { newEtcd: planned } = plan;
  const named = (planned?.survivors ?? []).flatMap(({ origin, name }) =>
    origin === 'member' ? [] : { origin, name },
  );
  const remains =
    planned && admin && (await observeEtcd(admin, { given: named, replace: planned.replace ?? [] }));
  const pausedByRun = (plan.subscriptions ?? []).flatMap(({ id, offsets, received }) =>
    offsets.length > 0 || received !== undefined ? id : [],
  );
  const observation = await observeForRebuild(input, { ...extra, pausedByRun }, remains);
  await assertNotSealed(input, observation);
  const { command, stated } = plan;
  const newEtcd = remains && planned && planNewEtcd(remains, planned);
  const request = { command, stated, newEtcd, consent: readConsent(plan) };
  const again = draftRegisters({ ...request, observation, isInspection: extra.isInspection === true });
  // Only the reviewed steps are run, whatever the new plan would list.
  const now = withPlanId({ ...again.plan, actions: plan.actions });
  const changes = worsened(plan, now);
  if (changes.length > 0)
    throw new DrError('E_PLAN_OUT_OF_DATE', {
      message:
        `The situation has become worse since plan ${plan.planId.slice(0, 12)} was made: ` +
        `${changes.join('; ')}.`,
      effect,
      context: { planId: plan.planId },
    });
  const kept = effect === NOTHING_CHANGED ? now : withEarlierIgnored(withEarlierDoubts(now, plan), plan);
  return { plan: kept, keptAs: await keep.save(journal.runId, again.values) };
}

/** After its first write, a run may find its own chains in the store. They prove nothing that was unproven before. */
export function withEarlierDoubts(now: RegistersPlan, earlier: RegistersPlan): RegistersPlan {
  const logs = now.logs.map((log) => {
    const before = earlier.logs.find(({ logId }) => logId === log.logId);
    if (log.verdict !== 'proven' || before?.verdict !== 'unproven' || before.loss.lost.length > 0) return log;
    const { verdict, problems, undecided } = before;
    return { ...log, verdict, problems, ...omitUndefined({ undecided }) };
  });
  if (logs.every((log, index) => log === now.logs[index])) return now;
  const problems = [...new Set([...now.problems, ...logs.flatMap((log) => log.problems)])];
  return { ...now, logs, verdict: 'unproven', problems };
}

/** Pausing the subscriptions may raise outdated deployments to exactly the version that the partitions have. */
function withEarlierIgnored(now: RegistersPlan, earlier: RegistersPlan): RegistersPlan {
  const find = ({ ignoredRegisters }: RegistersPlan) => ignoredRegisters?.find(({ key }) => key === SCHEMA);
  const ignored = find(earlier);
  if (earlier.subscriptions === undefined || ignored === undefined || find(now) !== undefined) return now;
  return { ...now, ignoredRegisters: [ignored, ...(now.ignoredRegisters ?? [])] };
}

export function readConsent(plan: RegistersPlan): RegistersConsent {
  return {
    acceptLoss: listSubjects(plan.given, 'accept-loss'),
    acceptUnproven: listSubjects(plan.given, 'accept-unproven'),
    lost: listSubjects(plan.given, 'lost'),
    oldMetaStoreDestroyed: hasConsent(plan.given, 'old-metastore-destroyed'),
    areProducersStopped: hasConsent(plan.given, 'producers-stopped'),
  };
}

/**
 * Returns the reasons why a plan may no longer be applied, as complete clauses, or none if it may. A cluster
 * keeps changing between plan and apply: leaders are elected, chains are rewritten, and tails grow. The
 * operator agreed to risks, losses and steps rather than to versions, so a change counts only if it makes one
 * of those worse.
 */
function worsened(reviewed: RegistersPlan, now: RegistersPlan): string[] {
  const { store } = reviewed;
  const missing = missingFlags(now);
  const refusals = missing.length > 0 ? [`it now needs ${flagsText(missing)}`] : now.problems;
  return listOf(
    now.cluster.id !== reviewed.cluster.id && `this is cluster ${now.cluster.id}, not ${reviewed.cluster.id}`,
    now.store.state !== store.state && `the metadata store ${STORE[now.store.state]} now`,
    ...(now.decision === 'refuse' ? refusals : []),
    ...lossesBeyond(reviewed, now),
    ...guessesBeyond(reviewed, now),
    ...unknownsBeyond(reviewed, now),
    ...stepsBeyond(reviewed, now),
    ...etcdChanges(reviewed.newEtcd, now.newEtcd),
  );
}

const STORE = { serves: 'serves', empty: 'is empty', lost: 'is lost' } as const;

export function lossesBeyond(reviewed: RegistersPlan, now: Pick<RegistersPlan, 'logs'>): string[] {
  return now.logs.flatMap(({ logId, loss }) => {
    const stated = reviewed.logs.find((log) => log.logId === logId)?.loss.lost ?? [];
    const beyond = loss.lost.find((lost) => !stated.some((one) => covers(one, lost)));
    return beyond === undefined ? [] : [`log ${logId} would lose records starting at ${beyond.from}`];
  });
}

/** The consent for a log covers the risk of a wrong end only if the reviewed plan has named that risk. */
function guessesBeyond(reviewed: RegistersPlan, now: RegistersPlan): string[] {
  const wasNamed = (id: string) => reviewed.logs.some(({ logId, undecided }) => logId === id && undecided);
  return now.logs.flatMap(({ logId, undecided }) =>
    undecided && hasConsent(now.given, 'accept-unproven', logId) && !wasNamed(logId)
      ? `an end in log ${logId} would be a guess`
      : [],
  );
}

function covers(one: Interval, other: Interval): boolean {
  return one.from <= other.from && (one.to === undefined || (other.to !== undefined && other.to <= one.to));
}

export function unknownsBeyond(reviewed: RegistersPlan, now: RegistersPlan): string[] {
  const remember = (plan: RegistersPlan) => plan.nodes.some(({ state }) => state === 'ALIVE');
  return [
    ...now.unknowns.flatMap(({ code, guess, what }) => {
      const known = reviewed.unknowns.find((one) => one.code === code);
      if (known === undefined) return `no source reports ${what} now`;
      return known.guess === guess ? [] : `the guess for ${what} is now ${guess}, not ${known.guess}`;
    }),
    ...(remember(reviewed) && !remember(now) ? ['no node has the registers cached now'] : []),
  ];
}

function usesArchive({ logs }: RegistersPlan): boolean {
  return logs.some(({ archived }) => archived !== undefined);
}

function stepsBeyond(reviewed: RegistersPlan, now: RegistersPlan): string[] {
  // A leader whose records are skipped answers no calls, so restarting it is harmless. Elections also happen
  // all the time.
  const isStopped = ({ setAside, restart }: RegistersPlan['nodes'][number]) =>
    setAside || (restart === true && now.stated.lost !== undefined);
  // The reviewed steps start only the nodes that answered, so one that has returned since would stay down.
  const hasReturned = ({ name, state }: RegistersPlan['nodes'][number]) =>
    state === 'silent' && liveNodes(now).some((node) => node.name === name);
  const stopped = new Set(
    reviewed.nodes.filter((node) => isStopped(node) && !hasReturned(node)).map(({ name }) => name),
  );
  const written = new Set(
    reviewed.registers.filter(({ action }) => action === 'write').map(({ key }) => nameInForce(key)),
  );
  return [
    ...now.nodes
      .filter((node) => isStopped(node) && !stopped.has(node.name))
      .map(({ name }) => `${name} would be restarted, too`),
    ...listOf(
      now.frozenElections && !reviewed.frozenElections && 'frozen leader elections would be lifted',
      usesArchive(now) && !usesArchive(reviewed) && 'records would be copied from the record archive',
      now.calculatedEnds && !reviewed.calculatedEnds && 'the ends of segments would have to be checked',
      copiesFirst(now) && !copiesFirst(reviewed) && 'the last records of a log would have to be copied',
      now.subscriptions && !reviewed.subscriptions && 'Kafka subscriptions would be paused',
      now.guessedFeatures && !reviewed.guessedFeatures && 'the features would be guessed',
    ),
    ...now.registers
      // Ignore epoch registers. Every election writes one, and the later of two epochs wins, regardless of
      // who wrote it.
      .filter(
        ({ key, action }) =>
          action === 'write' && !written.has(nameInForce(key)) && !key.startsWith(EPOCH_PREFIX),
      )
      .map(({ key }) => `${key} would be written, too`),
  ];
}

/** A new etcd must be created from exactly the survivor and members that were reviewed. */
function etcdChanges(reviewed: NewEtcd | undefined, now: NewEtcd | undefined): string[] {
  const shape = (etcd: NewEtcd | undefined): string =>
    JSON.stringify([
      etcd?.start,
      etcd?.first?.name,
      etcd?.cofounders?.map(({ name }) => name),
      etcd?.additions.map(({ name }) => name),
      etcd?.removals?.map(({ id }) => id),
      etcd?.survivors.filter(({ chosen }) => chosen).map(({ name }) => name),
    ]);
  return shape(reviewed) === shape(now) ? [] : ['the surviving etcd data or the usable hosts have changed'];
}

export interface RegistersApplyInput extends RestateApplying<RegistersPlan> {
  readonly extra: RestateExtra;
  readonly keep: RegisterKeep;
  readonly connection: Resuming;
  /** Controls the processes of the etcd members. Needed if the plan creates a new etcd. */
  readonly admin?: RegisterStoreAdmin | undefined;
  readonly reporter?: Reporter;
}

/**
 * The plan that is actually applied: the reviewed plan updated to the cluster's current state, and the run's
 * file with its values.
 */
export interface SavedRebuild {
  readonly plan: RegistersPlan;
  readonly keptAs: string;
}

export type SavedInput = RegistersApplyInput & SavedRebuild;

/**
 * Returns the input for a step that runs after the registers were saved. The step works on the plan to which
 * those registers belong.
 */
export function withSaved(input: RegistersApplyInput, { value }: StepResult<SavedRebuild>): SavedInput {
  return { ...input, ...value, extra: { ...input.extra, stated: value.plan.stated } };
}
