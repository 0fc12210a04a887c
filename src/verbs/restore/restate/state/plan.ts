import { omitUndefined } from '../../../../core/compare.ts';
import { planConsents } from '../../../../core/consent.ts';
import type { ReplayResult } from '../../../../core/restate/objectHistory.ts';
import { describeChange } from '../../../../core/restate/objectSchemas.ts';
import {
  ALL_OBJECTS,
  hashState,
  labelObject,
  listObjects,
  type ObjectDifference,
  type ObjectId,
} from '../../../../core/restate/objectState.ts';
import { type DamageCriteria, diagnoseObject, hasCriteria } from '../../../../core/restate/stateRepair.ts';
import { listOf } from '../../../../core/text.ts';
import type { Draft } from '../../../../plans/plan.ts';
import { unsignedAssumption } from '../../../../plans/text.ts';
import type { PlannedObject, RestoreStatePlan } from './schema.ts';

/** An object that a plan would restore, before the operator's consents are considered. */
export interface Candidate extends Omit<PlannedObject, 'action'> {
  /** A handler that wrote to the object after the moment was already running at the moment. */
  readonly wasBusy: boolean;
  readonly isCleared: boolean;
}

export interface Candidates {
  readonly candidates: readonly Candidate[];
  readonly leftOut: RestoreStatePlan['leftOut'];
}

interface Comparison {
  /** `from` is the state at the moment, and `to` the current one. */
  readonly differences: readonly ObjectDifference[];
  readonly replayed: ReadonlyMap<string, ReplayResult>;
  readonly unchanged: number;
  /** The labels of the objects whose past state may lack an edit. */
  readonly doubtful: ReadonlySet<string>;
}

/** Chooses the objects to restore. An object that the operator named is never left out. Pure. */
export function chooseCandidates(
  { differences, replayed, unchanged, doubtful }: Comparison,
  { criteria, areNamed }: { readonly criteria: DamageCriteria; readonly areNamed: boolean },
): Candidates {
  const leftOut = { unchanged, undamaged: 0, created: 0 };
  const candidates: Candidate[] = [];
  const namesWriter = criteria.handlers.length > 0 || criteria.deployments.length > 0;
  for (const { id, from, to } of differences) {
    const [pastVersion, currentVersion] = [hashState(from), hashState(to)];
    const history = replayed.get(labelObject(id)) ?? {
      changes: [],
      version: pastVersion,
      hasUnknownWriter: false,
    };
    const { status, damage, others } = diagnoseObject(history, currentVersion, criteria);
    // If the records do not explain an object, the damage may be in those that are missing.
    if (!areNamed && hasCriteria(criteria) && damage.length === 0 && status !== 'unexplained')
      leftOut.undamaged += 1;
    else if (!areNamed && from.size === 0 && !(namesWriter && damage.length > 0)) leftOut.created += 1;
    else
      candidates.push({
        ...id,
        status: doubtful.has(labelObject(id)) ? 'unexplained' : status,
        pastVersion,
        currentVersion,
        ...omitUndefined({
          damage: damage[0] && describeChange(damage[0]),
          other: others[0] && describeChange(others[0]),
        }),
        otherChanges: others.length,
        wasBusy: history.changes.some(({ call }) => call?.wasRunning),
        isCleared: from.size === 0,
      });
  }
  return { candidates, leftOut };
}

export interface StateRequest extends Pick<RestoreStatePlan, 'cluster' | 'service' | 'origin' | 'waitMs'> {
  /** The values of `--accept-overwrite`. */
  readonly acceptOverwrite: readonly string[];
  readonly skipChanged: boolean;
  readonly isRegistered: boolean;
  readonly isSigned: boolean;
  /** The named objects that have no state, neither at the moment nor now. */
  readonly missing?: readonly ObjectId[];
}

/** With more objects than this, the plan asks for one consent that covers all of them. */
const MOST_CONSENTS = 4;

/** Plans to put the state of some objects back into the running cluster. Pure. */
export function draftRestoreState(
  { candidates, leftOut }: Candidates,
  request: StateRequest,
): Draft<RestoreStatePlan> {
  const { cluster, service, origin, waitMs, missing = [] } = request;
  const isAccepted = matchConsents(request.acceptOverwrite, candidates);
  const isSkipped = (one: Candidate): boolean =>
    request.skipChanged && one.status !== 'damaged' && !isAccepted(one);
  const restored = candidates.filter((one) => !isSkipped(one));
  const risky = restored.filter(({ status }) => status !== 'damaged');
  const unaccepted = risky.filter((one) => !isAccepted(one));
  const subjects =
    risky.length > MOST_CONSENTS
      ? [{ subject: ALL_OBJECTS, isGiven: unaccepted.length === 0 }]
      : risky.map((one) => ({ subject: labelObject(one), isGiven: isAccepted(one) }));
  const consents = planConsents(
    subjects.map((one) => ({ kind: 'accept-overwrite' as const, ...one })),
    ({ isGiven }) => isGiven,
  );
  const isUnregistered = !request.isRegistered && restored.some(({ isCleared }) => !isCleared);
  const isRefused = isUnregistered || unaccepted.length > 0;
  const attention = (objects: readonly ObjectId[], problem: string) =>
    objects.length > 0 && `${problem}: ${listObjects(objects)}.`;
  return {
    schemaVersion: 1,
    kind: 'restore-state',
    cluster,
    service,
    origin,
    objects: candidates.map((one) => {
      const { wasBusy: _wasBusy, isCleared: _isCleared, ...planned } = one;
      return { ...planned, action: isSkipped(one) ? 'skip' : 'restore' };
    }),
    leftOut,
    waitMs,
    ...consents,
    decision: isRefused ? 'refuse' : restored.length === 0 ? 'nothing to do' : 'apply',
    problems: listOf(
      isUnregistered &&
        `Restate accepts state only for a registered service, so register a deployment of ${service} first.`,
      attention(
        risky.filter(({ status }) => status === 'changed again'),
        `These objects have changes other than ${'runId' in origin ? 'that of the run' : 'the damage'}, ` +
          'which would be lost',
      ),
      attention(
        risky.filter(({ status }) => status === 'unexplained'),
        'The readable records do not explain the state of these objects, ' +
          'so restoring them may undo more than the damage',
      ),
      attention(
        restored.filter(({ wasBusy }) => wasBusy),
        'A handler was running on these objects at the moment, ' +
          'so their past state may contain a part of its work',
      ),
      attention(missing, 'These objects have no state, neither at the moment nor now'),
    ),
    assumptions: 'runId' in origin || restored.length === 0 ? [] : unsignedAssumption(request),
  };
}

/** A consent names an object by its label, or by its plain key if that is unambiguous. */
function matchConsents(values: readonly string[], objects: readonly ObjectId[]): (id: ObjectId) => boolean {
  if (values.includes(ALL_OBJECTS)) return () => true;
  const labels = new Set(objects.map(labelObject));
  const accepted = new Set(
    values.flatMap((value) => {
      if (labels.has(value)) return [value];
      const matches = objects.filter(({ key }) => key === value);
      return matches.length === 1 ? matches.map(labelObject) : [];
    }),
  );
  return (id) => accepted.has(labelObject(id));
}
