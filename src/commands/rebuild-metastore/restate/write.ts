import { DrError } from '../../../core/errors.ts';
import type { RegisterSet } from '../../../core/registerSet.ts';
import { hasFillers, isProvisioned } from '../../../core/restate/rebuild/rebuildPlan.ts';
import { plural } from '../../../core/text.ts';
import { withPlaceholders } from '../../../engines/restate/format/placeholders.ts';
import { writeSaved } from '../../../engines/restate/registers/fill.ts';
import { storeArchived, storeFillers } from '../../../engines/restate/registers/newLoglets.ts';
import type { Draft } from '../../../plans/plan.ts';
import { ifNeeded, summarized } from '../../../plans/steps.ts';
import type { Step, StepResult } from '../../../runs/step.ts';
import type { RegistersApplyInput, SavedInput, SavedRebuild } from './replan.ts';
import { replanAndSave, withSaved } from './replan.ts';
import type { RegistersPlan } from './schema.ts';

type WriteStep = Step<RegistersApplyInput>;

const ATTEMPTS = 5;
const DESCRIBE_RETRY =
  'If a node has written a register in the meantime, plan again and write the updated values.';

interface FillOptions {
  readonly describe: string;
  readonly summary?: string;
  /** Absent if no record can come from the archive. */
  readonly describeArchived?: string | undefined;
  /** Absent if the registers can have no fillers. */
  readonly describeFillers?: string | undefined;
  /** The key of a register that a later step writes. */
  readonly postponed?: () => string | undefined;
  /** Whether placeholders are written for the chains and the partition table. */
  readonly withholdsPartitions?: () => boolean;
  readonly isInspection?: true;
}

/**
 * Writes the saved registers. If a node has written one of them since planning, everything is planned and
 * written again, because a leader that extends its log must not stop a recovery halfway. `saved` then holds
 * the plan that was written.
 */
export function fillSteps(saved: StepResult<SavedRebuild>, options: FillOptions): WriteStep[] {
  const fill: Fill = { saved, options, conflicts: 0 };
  const steps = attemptSteps(fill, 1);
  for (let attempt = 2; attempt <= ATTEMPTS; attempt += 1) {
    const hasPreviousFailed = (): boolean => fill.conflicts >= attempt - 1;
    const retry = [replanStep(fill, attempt), ...attemptSteps(fill, attempt)];
    const described = retry.map((step) => ({ ...step, describe: DESCRIBE_RETRY }));
    steps.push(...ifNeeded(hasPreviousFailed, summarized(false, described)));
  }
  return steps;
}

/** The state that all attempts share. */
interface Fill {
  readonly saved: StepResult<SavedRebuild>;
  readonly options: FillOptions;
  /** The number of attempts that have found a register written by a node. */
  conflicts: number;
}

function replanStep(fill: Fill, attempt: number): WriteStep {
  return fill.saved.from({
    name: nameStep('keep', attempt),
    describe: DESCRIBE_RETRY,
    run: (input) =>
      replanAndSave(
        withLatestPlan(input, fill),
        'Some registers were written, and each of them is valid on its own.',
      ),
  });
}

/** The records are stored first, so that no chain names a loglet that lacks them. */
function attemptSteps(fill: Fill, attempt: number): WriteStep[] {
  const { saved, options } = fill;
  const steps: WriteStep[] = [];
  if (options.describeArchived !== undefined)
    steps.push({
      name: nameStep('store archived records', attempt),
      describe: options.describeArchived,
      isNeeded: () => saved.value.plan.logs.some(({ archived }) => archived !== undefined),
      run: (input) => storeArchived(withLatestPlan(input, fill)),
    });
  if (options.describeFillers !== undefined)
    steps.push({
      name: nameStep('store fillers', attempt),
      summary: 'Store records without effect after the ends of the shortened logs.',
      describe: options.describeFillers,
      isNeeded: () => hasFillers(saved.value.plan),
      run: (input) => storeFillers(withLatestPlan(input, fill)),
    });
  steps.push({
    name: nameStep('fill', attempt),
    summary: options.summary ?? options.describe,
    describe: options.describe,
    run: (input) => writeSaved(withLatestPlan(input, fill), (values) => selectValues(values, options)),
    onError: (error) => {
      const isConflict = error instanceof DrError && error.code === 'E_REGISTER_TAKEN';
      if (!isConflict || attempt === ATTEMPTS) throw error;
      fill.conflicts = attempt;
    },
  });
  return steps;
}

/** Journals store these names, and those of the first attempt have no number. */
function nameStep(name: string, attempt: number): string {
  return attempt === 1 ? name : `${name} ${attempt}`;
}

function withLatestPlan(input: RegistersApplyInput, { saved, options }: Fill): SavedInput {
  const current = withSaved(input, saved);
  if (!options.isInspection) return current;
  return { ...current, extra: { ...current.extra, isInspection: true } };
}

function selectValues(values: RegisterSet, { postponed, withholdsPartitions }: FillOptions): RegisterSet {
  if (withholdsPartitions?.()) return withPlaceholders(values);
  const postponedKey = postponed?.();
  return new Map([...values].filter(([key]) => key !== postponedKey));
}

export function summarizeFill(plan: Draft<RegistersPlan>): string {
  const { length } = plan.registers.filter(({ action }) => action === 'write');
  if (length === 0) return describeFill(plan);
  const registers = plural(length, 'register');
  return isProvisioned(plan) ? `Provision a new store, and write ${registers} to it.` : `Write ${registers}.`;
}

export function describeFill(plan: Draft<RegistersPlan>): string {
  const { store, registers } = plan;
  const writes = registers.filter(({ action }) => action === 'write');
  if (isProvisioned(plan))
    return (
      "Provision the store with the original nodes configuration and the nodes' current addresses, " +
      `then write ${plural(writes.length - 1, 'more register')}.`
    );
  if (writes.length === 0) {
    const { ignoredRegisters = [] } = plan;
    if (ignoredRegisters.length > 0) return 'Leave the chains, the nodes and the partitions as they are.';
    return 'Every register is already correct.';
  }

  const keys = writes.map(({ key, version }) => `${key} (version ${version})`).join(', ');
  const hasNoRegister = registers.every(({ before }) => before === null);
  if (hasNoRegister && store.kind === 'etcd')
    return `Write ${keys} into the empty store, in one transaction.`;
  if (hasNoRegister) return `Write ${keys} into the empty store.`;

  const conditionalWrite = `Write ${keys}, each only if its current value is still the one that was read.`;
  if (store.state !== 'empty') return conditionalWrite;
  return `${conditionalWrite} The epochs are written first, and the rest after the running nodes have read them.`;
}
