import { ascending, omitUndefined } from '../../../../core/compare.ts';
import { listPeriods } from '../../../../core/restate/objects/deploymentPeriods.ts';
import type { Call } from '../../../../core/restate/objects/objectCalls.ts';
import {
  type Change,
  type ReplayResult,
  withoutChanges,
} from '../../../../core/restate/objects/objectHistory.ts';
import { describeChange } from '../../../../core/restate/objects/objectSchemas.ts';
import {
  findState,
  hashState,
  labelObject,
  listObjects,
  type ObjectDifference,
  type ObjectId,
  type ObjectState,
  type ServiceState,
} from '../../../../core/restate/objects/objectState.ts';
import {
  type DamageCriteria,
  diagnoseObject,
  explainsVersion,
  hasCriteria,
  matchesCriteria,
  mayBeDamage,
  namesWriter,
} from '../../../../core/restate/objects/stateRepair.ts';
import { listOf } from '../../../../core/text.ts';
import { isWritable } from '../../../../engines/restate/history/adminClient.ts';
import type { Changes } from '../../../../engines/restate/history/changes.ts';
import type { PlannedObject, RestoreStatePlan } from './schema.ts';

/** An object that a plan would restore, before the operator's consents are considered. */
export interface Candidate extends Omit<PlannedObject, 'action'> {
  /** The restored state may contain a part of a handler's writes. */
  readonly wasBusy: boolean;
  readonly isCleared: boolean;
  /** The restored state is too large for the admin API. */
  readonly isTooLarge?: boolean;
}

export interface Candidates {
  readonly candidates: readonly Candidate[];
  readonly leftOut: RestoreStatePlan['leftOut'];
}

/** The candidates with their values: `from` is the state to restore, and `to` the current one. */
export interface ValuedCandidates extends Candidates {
  readonly differences: readonly ObjectDifference[];
  /** Full sentences about the objects that need attention although they are not candidates. */
  readonly unresolved: readonly string[];
}

interface Comparison extends Pick<Changes, 'calls' | 'registry'> {
  readonly before: ServiceState;
  readonly after: ServiceState;
  readonly replayed: ReadonlyMap<string, ReplayResult>;
  /** The labels of the objects whose past state may lack an edit. */
  readonly doubtful: ReadonlySet<string>;
  /** The unfinished calls of the running cluster. */
  readonly openCalls: readonly Call[];
}

/** Chooses the objects to restore. An object that the operator named is never left out. Pure. */
export function chooseCandidates(
  { before, after, replayed, doubtful, openCalls }: Comparison,
  { criteria, areNamed }: { readonly criteria: DamageCriteria; readonly areNamed: boolean },
): ValuedCandidates {
  const leftOut = { unchanged: 0, undamaged: 0, created: 0 };
  const candidates: Candidate[] = [];
  const differences: ObjectDifference[] = [];
  const overwritten: ObjectId[] = [];
  const emptied: ObjectId[] = [];
  const running = listRunningWorkflows(openCalls);
  const all = [...new Map([...before, ...after, ...replayed])].sort(([a], [b]) => ascending(a, b));
  for (const [label, { id }] of all) {
    const history = replayed.get(label) ?? withoutChanges(id, findState(before, label));
    const to = findNewestState(history, findState(after, label));
    const { status, damage, others } = diagnoseObject(history, hashState(to), criteria);
    const [first] = damage;
    const from = first?.before ?? findState(before, label);
    const isUndamaged = hasCriteria(criteria) && first === undefined && status !== 'unexplained';
    const hasPastState = hashState(from) === hashState(to);
    const erasesHistory =
      namesWriter(criteria) && from.size === 0 && first !== undefined && first === history.changes[0];
    const hadState = damage.some((change) => (change.before?.size ?? 0) > 0);
    if (hasPastState && isDamagedAfterOthers(history, damage)) overwritten.push(id);
    else if (hasPastState && erasesHistory && hadState) emptied.push(id);
    else if (hasPastState || (isUndamaged && wasRepaired(history, criteria))) leftOut.unchanged += 1;
    else if (!areNamed && isUndamaged) leftOut.undamaged += 1;
    else if (!areNamed && from.size === 0 && !(namesWriter(criteria) && (first || status === 'unexplained')))
      leftOut.created += 1;
    else {
      const earlier = first?.before ? history.changes.slice(0, history.changes.indexOf(first)) : [];
      differences.push({ id, from, to });
      candidates.push({
        ...describeStates({ id, from, to }, running),
        status: doubtful.has(label) ? 'unexplained' : status,
        ...omitUndefined({
          isBeforeDamage: first?.before && (true as const),
          erasesHistory: erasesHistory || undefined,
          damage: first && describeChange(first),
          other: others[0] && describeChange(others[0]),
        }),
        otherChanges: others.length,
        wasBusy:
          [...damage, ...others].some(({ call }) => call?.wasRunning) ||
          earlier.some(({ call }) => call?.invocation === first?.call?.invocation),
      });
    }
  }
  const unresolved = listOf(
    overwritten.length > 0 &&
      'These objects have the same state as before their first damage, but later damage may have erased ' +
        `other changes: ${listObjects(overwritten)}. Review each with \`history show\`, ` +
        'and restore it from a moment just before the later damage.',
    emptied.length > 0 &&
      'These objects have lost their state, but the write that created them also counts as damage, ' +
        `so there is no earlier state to restore: ${listObjects(emptied)}. ` +
        'If the code was still correct then, give a later moment with --to.',
  );
  return { candidates, leftOut, differences, unresolved };
}

