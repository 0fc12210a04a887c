import { usageError } from '../../../../core/errors.ts';
import type { Call } from '../../../../core/restate/objects/objectCalls.ts';
import type { Change } from '../../../../core/restate/objects/objectHistory.ts';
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
import type { App } from '../../../shared/app.ts';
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
  const finished = records.filter((record) => record.type === 'done');
  const listResults = (name: string) =>
    finished.filter(({ step }) => step === name).map(({ result }) => result);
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

/** What has become of one write of the earlier run. */
type WriteState =
  | { readonly kind: 'not written' }
  /** The write still waits behind a running handler. */
  | { readonly kind: 'pending' }
  /** The object has the state that it had before the run. */
  | { readonly kind: 'unchanged' }
  | {
      readonly kind: 'differs';
      readonly status: Candidate['status'];
      readonly laterChanges: readonly Change[];
    };

function classifyWrite(
  write: EarlierRun['replacements'][number],
  { notWritten }: EarlierRun,
  { current, replayed, isComplete }: SinceRun,
): WriteState {
  const label = labelObject(write.id);
  const before = hashState(write.before);
  const after = hashState(write.after);
  const found = hashState(findState(current, label));
  const history = replayed.get(label);
  const changes = history?.changes ?? [];
  const writeIndex = changes.findIndex(({ version, replaced }) => version === after && replaced === before);
  const isInHistory = writeIndex >= 0;
  const isHistoryComplete = isComplete && !history?.hasUnknownWriter;

  // A replay that lacks some writes can apply an edit that Restate ignored, so the run's report decides.
  const wasWritten = isHistoryComplete ? isInHistory : !notWritten.has(label);
  if (!wasWritten) return { kind: 'not written' };

  if (found === before) {
    const isPending = isInHistory && judgeWrite({ before, after, found }, history) === 'pending';
    return { kind: isPending ? 'pending' : 'unchanged' };
  }

  const laterChanges = isInHistory ? changes.slice(writeIndex + 1) : [];
  const isChangedAgain = found !== after || laterChanges.length > 0;
  if (isChangedAgain) return { kind: 'differs', status: 'changed again', laterChanges };
  return { kind: 'differs', status: isHistoryComplete ? 'damaged' : 'unexplained', laterChanges };
}

/** An object can be put back without a consent only if the run's write is its last change. Pure. */
export function compareWithRun(run: EarlierRun, since: SinceRun): ValuedCandidates {
  const leftOut = { unchanged: 0, undamaged: 0, created: 0 };
  const candidates: Candidate[] = [];
  const differences: ObjectDifference[] = [];
  const pending: ObjectId[] = [];
  const running = listRunningWorkflows(since.openCalls);
  for (const write of run.replacements) {
    const { id } = write;
    const state = classifyWrite(write, run, since);
    switch (state.kind) {
      case 'not written':
        leftOut.undamaged += 1;
        break;
      case 'pending':
        pending.push(id);
        break;
      case 'unchanged':
        leftOut.unchanged += 1;
        break;
      case 'differs': {
        const difference = { id, from: write.before, to: findState(since.current, labelObject(id)) };
        const [nextChange] = state.laterChanges;
        differences.push(difference);
        candidates.push({
          ...describeStates(difference, running),
          status: state.status,
          ...(nextChange && { other: describeChange(nextChange) }),
          otherChanges: state.laterChanges.length,
          wasBusy: false,
        });
      }
    }
  }
  const unresolved = listOf(
    pending.length > 0 &&
      `The run's writes of these objects still wait behind a running handler: ${listObjects(pending)}. ` +
        'Repeat the undo after that handler has finished.',
  );
  return { candidates, leftOut, differences, unresolved };
}
