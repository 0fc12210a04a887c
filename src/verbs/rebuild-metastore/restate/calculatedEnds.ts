import { sha256 } from '../../../core/canonical.ts';
import { logletNamed } from '../../../core/restate/logs/loglets.ts';
import type { RestateLogPlan } from '../../../core/restate/rebuild/rebuildPlan.ts';
import { CHAINS, type Chains, PARTITIONS } from '../../../core/restate/values.ts';
import { correctEnds, PLACEHOLDER_VERSION } from '../../../engines/restate/registers/calculatedEnds.ts';
import { fillStore } from '../../../engines/restate/registers/fill.ts';
import type { Draft } from '../../../plans/plan.ts';
import type { Step, StepResult } from '../../../runs/step.ts';
import { type RegistersApplyInput, type SavedInput, type SavedRebuild, withSaved } from './replan.ts';
import type { RegistersPlan } from './schema.ts';

/** The registers that are placeholders until the calculated ends have been checked, in the order of writing. */
const WITHHELD = [CHAINS, PARTITIONS];

/** Whether the run checks calculated ends. Only the reviewed plan can add the steps for that. */
export function checksEnds(reviewed: Draft<RegistersPlan>, saved: StepResult<SavedRebuild>): boolean {
  return reviewed.calculatedEnds !== undefined && saved.value.plan.calculatedEnds !== undefined;
}

export function calculatedEndsSteps(
  plan: Draft<RegistersPlan>,
  saved: StepResult<SavedRebuild>,
): Step<RegistersApplyInput>[] {
  if (plan.calculatedEnds === undefined) return [];
  const summary = 'Check the calculated ends of segments against their records, before the partitions start.';
  const isNeeded = (): boolean => checksEnds(plan, saved);
  return [
    saved.from({
      name: 'check the ends',
      summary,
      describe:
        `Read the last records of ${plan.calculatedEnds.join(', ')}, ` +
        'and leave out those that were appended again to the next segment.',
      isNeeded,
      run: (input) => saveCorrected(withSaved(input, saved)),
    }),
    {
      name: 'start the partitions',
      summary,
      describe: 'Write the chains and the partition table, which were empty until now.',
      isNeeded,
      run: (input) => writeWithheld(withSaved(input, saved)),
    },
  ];
}

async function saveCorrected(input: SavedInput): Promise<SavedRebuild> {
  const { plan, keep, keptAs, journal } = input;
  const { chains, register } = await correctEnds(input, (plan.calculatedEnds ?? []).map(logletNamed));
  const values = new Map([...(await keep.load(keptAs)), [CHAINS, register]]);
  const registers = plan.registers.map((one) =>
    one.key === CHAINS ? { ...one, digest: sha256(register.bytes) } : one,
  );
  const logs = plan.logs.map((log) => withStartsOf(chains, log));
  return { plan: { ...plan, registers, logs }, keptAs: await keep.save(journal.runId, values) };
}

function withStartsOf({ logs }: Chains, log: RestateLogPlan): RestateLogPlan {
  const chain = logs.get(Number(log.logId)) ?? [];
  const segments = chain.flatMap(({ index, base }, at) => {
    const planned = log.segments.find((one) => one.index === index);
    const end = chain[at + 1]?.base;
    return planned === undefined ? [] : { ...planned, start: base, ...(end !== undefined && { end }) };
  });
  const shift = (log.segments.at(-1)?.start ?? 0n) - (segments.at(-1)?.start ?? 0n);
  const possiblyLost = log.loss.possiblyLost.map(({ from, to }) => ({
    from: from - shift,
    ...(to !== undefined && { to: to - shift }),
  }));
  return { ...log, segments, loss: { ...log.loss, possiblyLost } };
}

async function writeWithheld({ plan, keep, keptAs, cluster, clock }: SavedInput): Promise<void> {
  const saved = await keep.load(keptAs);
  for (const key of WITHHELD) {
    const registers = plan.registers.flatMap((one) =>
      one.key === key ? { ...one, before: PLACEHOLDER_VERSION } : [],
    );
    const values = new Map([...saved].filter(([one]) => one === key));
    await fillStore(cluster.registers, { plan: { ...plan, registers }, values, clock });
  }
}
