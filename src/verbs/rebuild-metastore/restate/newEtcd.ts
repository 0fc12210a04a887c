import { DrError } from '../../../core/errors.ts';
import { CHAINS } from '../../../core/restate/values.ts';
import type { RegisterStoreAdmin } from '../../../engines/MetaStoreAdmin.ts';
import type { RegisterStore } from '../../../log/RegisterStore.ts';
import type { Reporter } from '../../../system/ports.ts';
import { makeMetaStore, membersThatServe, STEPS } from '../etcd/apply.ts';
import { lookAgainAndKeep, type RegistersApplyInput } from './again.ts';
import { type RegistersApplied, settle } from './apply.ts';
import { fillStore, mustAnswerEverywhere } from './fill.ts';
import { keptStepSchema, type NewEtcd } from './schema.ts';

interface NewEtcdApply extends RegistersApplyInput {
  readonly admin: RegisterStoreAdmin;
  readonly made: NewEtcd;
  readonly reporter: Reporter;
}

/**
 * An etcd with a majority again, and all registers in it. The nodes live through it with what they cache.
 *
 *   1. keep        everything is observed and planned again; the values go into a file of this run.
 *   2. copy        every survivor, before anything else: whatever follows can be tried again from there.
 *   3. make        `makeMetaStore`: nodes see none of its registers, or all of them.
 *   4. verify      every member, every address that nodes list, every node, every log; guessed sequencers are settled between.
 */
export async function applyToNewEtcd(reviewed: NewEtcdApply): Promise<RegistersApplied> {
  const { journal, parts } = reviewed;
  const kept = () => lookAgainAndKeep(reviewed);
  const { plan, keptAs } = await journal.step('keep', kept, keptStepSchema.parse);
  const input = { ...reviewed, plan, keptAs, made: plan.newEtcd ?? reviewed.made };
  const { made, admin } = input;
  await journal.step(STEPS.copy, () => copySurvivors(input));
  const fill = (into: RegisterStore) =>
    journal.step('fill', async () =>
      fillStore(into, { plan, values: await input.keep.load(keptAs), clock: input.clock }),
    );
  const members = await makeMetaStore(
    { admin, made, journal, reporter: input.reporter },
    fill,
    () => undefined,
  );
  await journal.step(STEPS.verify, async () => {
    await membersThatServe(admin, members);
    await mustAnswerEverywhere(parts.cluster.registers);
    await parts.cluster.registers.proveWritable();
  });
  return await settle(input);
}

/** What the plan was made from must still be what survives. */
async function copySurvivors({ admin, made, journal }: NewEtcdApply): Promise<void> {
  for (const { origin, name, registers, engine } of made.survivors) {
    // Nothing of it could be read when this was planned: nothing rests on it.
    if (engine === undefined) continue;
    const found = await admin.read({ origin, name }, { runId: journal.runId });
    const version = found.registers.get(CHAINS)?.version;
    if (version === registers[CHAINS] && found.registers.size === Object.keys(registers).length) continue;
    throw new DrError('E_PLAN_OUT_OF_DATE', {
      message: `${name} holds other registers than when this was planned: it is written to. Nothing was changed.`,
      context: { survivor: name },
    });
  }
}