/** Whether another change lies between the first damage and the last. */
function isDamagedAfterOthers({ changes }: ReplayResult, damage: readonly Change[]): boolean {
  const [first, last] = [damage[0], damage.at(-1)];
  if (first === undefined || last === undefined) return false;
  return changes.indexOf(last) - changes.indexOf(first) >= damage.length;
}

/**
 * The records are read after the state, so they can show later writes. A final edit does not count, because it
 * may still wait in the object's queue.
 */
function findNewestState(history: ReplayResult, found: ObjectState): ObjectState {
  const endsWithCall = history.changes.at(-1)?.call !== undefined;
  return endsWithCall && explainsVersion(history, hashState(found)) ? history.state : found;
}

/** Call this only for an object without remaining damage. */
function wasRepaired({ changes }: ReplayResult, criteria: DamageCriteria): boolean {
  return changes.some((change) => matchesCriteria(change, criteria));
}

export function listRunningWorkflows(openCalls: readonly Call[]): Set<string> {
  return new Set(openCalls.filter(({ isWorkflow }) => isWorkflow).map(({ object }) => labelObject(object)));
}

/** The fields of a candidate that do not depend on its history. */
export function describeStates({ id, from, to }: ObjectDifference, running: ReadonlySet<string>) {
  return {
    ...id,
    pastVersion: hashState(from),
    currentVersion: hashState(to),
    isCleared: from.size === 0,
    isTooLarge: !isWritable(id, from),
    ...(!isWritable(id, to) && { isIrreversible: true as const }),
    ...(running.has(labelObject(id)) && { isRunning: true as const }),
  };
}

/** Names the objects that the damaging code can still write to after the repair. */
export function describeUnfinishedDamage(
  {
    replayed,
    openCalls,
    calls,
    registry = [],
  }: Pick<Comparison, 'replayed' | 'openCalls' | 'calls' | 'registry'>,
  criteria: DamageCriteria,
): string | undefined {
  if (!namesWriter(criteria)) return undefined;
  const damage = [...replayed.values()].flatMap(({ changes }) =>
    changes.filter((one) => matchesCriteria(one, criteria)),
  );
  // A handler of the same name on a fixed release does no damage.
  const deployments = [
    ...new Set([...criteria.deployments, ...damage.flatMap(({ call }) => call?.deployment ?? [])]),
  ];
  const periods =
    criteria.deployments.length > 0
      ? criteria.periods
      : deployments.flatMap((id) =>
          listPeriods(registry, id).filter((period) =>
            damage.some((one) => mayBeDamage(one, { handlers: [], deployments: [id], periods: [period] })),
          ),
        );
  const unfinished = openCalls.filter((call) => {
    if (call.deployment === undefined || !deployments.includes(call.deployment)) return false;
    const started = calls?.get(call.invocation)?.started;
    return mayBeDamage({ at: started?.at ?? 0, call: { ...call, started } }, { ...criteria, periods });
  });
  if (unfinished.length === 0) return undefined;
  return (
    'Unfinished invocations on the damaging deployment can still write to these objects: ' +
    `${listObjects(unfinished.map(({ object }) => object))}. ` +
    'Kill them or resume them on a fixed release, and plan again.'
  );
}
