import type { Output } from '../../../../cli/app.ts';
import { formatDifferences, formatLongTable } from '../../../../cli/valueText.ts';
import type { NextCommand } from '../../../../core/commandLine.ts';
import { flagsText } from '../../../../core/commandLine.ts';
import { grouped } from '../../../../core/compare.ts';
import { missingFlags } from '../../../../core/consent.ts';
import { formatTime } from '../../../../core/moment.ts';
import {
  labelObject,
  listObjects,
  type ObjectDifference,
} from '../../../../core/restate/objects/objectState.ts';
import { formatObject } from '../../../../core/restate/objects/objectText.ts';
import type { Outcome } from '../../../../core/restate/objects/stateRepair.ts';
import { listOf, plural } from '../../../../core/text.ts';
import { actionsText, titleOf } from '../../../../plans/text.ts';
import { formatPeriods } from '../../../shared/objectPeriods.ts';
import { isRisky } from './draft.ts';
import type { ObjectOutcome, PlannedObject, RestoreStatePlan } from './schema.ts';

/** Without `--verbose`, a table shows this many objects. */
const MOST_SHOWN = 20;

/** The objects that need a decision come first, because the table may be cut. */
function listShown({ objects }: RestoreStatePlan, { isVerbose }: Output): PlannedObject[] {
  const sorted = objects.toSorted((a, b) => Number(isRisky(b)) - Number(isRisky(a)));
  return isVerbose ? sorted : sorted.slice(0, MOST_SHOWN);
}

export function planValuesText(
  plan: RestoreStatePlan,
  differences: readonly ObjectDifference[],
  out: Output,
): string {
  const byLabel = new Map(differences.map((one) => [labelObject(one.id), one]));
  const shown = listShown(plan, out).flatMap((one) => byLabel.get(labelObject(one)) ?? []);
  return formatDifferences(shown, ['PAST', 'CURRENT'], out);
}

/** The plan. It includes the values only if `differences` is given. */
export function restoreStateText(
  plan: RestoreStatePlan,
  out: Output,
  differences?: readonly ObjectDifference[],
): string {
  const { objects, service, periods } = plan;
  const periodTable = periods && `\n${formatPeriods(periods, out)}`;
  if (plan.inputs !== undefined)
    return listOf(titleOf(plan, `restore objects of ${service}`), periodTable, '', ...plan.problems).join(
      '\n',
    );
  const count = plural(objects.filter(({ action }) => action === 'restore').length, 'object');
  const shown = listShown(plan, out);
  const rows = shown.map((one) => [
    formatObject(one),
    one.action,
    describeStatus(one, 'runId' in plan.origin),
  ]);
  const missing = missingFlags(plan);
  return listOf(
    titleOf(plan, `restore ${count} of ${service} to the state ${describeTarget(plan)}`),
    periodTable,
    rows.length > 0 && `\n${formatLongTable(out, ['KEY', 'ACTION', 'CHANGED SINCE THEN BY'], rows)}`,
    rows.length > 0 && differences && `\n${planValuesText(plan, differences, out)}`,
    objects.length > shown.length && `… and ${objects.length - shown.length} more (--verbose lists all)`,
    '',
    ...summarizeDamage(objects),
    ...describeLeftOut(plan),
    plan.decision !== 'nothing to do' &&
      'Only state is restored. Promises, timers, journals and queued calls stay as they are, and so do ' +
        'the effects of the undone calls on other objects and systems. Each object is restored on its own.',
    ...plan.problems.map((problem) => `ATTENTION: ${problem}`),
    missing.length > 0 &&
      `Requires: ${flagsText(missing)}, or --skip-changed to leave these objects as they are.`,
    ...actionsText(plan),
    plan.decision === 'nothing to do' && 'There is nothing to restore.',
  ).join('\n');
}

function describeTarget({ origin, objects }: RestoreStatePlan): string {
  if ('runId' in origin) return `before run ${origin.runId}`;
  const moment = formatTime(origin.at);
  const early = objects.filter(({ isBeforeDamage }) => isBeforeDamage).length;
  if (early === 0) return `at ${moment}`;
  const target = `just before each one's first damage since ${moment}`;
  return early === objects.length ? target : `${target}, or at that moment if it has none`;
}

export function describeIrreversible(objects: readonly PlannedObject[]): string[] {
  const large = objects.filter(({ action, isIrreversible }) => action === 'restore' && isIrreversible);
  return listOf(
    large.length > 0 &&
      `The restore of these objects cannot be undone, because they were too large: ${listObjects(large)}.`,
  );
}

