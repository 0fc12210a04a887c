import { nextCommand } from '../../../core/commandLine.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { DrError } from '../../../core/errors.ts';
import type { Verdict } from '../../../core/evidence.ts';
import { logletNamed } from '../../../core/restate/logs/loglets.ts';
import { joiningNodes } from '../../../core/restate/rebuild/rebuildPlan.ts';
import { CHAINS, PARTITIONS } from '../../../core/restate/values.ts';
import { adviceText, capital, listed } from '../../../core/text.ts';
import { PLACEHOLDER_VERSION, requireValue } from '../../../engines/restate/format/placeholders.ts';
import { awaitNodesJoined } from '../../../engines/restate/nodes/nodeControl.ts';
import { copyLastRecords } from '../../../engines/restate/observe/copyLastRecords.ts';
import { askSequencers } from '../../../engines/restate/observe/corrections.ts';
import { fillStore } from '../../../engines/restate/registers/fill.ts';
import type { Draft } from '../../../plans/plan.ts';
import type { JournalRecord } from '../../../runs/journal.ts';
import type { Step, StepResult } from '../../../runs/step.ts';
import { pollUntil } from '../../../system/retry.ts';
import { draftRegisters } from './draft.ts';
import { observeForRebuild } from './observe.ts';
import { copiesFirst, hasRecordsToCopy } from './pendingEnds.ts';
import {
  lossesBeyond,
  type RegistersApplyInput,
  readConsent,
  type SavedInput,
  type SavedRebuild,
  withSaved,
} from './replan.ts';
import { type RegistersPlan, savedStepSchema } from './schema.ts';

/** The registers that are placeholders until the calculated ends have been checked, in the order of writing. */
const WITHHELD = [CHAINS, PARTITIONS];

/** A log-server starts a moment after its node has joined. One that takes longer leaves its records unread. */
const STARTING = { forMs: 15_000, everyMs: 250 };
const CHECK = 'check the ends';

/** Whether the run writes placeholders first. */
export function checksEnds(saved: StepResult<SavedRebuild>): boolean {
  return saved.value.plan.calculatedEnds !== undefined;
}

export function calculatedEndsSteps(
  plan: Draft<RegistersPlan>,
  saved: StepResult<SavedRebuild>,
): Step<RegistersApplyInput>[] {
  if (plan.calculatedEnds === undefined) return [];
  const summary = 'Find the exact ends of the segments in their records, and only then start the partitions.';
  const isNeeded = (): boolean => checksEnds(saved);
  return [
    saved.from({
      name: CHECK,
      summary,
      describe:
        'Read the records around the ends that no register states, and plan the chains again. ' +
        'Continue only if that needs no further consent.',
      isReadOnly: true,
      isNeeded,
      run: (input) => planChainsAgain(withSaved(input, saved)),
    }),
    { ...copyStep(saved), summary, isNeeded: () => isNeeded() && hasRecordsToCopy(saved.value.plan) },
    {
      name: 'start the partitions',
      summary,
      describe: 'Write the chains and the partition table, which were empty until now.',
      isNeeded,
      run: (input) => writeWithheld(withSaved(input, saved)),
    },
  ];
}

export function copyFirstStep(
  plan: Draft<RegistersPlan>,
  saved: StepResult<SavedRebuild>,
): Step<RegistersApplyInput> | false {
  return copiesFirst(plan) && { ...copyStep(saved), isNeeded: () => copiesFirst(saved.value.plan) };
}

function copyStep(saved: StepResult<SavedRebuild>): Step<RegistersApplyInput> {
  return {
    name: 'copy the last records',
    describe: 'Seal each loglet whose last records are on too few nodes, and copy them to the other nodes.',
    run: (input) => copyLastRecords(withSaved(input, saved)),
  };
}

/** Returns the verdict of a run, which may be better than that of its reviewed plan. */
export function readFinalVerdict(reviewed: RegistersPlan, journal: readonly JournalRecord[]): Verdict {
  const check = journal.find((record) => record.type === 'done' && record.step === CHECK);
  return check?.type === 'done' ? savedStepSchema.parse(check.result).plan.verdict : reviewed.verdict;
}

/** Replaces the saved chains and their verdict. The other registers have been written as they were reviewed. */
async function planChainsAgain(input: SavedInput): Promise<SavedRebuild> {
  const { plan, keep, keptAs, journal } = input;
  const { plan: again, values } = await planWithRecords(input);
  const reasons =
    again.decision === 'refuse'
      ? again.problems.filter((one) => !plan.problems.includes(one))
      : lossesBeyond(plan, again).map((one) => `${capital(one)}.`);
  if (again.decision === 'refuse' || reasons.length > 0)
    throw new DrError('E_PLAN_OUT_OF_DATE', {
      message: `The recovery has stopped before any partition started. ${reasons[0] ?? again.problems.join(' ')}`,
      effect: 'No record was changed.',
      hint:
        `Run ${adviceText(nextCommand('rebuild-metastore', '--from-loglets'))}. ` +
        'It uses any backup or node that you have added, and lists all problems and the consents that they need.',
      context: { planId: plan.planId },
    });
  const registers = plan.registers.map((one) => {
    const checked = again.registers.find(({ key }) => key === CHAINS);
    return one.key === CHAINS && checked ? { ...one, version: checked.version, digest: checked.digest } : one;
  });
  const { guessedSequencers: _, ...unchanged } = plan;
  const { verdict, logs, problems, guessedSequencers } = again;
  const saved = new Map([...(await keep.load(keptAs)), [CHAINS, requireValue(values, CHAINS)]]);
  return {
    plan: { ...unchanged, registers, verdict, logs, problems, ...omitUndefined({ guessedSequencers }) },
    keptAs: await keep.save(journal.runId, saved),
  };
}

async function planWithRecords(input: SavedInput): Promise<ReturnType<typeof draftRegisters>> {
  const { plan, extra, clock } = input;
  const missing = await awaitNodesJoined(input, joiningNodes(plan), () => true);
  if (missing.length > 0) throw cannotRead(`${listed(missing)} did not join`);
  // Once a log-server reports these loglets, it also returns their records, and no sequencer has to be guessed.
  await askSequencers(
    input,
    [...(plan.calculatedEnds ?? []), ...(plan.guessedSequencers ?? [])].map(logletNamed),
    STARTING,
  );
  const observation = await pollUntil(
    clock,
    STARTING,
    () => observeForRebuild(input, extra),
    ({ store, isEveryEndRead }) => store.state === 'serves' && isEveryEndRead,
  );
  const { command, stated } = plan;
  const planned = draftRegisters({ command, stated, observation, consent: readConsent(plan) });
  if (planned.plan.calculatedEnds !== undefined) throw cannotRead('a node has left the cluster again');
  return planned;
}

function cannotRead(cause: string): DrError {
  return new DrError('E_UNREACHABLE', {
    message: `The ends of the segments cannot be checked, because ${cause}. No partition has started yet.`,
    hint:
      'Check the output of the nodes, and then resume the run. If a node cannot start, ' +
      `${adviceText(nextCommand('rebuild-metastore'))} plans the rest without it.`,
  });
}

async function writeWithheld({ plan, keep, keptAs, cluster, clock }: SavedInput): Promise<void> {
  const saved = await keep.load(keptAs);
  for (const key of WITHHELD) {
    const registers = plan.registers.flatMap((one) =>
      one.key === key ? { ...one, action: 'write' as const, before: PLACEHOLDER_VERSION } : [],
    );
    const values = new Map([[key, requireValue(saved, key)]]);
    await fillStore(cluster.registers, { plan: { ...plan, registers }, values, clock });
  }
}
