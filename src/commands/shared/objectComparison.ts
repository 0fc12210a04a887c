import type { ReplayResult } from '../../core/restate/objects/objectHistory.ts';
import { labelObject, type ServiceState } from '../../core/restate/objects/objectState.ts';
import { hasCriteria } from '../../core/restate/objects/stateRepair.ts';
import { listOf, logsText } from '../../core/text.ts';
import type { AdminClient } from '../../engines/restate/history/adminClient.ts';
import type { Changes } from '../../engines/restate/history/changes.ts';
import {
  listObjectIds,
  type ObjectSelection,
  readServiceState,
} from '../../engines/restate/history/serviceState.ts';
import {
  describeUnmatchedKeys,
  describeUnmatchedScope,
  describeUnmatchedWriters,
  listReadings,
  resolveKeys,
} from './objectNames.ts';
import { assertServiceExists } from './objectOptions.ts';
import { type ResolvedPeriods, resolvePeriods, type TypedCriteria } from './objectPeriods.ts';

interface ComparisonRequest {
  readonly selected: ObjectSelection;
  readonly criteria: TypedCriteria;
  readonly earlier: AdminClient;
  readonly later: AdminClient;
  /** Reads the records between the two states. Without it, only the states are compared. */
  readonly findChanges?: ((selection: ObjectSelection, states: ServiceState) => Promise<Changes>) | undefined;
}

export interface ObjectComparison extends Changes, ResolvedPeriods {
  readonly before: ServiceState;
  readonly after: ServiceState;
  /** Full sentences that say why the result may lack objects that the operator meant. */
  readonly problems: readonly string[];
}

const NO_CHANGES: Changes = { replayed: new Map<string, ReplayResult>(), incompleteLogs: [], ends: [] };

/** Reads the selected objects at two moments, for `history diff` and `restore --service`. */
export async function compareObjects(request: ComparisonRequest): Promise<ObjectComparison> {
  const { selected, earlier, later } = request;
  const { service, scope, objects } = selected;
  await assertServiceExists(service, [later, earlier]);
  const selection = { ...selected, objects: objects?.flatMap(listReadings) };
  const before = await readServiceState(earlier, selection);
  const after = await readServiceState(later, selection);
  // The records are read after the state, so that they include every change that the state contains.
  const changes = (await request.findChanges?.(selection, before)) ?? NO_CHANGES;
  const existing = new Set([...before.keys(), ...after.keys(), ...changes.replayed.keys()]);
  const keys = objects && resolveKeys(objects, (label) => existing.has(label));
  const keepSelected = <T>(all: ReadonlyMap<string, T>) =>
    new Map([...all].filter(([label]) => keys?.labels.has(label) ?? true));
  const replayed = keepSelected(changes.replayed);
  const { criteria, periods } = resolvePeriods(request.criteria, { ...changes, replayed });
  const { unmatched = [], ambiguities = [] } = keys ?? {};
  const isUnknownScope = scope !== undefined && objects === undefined && existing.size === 0;
  const known = unmatched.length > 0 || isUnknownScope ? await listKnownObjects(request) : [];
  const { incompleteLogs } = changes;
  const problems = listOf(
    unmatched.length > 0 && describeUnmatchedKeys(unmatched, known),
    ...ambiguities,
    isUnknownScope && describeUnmatchedScope(scope, known),
    ...describeUnmatchedWriters(
      criteria,
      [...replayed.values()].flatMap((one) => one.changes),
    ),
    // Without criteria, the states alone decide which objects are listed.
    hasCriteria(criteria) &&
      incompleteLogs.length > 0 &&
      `Some records of ${logsText(incompleteLogs.map(String))} could not be read, ` +
        'so objects may be missing from this list.',
  );
  return {
    ...changes,
    criteria,
    periods,
    replayed,
    before: keepSelected(before),
    after: keepSelected(after),
    problems,
  };
}

async function listKnownObjects({ selected: { service }, earlier, later }: ComparisonRequest) {
  const all = [...(await listObjectIds(earlier, service)), ...(await listObjectIds(later, service))];
  return [...new Map(all.map((id) => [labelObject(id), id])).values()];
}