function describeWriter({ handler, deployment }: NonNullable<PlannedObject['damage']>): string {
  if (handler === undefined) return 'an edit through the admin API';
  return deployment === undefined ? handler : `${handler} on ${deployment}`;
}

function describeStatus(
  { status, damage, other, otherChanges, isRunning, erasesHistory }: PlannedObject,
  isUndo: boolean,
): string {
  const describe = (change: NonNullable<typeof damage>): string =>
    `${change.handler ?? 'an edit'} at ${formatTime(change.at)}`;
  const parts = listOf(
    damage ? describe(damage) : isUndo && 'the run',
    other && `ALSO ${describe(other)}${otherChanges > 1 ? ` and ${otherChanges - 1} more` : ''}`,
    status === 'changed again' && other === undefined && 'ALSO later changes',
    status === 'unexplained' && 'UNKNOWN changes',
    erasesHistory && 'its WHOLE HISTORY',
    isRunning && 'STILL RUNNING',
  );
  return parts.join('; ');
}

/** Shows at a glance whether a restore would also undo ordinary work. */
function summarizeDamage(objects: readonly PlannedObject[]): string[] {
  const byWriter = grouped(objects, ({ action, damage }) =>
    action === 'restore' && damage !== undefined ? describeWriter(damage) : undefined,
  );
  return [...byWriter].map(
    ([writer, own]) => `Undoes the changes of ${writer}: ${plural(own.length, 'object')}.`,
  );
}

function describeLeftOut({ leftOut: { unchanged, undamaged, created }, origin }: RestoreStatePlan): string[] {
  const reason = 'runId' in origin ? 'that the run did not restore' : 'with other changes only';
  const parts = listOf(
    unchanged > 0 && `${plural(unchanged, 'object')} already in that state or repaired`,
    undamaged > 0 && `${plural(undamaged, 'object')} ${reason}`,
    created > 0 &&
      `${plural(created, 'object')} without state at that moment (to clear one, name it with --key)`,
  );
  return parts.length === 0 ? [] : [`Left as they are: ${parts.join('; ')}.`];
}

const EXPLANATIONS: Readonly<Record<Exclude<Outcome, 'restored'>, string>> = {
  changed: 'These objects were written during the repair, and have kept that write',
  pending:
    'The writes of these objects still wait behind a running handler. ' +
    'Restate will apply each unless the handler changes the object',
  rejected: 'Restate rejected the writes of these objects',
};

export function describeWithheld(objects: readonly ObjectOutcome[]): string[] {
  return listOf(
    objects.length > 0 &&
      'The run cannot read the records that show whether it had already written these objects, so it did ' +
        `not send their writes again: ${listObjects(objects)}. They do not have the past state. ` +
        'Make a new plan for them.',
  );
}

/** The `withheld` objects are left to `unresolved`, because no handler is known to delay their writes. */
export function restoredStateText(
  { service, objects, unresolved = [] }: RestoreStatePlan,
  { outcomes, withheld }: Readonly<Record<'outcomes' | 'withheld', readonly ObjectOutcome[]>>,
  undo: NextCommand,
): string {
  const unsent = new Set(withheld);
  const byOutcome = grouped(outcomes, (one) => (unsent.has(one) ? undefined : one.outcome));
  const restored = byOutcome.get('restored')?.length ?? 0;
  const skipped = objects.filter(({ action }) => action === 'skip');
  const running = objects.filter(({ action, isRunning }) => action === 'restore' && isRunning);
  return listOf(
    `Restored and read back ${restored} of ${plural(outcomes.length, 'object')} of ${service}.`,
    ...[...byOutcome].map(([outcome, own]) => {
      const statuses = [...new Set(own.flatMap(({ status }) => status ?? []))];
      const detail = statuses.length > 0 ? ` (HTTP ${statuses.join(', ')})` : '';
      return outcome !== 'restored' && `ATTENTION: ${EXPLANATIONS[outcome]}${detail}: ${listObjects(own)}.`;
    }),
    skipped.length > 0 &&
      `ATTENTION: These objects were skipped, and are not repaired: ${listObjects(skipped)}.`,
    running.length > 0 &&
      `ATTENTION: These workflows were running, and may still use the replaced values: ${listObjects(running)}.`,
    ...unresolved.map((problem) => `ATTENTION: ${problem}`),
    `To put the replaced values back, run \`${undo}\`.`,
    ...describeIrreversible(objects),
  ).join('\n');
}
