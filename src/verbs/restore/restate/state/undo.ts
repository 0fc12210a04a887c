import { usageError } from '../../../../core/errors.ts';
import {
  findState,
  hashState,
  labelObject,
  type ObjectDifference,
  type ServiceState,
} from '../../../../core/restate/objectState.ts';
import type { RestateConnection } from '../../../../engines/connection.ts';
import {
  loadState,
  type Replacement,
  savedStatePath,
} from '../../../../engines/restate/history/savedState.ts';
import { decodeSavedPlan } from '../../../../plans/file.ts';
import type { App } from '../../../app.ts';
import { STEPS } from './apply.ts';
import type { Candidate, Candidates } from './plan.ts';
import { outcomesSchema, restoreStatePlanSchema } from './schema.ts';

/** The writes of an earlier run. An interrupted run may have made only some of them. */
export interface EarlierRun {
  readonly service: string;
  readonly writes: readonly Replacement[];
  /** The number of objects that the run is known not to have restored. */
  readonly notWritten: number;
}

export async function readEarlierRun(
  app: Pick<App, 'runs'>,
  { config }: RestateConnection,
  runId: string,
): Promise<EarlierRun> {
  const { head, planJson, records } = await app.runs(config).show(runId);
  if (head.command !== 'restore-state')
    throw usageError(`Run ${runId} is a ${head.command}. Only a restore of objects can be undone.`);
  const { service } = decodeSavedPlan(restoreStatePlanSchema, `The plan of run ${runId}`, planJson).plan;
  if (!records.some((one) => one.type === 'begin' && one.step === STEPS.write))
    return { service, writes: [], notWritten: 0 };
  const outcomes = records.flatMap((one) =>
    one.type === 'done' && one.step === STEPS.readBack ? outcomesSchema.parse(one.result) : [],
  );
  const notWritten = new Set(
    outcomes.filter(({ outcome }) => outcome === 'changed' || outcome === 'rejected').map(labelObject),
  );
  const saved = await loadState(savedStatePath(config.stateDir, runId));
  const writes = saved.filter(({ id }) => !notWritten.has(labelObject(id)));
  return { service, writes, notWritten: notWritten.size };
}

/** An object can be put back without a consent only if it still has the state that the run wrote. Pure. */
export function compareWithRun(
  { writes, notWritten }: EarlierRun,
  current: ServiceState,
): Candidates & { readonly differences: readonly ObjectDifference[] } {
  const changed = writes
    .map(({ id, before, after }) => ({ id, from: before, to: findState(current, labelObject(id)), after }))
    .filter(({ from, to }) => hashState(from) !== hashState(to));
  const candidates = changed.map(
    ({ id, from, to, after }): Candidate => ({
      ...id,
      status: hashState(to) === hashState(after) ? 'damaged' : 'changed again',
      pastVersion: hashState(from),
      currentVersion: hashState(to),
      otherChanges: 0,
      wasBusy: false,
      isCleared: from.size === 0,
    }),
  );
  const leftOut = { unchanged: writes.length - changed.length, undamaged: notWritten, created: 0 };
  return { candidates, leftOut, differences: changed };
}
