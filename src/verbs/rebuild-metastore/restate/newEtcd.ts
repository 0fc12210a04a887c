import { z } from 'zod';
import { refusal } from '../../../core/errors.ts';
import { CHAINS } from '../../../core/restate/values.ts';
import type { RegisterStoreAdmin } from '../../../engines/metastore/admin.ts';
import {
  copyStep,
  membersThatServe,
  type NewClusterRun,
  newEtcdSteps,
  VERIFY_MEMBERS,
} from '../../../engines/metastore/newCluster/steps.ts';
import { assertAllReachable, fillStore } from '../../../engines/restate/registers/fill.ts';
import type { RegisterStore } from '../../../log/registerStore.ts';
import type { Draft } from '../../../plans/plan.ts';
import { runSteps, type Step, type StepResult, type Steps } from '../../../plans/steps.ts';
import { silentReporter } from '../../../system/ports.ts';
import { type RegistersApplyInput, type SavedInput, type SavedRebuild, withSaved } from './replan.ts';
import type { NewEtcd, RegistersPlan } from './schema.ts';
import { describeFill } from './write.ts';

type NewEtcdApply = SavedInput &
  NewClusterRun<RegisterStore> & { readonly admin: RegisterStoreAdmin; readonly made: NewEtcd };

/**
 * Creates an etcd with a majority again. The nodes keep running on their caches meanwhile, and see either all
 * of its registers or none.
 */
export function etcdSteps(
  plan: Draft<RegistersPlan>,
  made: NewEtcd,
  saved: StepResult<SavedRebuild>,
): Steps<RegistersApplyInput> {
  const fill: Step<NewEtcdApply & { readonly into: RegisterStore }> = {
    name: 'fill',
    describe: describeFill(plan),
    run: async ({ into, plan, keep, keptAs, clock }) =>
      fillStore(into, { plan, values: await keep.load(keptAs), clock }),
  };
  const etcd = newEtcdSteps(made, {
    steps: [fill],
    schema: z.void().optional(),
    run: (input: NewEtcdApply, into: RegisterStore) => runSteps([fill], { ...input, into }),
  });
  const verify = async (input: NewEtcdApply): Promise<void> => {
    await membersThatServe(input.admin, etcd.result(input));
    await assertAllReachable(input.cluster.registers);
    await input.cluster.registers.proveWritable();
  };
  const steps = [copyStep(made, copySurvivors), ...etcd.steps, { ...VERIFY_MEMBERS, run: verify }];
  const run = async (input: RegistersApplyInput): Promise<void> => {
    const { admin, reporter = silentReporter } = input;
    if (admin === undefined)
      throw refusal('E_USAGE', {
        message: 'This plan makes a new etcd, but the configuration names no etcd members.',
      });
    const now = withSaved(input, saved);
    await runSteps(steps, { ...now, admin, reporter, made: now.plan.newEtcd ?? made });
  };
  return [{ inner: steps, run }];
}

/** Copies the survivors, and checks that they still hold the registers on which the plan was based. */
async function copySurvivors({ admin, made, journal }: NewEtcdApply): Promise<void> {
  for (const { origin, name, registers, engine } of made.survivors) {
    // This survivor was unreadable at planning time, so the plan does not depend on it.
    if (engine === undefined) continue;
    const found = await admin.read({ origin, name }, { runId: journal.runId });
    const version = found.registers.get(CHAINS)?.version;
    if (version === registers[CHAINS] && found.registers.size === Object.keys(registers).length) continue;
    throw refusal('E_PLAN_OUT_OF_DATE', {
      message:
        `The registers in ${name} have changed since the plan was made, ` +
        'so something is still writing to it.',
      context: { survivor: name },
    });
  }
}
