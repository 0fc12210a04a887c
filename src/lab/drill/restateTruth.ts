import type { AnyPlan } from '../../commands/shared/savedPlans.ts';
import { logId } from '../../core/ids.ts';
import type { Allowance, Judgement } from '../sandbox/restate/bank/judge.ts';
import { type Claims, findWrongClaims, statedLoss, type Told } from './truth.ts';

/**
 * The tails of the logs, listed by partition. Every payment that was acknowledged before `at` has all its
 * records below them.
 */
export interface Checkpoint {
  readonly at: number;
  readonly tails: readonly bigint[];
}

/**
 * Translates the log positions that the applied plans stated as lost into the payments that may be damaged.
 * `until` is a time after the disaster and before the recovery. This function is pure.
 */
export function findAllowance(
  applied: readonly AnyPlan[],
  {
    partitions,
    checkpoints,
    until,
  }: { partitions: number; checkpoints: readonly Checkpoint[]; until: number },
): Allowance {
  const loss = applied.find((plan) => plan.kind === 'promote-standby')?.loss;
  if (loss !== undefined) return { restorePoint: { at: loss.at, newestAt: loss.newestAt, until } };
  const point =
    applied.find((plan) => plan.kind === 'restore-cluster') ??
    applied.find((plan) => plan.kind === 'restore-registers')?.point;
  if (point !== undefined) return { restorePoint: { at: point.at, until } };
  const losses = Array.from({ length: partitions }, (_, partition) => partition).flatMap((partition) =>
    applied
      .flatMap((plan) => statedLoss(plan, logId(String(partition))))
      .map(({ from }) => {
        const intact = checkpoints.findLast(({ tails }) => (tails[partition] ?? from + 1n) <= from);
        return { partition, since: intact?.at ?? -Infinity, until };
      }),
  );
  return { losses };
}

/** Compares what the recovery reported with the check of the bank. This function is pure. */
export function judgeRecovery(
  words: Claims,
  { faults, lost, killed }: Judgement,
  acknowledged: number,
): Told {
  const { expect, verdict, disasterAt } = words;
  // The records around the ends of the segments vary from run to run, and usually suffice for a proof.
  const isProven = expect.verdict === 'unproven' && verdict === 'proven' && lost.length === 0;
  const problems = [
    ...findWrongClaims(isProven ? { ...words, verdict: 'unproven' } : words, {
      lost: lost.length,
      what: 'payments',
    }),
    ...faults.map(({ message }) => message),
  ];
  const gone = [...lost, ...killed].flatMap(({ acknowledgedAt }) => acknowledgedAt ?? []);
  return {
    problems,
    ok: problems.length === 0,
    ackedEntries: acknowledged,
    rpoEntries: gone.length,
    lostEntries: gone.length,
    rpoSeconds: Math.round((disasterAt - Math.min(disasterAt, ...gone)) / 100) / 10,
  };
}
