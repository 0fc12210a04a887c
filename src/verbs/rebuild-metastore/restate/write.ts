import { DrError } from '../../../core/errors.ts';
import type { RegisterSet } from '../../../core/registerSet.ts';
import { hasFillers, isProvisioned, liveNodes } from '../../../core/restate/rebuild/rebuildPlan.ts';
import { listOf, plural } from '../../../core/text.ts';
import { withPlaceholders } from '../../../engines/restate/format/placeholders.ts';
import { awaitWaiting } from '../../../engines/restate/nodes/nodeControl.ts';
import { nodeStep, startNodeStep } from '../../../engines/restate/nodes/steps.ts';
import { assertAllReachable, writeSaved } from '../../../engines/restate/registers/fill.ts';
import { storeArchived, storeFillers } from '../../../engines/restate/registers/newLoglets.ts';
import type { Draft } from '../../../plans/plan.ts';
import { ifNeeded, summarized } from '../../../plans/steps.ts';
import type { Step, StepResult } from '../../../runs/step.ts';
import type { RegistersApplyInput, SavedInput, SavedRebuild } from './replan.ts';
import { replanAndSave, withSaved } from './replan.ts';
import type { RegistersPlan } from './schema.ts';

type WriteStep = Step<RegistersApplyInput>;

/**
 * Prepares the metadata store to be filled. If a built-in store is lost, the surviving nodes' parts of it are
 * moved aside first, because a store revived from one of them would be a second control plane. An etcd must
 * be reachable at every address, because a node that cannot reach an address stops and loses its cache.
 */
export function prepareStoreSteps(plan: Draft<RegistersPlan>): WriteStep[] {
  if (plan.store.kind === 'etcd')
    return [
      {
        name: 'every endpoint',
        summary: false,
        describe: 'Check that every etcd address is reachable before anything depends on it.',
        run: ({ cluster }) => assertAllReachable(cluster.registers),
      },
    ];
  if (!isProvisioned(plan)) return [];
  const started = liveNodes(plan).filter(({ setAside }) => setAside);
  const moved = plan.nodes.filter(({ setAside }) => setAside).map(({ name }) => name);
  const summary = `Restart ${moved.join(', ')} with the remains of the lost store moved aside.`;
  const steps: WriteStep[] = [
    ...moved.map((name) =>
      nodeStep(
        name,
        `set aside ${name}`,
        `Stop ${name}, copy its part of the lost store, and move that part aside.`,
        async (processControl, node, runId) => {
          // If nodes are lost, no other node has a copy of this node's state, so this node must shut down
          // cleanly.
          await processControl.stop(node, plan.stated.lost === undefined ? 'at once' : 'in order');
          await processControl.setMetadataAside(node, runId);
        },
      ),
    ),
    ...started.map(({ name }) =>
      startNodeStep(name, `Start ${name}, which then waits for a metadata store.`),
    ),
  ];
  return [
    ...summarized(summary, steps),
    {
      name: 'await a node',
      summary: false,
      describe: 'Wait until a node asks to be provisioned.',
      run: (input) => awaitWaiting(input, started),
    },
  ];
}

const ATTEMPTS = 5;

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
  const now = (input: RegistersApplyInput): SavedInput => {
    const current = withSaved(input, saved);
    return { ...current, extra: { ...current.extra, ...(options.isInspection && { isInspection: true }) } };
  };
  let conflicts = 0;
  const attempt = (turn: number): WriteStep[] => {
    const suffix = turn === 1 ? '' : ` ${turn}`;
    const retrying =
      turn > 1 &&
      'If a node has written a register in the meantime, plan again and write the updated values.';
    return listOf<WriteStep>(
      retrying &&
        saved.from({
          name: `keep${suffix}`,
          describe: retrying,
          run: (input) =>
            replanAndSave(now(input), 'Some registers were written, and each of them is valid on its own.'),
        }),
      options.describeArchived !== undefined && {
        name: `store archived records${suffix}`,
        describe: retrying || options.describeArchived,
        isNeeded: () => saved.value.plan.logs.some(({ archived }) => archived !== undefined),
        run: (input) => storeArchived(now(input)),
      },
      options.describeFillers !== undefined && {
        name: `store fillers${suffix}`,
        summary: 'Store records without effect after the ends of the shortened logs.',
        describe: retrying || options.describeFillers,
        isNeeded: () => hasFillers(saved.value.plan),
        run: (input) => storeFillers(now(input)),
      },
      {
        name: `fill${suffix}`,
        summary: options.summary ?? options.describe,
        describe: retrying || options.describe,
        run: (input) => writeSaved(now(input), (values) => selectValues(values, options)),
        onError: (error) => {
          if (!(error instanceof DrError && error.code === 'E_REGISTER_TAKEN') || turn === ATTEMPTS)
            throw error;
          conflicts = turn;
        },
      },
    );
  };
  const retries = Array.from({ length: ATTEMPTS - 1 }, (_, index) =>
    ifNeeded(() => conflicts > index, summarized(false, attempt(index + 2))),
  );
  return [...attempt(1), ...retries.flat()];
}

function selectValues(values: RegisterSet, { postponed, withholdsPartitions }: FillOptions): RegisterSet {
  if (withholdsPartitions?.()) return withPlaceholders(values);
  return new Map([...values].filter(([key]) => key !== postponed?.()));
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
  const keys = writes.map(({ key, version }) => `${key} (version ${version})`).join(', ');
  if (writes.length === 0)
    return plan.ignoredRegisters?.length
      ? 'Leave the chains, the nodes and the partitions as they are.'
      : 'Every register is already correct.';
  if (registers.every(({ before }) => before === null))
    return `Write ${keys} into the empty store${store.kind === 'etcd' ? ', in one transaction' : ''}.`;
  const order =
    store.state === 'empty'
      ? ' The epochs are written first, and the rest after the running nodes have read them.'
      : '';
  return `Write ${keys}, each only if its current value is still the one that was read.${order}`;
}
