import { z } from 'zod';
import type { Frozen } from '../../../core/codec/common.ts';
import { isPortError, PortError } from '../../../core/errors.ts';
import {
  type RecoveredRegister,
  recoveredRegisterSchema,
} from '../../../core/restate/application/recoveredServices.ts';
import { liveNodes, type RestateLogResult } from '../../../core/restate/rebuild/rebuildPlan.ts';
import { withholdsDeployments } from '../../../core/restate/rebuild/withheldDeployments.ts';
import { SCHEMA, WITHHELD_SCHEMA } from '../../../core/restate/values.ts';
import { awaitNodesJoined } from '../../../engines/restate/nodes/nodeControl.ts';
import { planServices } from '../../../engines/restate/observe/recoverServices.ts';
import { mayPassWhileFilling, RETRYING } from '../../../engines/restate/registers/patch.ts';
import { type Steps, stepResult } from '../../../runs/step.ts';
import { retry } from '../../../system/retry.ts';
import { listDiscarded } from './onlyCopies.ts';
import type { RegistersApplyInput, SavedInput } from './replan.ts';

const foundStepSchema = z.strictObject({
  changes: z.array(z.strictObject({ result: recoveredRegisterSchema, before: z.number().int().min(0) })),
  /** The run's file with the values to write. Absent if there are none. */
  keptAs: z.string().exactOptional(),
});
type FoundServices = Frozen<z.infer<typeof foundStepSchema>>;

/**
 * Recovers the deployments and rules from the partitions. That must wait until the nodes have joined, because
 * they serve no records and report no versions before. The write makes the partitions discard their own copies,
 * so the first step saves the values and the outcome for a resumed run.
 */
export function servicesSteps(
  current: (context: RegistersApplyInput) => SavedInput,
  listTails: () => readonly RestateLogResult[],
): { readonly steps: Steps<RegistersApplyInput>; result(): readonly RecoveredRegister[] | undefined } {
  const found = stepResult(foundStepSchema);
  const summary = 'Recover the deployments and rules that the partitions use.';
  return {
    steps: [
      found.from({
        name: 'find the services',
        summary,
        describe:
          'Compare the deployments and rules with those that the partitions use. ' +
          'Read later ones from the logs, the partition snapshots or the directories of the nodes.',
        isNeeded: (context) => current(context).plan.ignoredRegisters !== undefined,
        run: (context) => findServices(current(context), listTails()),
      }),
      found.from({
        name: 'write the services',
        summary,
        describe: 'Write the deployments and rules with a version above every version in use.',
        isNeeded: () => found.optional?.keptAs !== undefined,
        run: (context) =>
          retry(
            context.clock,
            RETRYING,
            async (conflicts) => {
              const latest =
                conflicts === 0 ? found.value : await findServices(current(context), listTails());
              await writeServices(current(context), latest);
              return latest;
            },
            (error) => isPortError(error, 'conflict'),
          ),
      }),
    ],
    result: () => found.optional?.changes.map(({ result }) => result),
  };
}

async function findServices(input: SavedInput, tails: readonly RestateLogResult[]): Promise<FoundServices> {
  const { plan, extra, keep, journal } = input;
  const hasUnknown = (wanted: string) => plan.unknowns.some(({ code }) => code === wanted);
  const planned = await planServices(input, {
    serving: tails.flatMap(({ logId, writable, isUnknown }) => (writable || isUnknown ? Number(logId) : [])),
    dataDirs: extra.dataDirs,
    isFromBackup: hasUnknown('SERVICES_SINCE_BACKUP'),
    mayHaveRestarted:
      hasUnknown('SERVICES') || (plan.ignoredRegisters ?? []).some(({ key }) => key === SCHEMA),
    mayDiscard: listDiscarded(plan.given),
    isRewound: plan.logs.some(({ loss }) => loss.lost.length > 0),
  });
  const values = new Map(
    planned.flatMap(({ result, value }) => (value ? [[result.key, value] as const] : [])),
  );
  return {
    changes: planned.map(({ result, before, value }) => {
      const isWithheld = result.key === SCHEMA && value === undefined && withholdsDeployments(plan);
      return { result: { ...result, ...(isWithheld && { isWithheld }) }, before };
    }),
    ...(values.size > 0 && { keptAs: await keep.save(journal.runId, values) }),
  };
}

/** Throws the `PortError` `conflict` if an operator has changed a register since it was read. */
async function writeServices(input: SavedInput, { changes, keptAs }: FoundServices): Promise<void> {
  const { cluster, clock, keep, plan } = input;
  if (keptAs === undefined) return;
  const values = await keep.load(keptAs);
  for (const { before, result } of changes) {
    const { key, outcome } = result;
    const value = values.get(key);
    if (value === undefined) continue;
    const put = await retry(clock, RETRYING, () =>
      cluster.registers.compareAndSet(key, before || undefined, value),
    );
    // Only an earlier attempt of this step can have raised the register that far.
    if (put.outcome === 'conflict' && (put.current?.version ?? 0) < value.version)
      throw new PortError('conflict', { subject: `restate ${key}`, message: 'it keeps changing' });
    if (key !== SCHEMA) continue;
    const wasWithheld = withholdsDeployments(plan);
    if (wasWithheld)
      await retry(clock, RETRYING, () => cluster.registers.remove(WITHHELD_SCHEMA), mayPassWhileFilling);
    if (wasWithheld || outcome !== 'current')
      await awaitNodesJoined(input, liveNodes(plan), (versions) => (versions.get(key) ?? 0) >= value.version);
  }
}
