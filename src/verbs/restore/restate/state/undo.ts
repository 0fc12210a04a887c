import { usageError } from '../../../../core/errors.ts';
import type { Call } from '../../../../core/restate/objects/objectCalls.ts';
import { describeChange } from '../../../../core/restate/objects/objectSchemas.ts';
import {
  findState,
  hashState,
  labelObject,
  listObjects,
  type ObjectDifference,
  type ObjectId,
  type ServiceState,
} from '../../../../core/restate/objects/objectState.ts';
import { judgeWrite } from '../../../../core/restate/objects/stateRepair.ts';
import { listOf } from '../../../../core/text.ts';
import type { RestateConnection } from '../../../../engines/restate/connection.ts';
import type { Changes } from '../../../../engines/restate/history/changes.ts';
import type { Writes } from '../../../../engines/restate/history/replaceState.ts';
import { loadState, savedStatePath } from '../../../../engines/restate/history/savedState.ts';
import { decodeSavedPlan } from '../../../../plans/file.ts';
import type { App } from '../../../app.ts';
import { hasBegunWriting, STEPS } from './apply.ts';
import { type Candidate, describeStates, listRunningWorkflows, type ValuedCandidates } from './candidates.ts';
import { outcomesSchema, positionsSchema, restoreStatePlanSchema } from './schema.ts';

/** The writes of an earlier run. An interrupted run may have made only some of them. */
export interface EarlierRun extends Writes {
  /** The fingerprint of the cluster to which the positions refer. */
  readonly clusterId: string;
  /** The labels of the objects that the run reported as not written. */
  readonly notWritten: ReadonlySet<string>;
}

export async function readEarlierRun(
  app: Pick<App, 'runs'>,
  { config }: RestateConnection,
  runId: string,
): Promise<EarlierRun> {
  const { head, planJson, records } = await app.runs(config).show(runId);
  if (head.command !== 'restore-state')
    throw usageError(`Run ${runId} is a ${head.command}. Only a restore of objects can be undone.`);
  const { service, cluster } = decodeSavedPlan(
    restoreStatePlanSchema,
    `The plan of run ${runId}`,
    planJson,
  ).plan;
  const listResults = (step: string) =>
    records.flatMap((one) => (one.type === 'done' && one.step === step ? [one.result] : []));
  const outcomes = listResults(STEPS.readBack).flatMap((result) => outcomesSchema.parse(result));
  const unwritten = outcomes.filter(({ outcome }) => outcome === 'changed' || outcome === 'rejected');
  return {
    service,
    clusterId: cluster.id,
    replacements: hasBegunWriting(records) ? await loadState(savedStatePath(config.stateDir, runId)) : [],
    positions: positionsSchema.parse(listResults(STEPS.save).at(-1) ?? []),
    notWritten: new Set(unwritten.map(labelObject)),
  };
}

interface SinceRun extends Pick<Changes, 'replayed'> {
  readonly current: ServiceState;
  readonly openCalls: readonly Call[];
  /** Whether every record since the run was read. */
  readonly isComplete: boolean;
}

/** An object can be put back without a consent only if the run's write is its last change. Pure. */
export function compareWithRun(
  { replacements, notWritten }: EarlierRun,
  { current, replayed, openCalls, isComplete }: SinceRun,
): ValuedCandidates {
  const leftOut = { unchanged: 0, undamaged: 0, created: 0 };
  const candidates: Candidate[] = [];
  const differences: ObjectDifference[] = [];
  const pending: ObjectId[] = [];
  const running = listRunningWorkflows(openCalls);
  for (const write of replacements) {
    const { id } = write;
    const label = labelObject(id);
    const difference = { id, from: write.before, to: findState(current, label) };
    const [before, after, found] = [
      hashState(write.before),
      hashState(write.after),
      hashState(difference.to),
    ];
    const history = replayed.get(label);
    const { changes = [], hasUnknownWriter = false } = history ?? {};
    const own = changes.findIndex(({ version, replaced }) => version === after && replaced === before);
    const isKnown = isComplete && !hasUnknownWriter;
    // A replay that lacks some writes can apply an edit that Restate ignored, so the run's report decides.
    if (isKnown ? own < 0 : notWritten.has(label)) leftOut.undamaged += 1;
    else if (found !== before) {
      const others = own < 0 ? [] : changes.slice(own + 1);
      const isChanged = found !== after || others.length > 0;
      const status = isKnown ? 'damaged' : 'unexplained';
      differences.push(difference);
      candidates.push({
        ...describeStates(difference, running),
        status: isChanged ? 'changed again' : status,
        ...(others[0] && { other: describeChange(others[0]) }),
        otherChanges: others.length,
        wasBusy: false,
      });
    } else if (own >= 0 && judgeWrite({ before, after, found }, history) === 'pending') pending.push(id);
    else leftOut.unchanged += 1;
  }
  const unresolved = listOf(
    pending.length > 0 &&
      `The run's writes of these objects still wait behind a running handler: ${listObjects(pending)}. ` +
        'Repeat the undo after that handler has finished.',
  );
  return { candidates, leftOut, differences, unresolved };
}
