import { omitUndefined } from '../../../../core/compare.ts';
import { planConsents } from '../../../../core/consent.ts';
import {
  ALL_OBJECTS,
  labelObject,
  listObjects,
  type ObjectId,
} from '../../../../core/restate/objects/objectState.ts';
import { listOf } from '../../../../core/text.ts';
import type { Draft } from '../../../../plans/plan.ts';
import { unsignedAssumption } from '../../../../plans/text.ts';
import { listReadings } from '../../../shared/objectNames.ts';
import { listUndecided } from '../../../shared/objectPeriods.ts';
import type { Candidate, Candidates } from './candidates.ts';
import type { PlannedObject, RestoreStatePlan } from './schema.ts';

export interface StateRequest
  extends Pick<
    RestoreStatePlan,
    'cluster' | 'service' | 'origin' | 'waitMs' | 'unresolved' | 'positions' | 'periods'
  > {
  readonly namesDeployment?: boolean;
  /** The values of `--accept-overwrite`. */
  readonly acceptOverwrite: readonly string[];
  readonly skipChanged: boolean;
  readonly isRegistered: boolean;
  readonly isSigned: boolean;
}

/** With more objects than this, the plan asks for one consent that covers all of them. */
const MOST_CONSENTS = 4;

const UNCHANGED_CODE =
  'The code of the deployment changed only when its registration did. ' +
  'If it was replaced at another time, limit the damage with --to and --damaged-until.';

/** Plans to put the state of some objects back into the running cluster. Pure. */
export function draftRestoreState(
  { candidates, leftOut }: Candidates,
  request: StateRequest,
): Draft<RestoreStatePlan> {
  const { cluster, service, origin, waitMs, positions, unresolved = [], periods = [] } = request;
  const head = {
    schemaVersion: 1,
    kind: 'restore-state',
    cluster,
    service,
    origin,
    waitMs,
    ...(periods.length > 0 && { periods }),
  } as const;
  if (listUndecided(periods).length > 0) return { ...head, ...askForPeriods(listUndecided(periods)) };
  const isAccepted = matchConsents(request.acceptOverwrite, candidates);
  const isSkipped = (one: Candidate): boolean => request.skipChanged && isRisky(one) && !isAccepted(one);
  const restored = candidates.filter((one) => !isSkipped(one));
  const risky = restored.filter(isRisky);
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
    ...head,
    objects: candidates.map((one) => {
      const { wasBusy: _wasBusy, isCleared: _isCleared, isTooLarge: _isTooLarge, ...planned } = one;
      return { ...planned, action: isSkipped(one) ? 'skip' : 'restore' };
    }),
    leftOut,
    ...(unresolved.length > 0 && { unresolved }),
    ...omitUndefined({ positions }),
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
        risky.filter(({ erasesHistory }) => erasesHistory),
        'The write that created these objects counts as damage, so their whole history would be erased. ' +
          'If the code was still correct then, give a later moment with --to',
      ),
      attention(
        restored.filter(({ wasBusy }) => wasBusy),
        'A handler was running on these objects at the restored moment, ' +
          'so their past state may contain a part of its work',
      ),
      attention(
        risky.filter(({ isRunning }) => isRunning),
        'These workflows are still running, and may use or store the damaged values again. ' +
          'Wait for them or kill them before you restore them',
      ),
      attention(
        restored.filter(({ isIrreversible }) => isIrreversible),
        'The current state of these objects is too large for the admin API, so their restore cannot be undone',
      ),
      attention(
        restored.filter(({ isTooLarge }) => isTooLarge),
        'The past state of these objects is too large for the admin API, so Restate will reject their writes',
      ),
      ...unresolved,
    ),
    assumptions:
      'runId' in origin || restored.length === 0
        ? []
        : listOf(request.namesDeployment && UNCHANGED_CODE, ...unsignedAssumption(request)),
  };
}

/** Until the operator has chosen, no change is known to be damage, so the plan lists no objects. */
function askForPeriods(deployments: readonly string[]) {
  return {
    objects: [],
    leftOut: { unchanged: 0, undamaged: 0, created: 0 },
    needs: [],
    given: [],
    decision: 'refuse' as const,
    problems: deployments.map(
      (id) => `Deployment ${id} was registered again or updated, so its id may name several releases.`,
    ),
    inputs: [{ flag: '--deployment', question: 'Which period did the damage (its full name, ID@NUMBER)?' }],
    assumptions: [],
  };
}

export function isRisky({ status, isRunning, erasesHistory }: Omit<PlannedObject, 'action'>): boolean {
  return status !== 'damaged' || isRunning === true || erasesHistory === true;
}

/** A consent names an object by its label, by its plain key if that is unambiguous, or as a table prints it. */
function matchConsents(values: readonly string[], objects: readonly ObjectId[]): (id: ObjectId) => boolean {
  if (values.includes(ALL_OBJECTS)) return () => true;
  const labels = new Set(objects.map(labelObject));
  const accepted = new Set(
    values.map((value) => {
      if (labels.has(value)) return value;
      const matches = objects.filter(({ key }) => key === value);
      const readings = matches.length === 1 ? matches : listReadings({ key: value });
      return readings.map(labelObject).find((label) => labels.has(label));
    }),
  );
  return (id) => accepted.has(labelObject(id));
}
