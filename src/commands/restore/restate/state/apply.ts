import { refusal } from '../../../../core/errors.ts';
import type { LogPosition } from '../../../../core/restate/objects/objectCalls.ts';
import {
  findState,
  hashState,
  labelObject,
  type ServiceState,
  toObjectId,
} from '../../../../core/restate/objects/objectState.ts';
import { plural } from '../../../../core/text.ts';
import type { RestateConnection } from '../../../../engines/restate/connection.ts';
import type { AdminClient } from '../../../../engines/restate/history/adminClient.ts';
import { readAppliedPositions } from '../../../../engines/restate/history/laterRecords.ts';
import { findChangesSince, readBack, sendWrites } from '../../../../engines/restate/history/replaceState.ts';
import { loadState, saveState } from '../../../../engines/restate/history/savedState.ts';
import { readServiceState } from '../../../../engines/restate/history/serviceState.ts';
import type { Draft } from '../../../../plans/plan.ts';
import type { Procedure } from '../../../../plans/steps.ts';
import type { JournalRecord } from '../../../../runs/journal.ts';
import { stepResult } from '../../../../runs/step.ts';
import type { RestateApplying } from '../../../shared/planTarget.ts';
import {
  type ObjectOutcome,
  outcomesSchema,
  type PlannedObject,
  positionsSchema,
  type RestoreStatePlan,
} from './schema.ts';

export const STEPS = { save: 'save the values', write: 'write the state', readBack: 'read back' } as const;

interface Repairing extends RestateConnection, RestateApplying<RestoreStatePlan> {
  readonly admin: AdminClient;
  /** The file of this run that holds the replaced and the restored values. */
  readonly file: string;
  readonly readPast: () => Promise<ServiceState>;
  /** An earlier process of this run began the write step. */
  readonly mayHaveSent: boolean;
}

interface Repaired {
  readonly outcomes: readonly ObjectOutcome[];
  /** The objects that are not restored, and whose write could not safely be sent again. */
  readonly withheld: readonly ObjectOutcome[];
}

export function hasBegunWriting(records: readonly JournalRecord[]): boolean {
  return records.some((one) => one.type === 'begin' && one.step === STEPS.write);
}

export function listRestored({ objects }: Draft<RestoreStatePlan>): PlannedObject[] {
  return objects.filter(({ action }) => action === 'restore');
}

/**
 * The values are durable before the first write, so an interrupted run can be resumed or undone without the
 * repository. Every write is conditional on the version that the operator reviewed, and a resumed run
 * sends only the writes that the log does not have.
 */
export function restoreStateSteps(plan: Draft<RestoreStatePlan>): Procedure<Repairing, Repaired> {
  const [positions, unwritten] = [stepResult(positionsSchema), stepResult(outcomesSchema)];
  const outcomes = stepResult(outcomesSchema);
  return {
    steps: [
      positions.from({
        name: STEPS.save,
        describe: 'Save the current values in the directory of the run, so that the run can be undone.',
        isReadOnly: true,
        run: saveValues,
      }),
      unwritten.from({
        name: STEPS.write,
        describe:
          `Replace the state of ${plural(listRestored(plan).length, 'object')}, ` +
          'except for any that changes after this plan was made.',
        run: (input: Repairing) => writeValues(input, positions.value),
      }),
      outcomes.from({
        name: STEPS.readBack,
        describe: 'Read every object back, because Restate also acknowledges the writes that it ignores.',
        isReadOnly: true,
        run: (input: Repairing) => checkValues(input, positions.value, unwritten.value),
      }),
    ],
    result: () => {
      const unsent = new Set(unwritten.value.map(labelObject));
      const withheld = outcomes.value.filter(
        (one) => one.outcome === 'pending' && unsent.has(labelObject(one)),
      );
      return { outcomes: outcomes.value, withheld };
    },
  };
}

/** Saves the objects that still have the reviewed version. The run writes no others. */
async function saveValues(input: Repairing): Promise<readonly LogPosition[]> {
  const { plan, admin, file } = input;
  const objects = listRestored(plan);
  const past = await input.readPast();
  if (objects.some((one) => hashState(findState(past, labelObject(one))) !== one.pastVersion))
    throw refusal('E_PLAN_OUT_OF_DATE', {
      message: 'The past values are not the ones that the plan was made with.',
      hint: 'Plan again.',
    });
  const positions = plan.positions ?? (await readAppliedPositions(input));
  const current = await readServiceState(admin, { service: plan.service, objects });
  const replacements = objects.flatMap((one) => {
    const [before, after] = [findState(current, labelObject(one)), findState(past, labelObject(one))];
    return hashState(before) === one.currentVersion
      ? [{ id: toObjectId(one.key, one.scope), before, after }]
      : [];
  });
  await saveState(file, replacements);
  return positions;
}

/** Returns the rejected writes, and as `pending` the withheld ones, which only the read-back can judge. */
async function writeValues(input: Repairing, positions: readonly LogPosition[]): Promise<ObjectOutcome[]> {
  const writes = { service: input.plan.service, replacements: await loadState(input.file), positions };
  const readChanges = () => findChangesSince(input, writes);
  const { mayHaveSent } = input;
  const { rejected, withheld } = await sendWrites({ ...input, readChanges }, writes, { mayHaveSent });
  return [
    ...rejected.map(({ id, status }) => ({ ...id, outcome: 'rejected' as const, status })),
    ...withheld.map((id) => ({ ...id, outcome: 'pending' as const })),
  ];
}

async function checkValues(
  input: Repairing,
  positions: readonly LogPosition[],
  unwritten: readonly ObjectOutcome[],
): Promise<ObjectOutcome[]> {
  const { plan, file } = input;
  const rejected = unwritten.filter(({ outcome }) => outcome === 'rejected');
  const refusals = new Map(rejected.map((one) => [labelObject(one), one]));
  const sent = (await loadState(file)).filter(({ id }) => !refusals.has(labelObject(id)));
  const { service, waitMs } = plan;
  const objects = listRestored(plan);
  const found = await readBack(input, { service, objects, replacements: sent, positions, waitMs });
  return objects.map((one) => {
    const label = labelObject(one);
    return (
      refusals.get(label) ?? { ...toObjectId(one.key, one.scope), outcome: found.get(label) ?? 'changed' }
    );
  });
}
