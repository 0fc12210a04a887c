import { formatTime } from '../../../../core/moment.ts';
import { SIGNING_KEY_ASSUMPTION } from '../../../../core/restate/application/applicationSettings.ts';
import { describeProducers, describeSourceEffects } from '../../../../core/restate/application/producers.ts';
import { describePlannedPause } from '../../../../core/restate/application/subscriptions.ts';
import { capital, listOf, momentText, plural } from '../../../../core/text.ts';
import { HAS_LATER_WORK } from '../../../../engines/restate/moments/select.ts';
import { describeRollback, type Effects, type PlanSummary } from '../../../../plans/effects.ts';
import { describeReplacement, listDoubts } from '../../../../plans/text.ts';
import { FEWER_COPIES, type RestoreClusterPlan } from './draft.ts';
import { replacesOriginal } from './text.ts';

const STANDING = [
  SIGNING_KEY_ASSUMPTION,
  FEWER_COPIES,
  'No client of the ingestion API sent its first event',
  '`worker.snapshots.destination` of every new node',
];

export function summarizeRestore(plan: RestoreClusterPlan): PlanSummary {
  const { at, nodes, source, cluster } = plan;
  const { protection = [], ...effects } = describeEffects(plan);
  const replacement = listOf(replacesOriginal(plan) && describeReplacement([plan.replaces ?? cluster.id]));
  // Only the plan's text explains which of several clusters is restored, and what a copy is connected to.
  const isUsual = !plan.copy && plan.replaces === undefined && source.fingerprint === cluster.id;
  const situation = listOf(
    `Plan: restore ${cluster.name} to ${formatTime(at)} on ${plural(nodes.length, 'empty node')}.`,
    plan.nearestProven !== undefined && `The nearest proven cut is at ${formatTime(plan.nearestProven)}.`,
    ...describePlannedPause(plan.subscriptions ?? []),
    ...describeProducers(plan.producers, at),
  );
  return {
    effects: { ...effects, protection: [...protection, ...replacement] },
    restoredTo: at,
    brief: isUsual ? { situation, doubts: listDoubts(plan.assumptions, STANDING) } : undefined,
  };
}

export function describeEffects(plan: RestoreClusterPlan): Effects {
  const later = plan.problems.filter((one) => one.startsWith(HAS_LATER_WORK));
  const moment = momentText(plan.at);
  const loss = later.length > 0 ? `The work after ${moment} may be lost.` : describeRollback(plan.at);
  return {
    logs: [
      plan.copy ? `The copy lacks the work after ${moment}.` : loss,
      ...later,
      `The cut is ${plan.verdict === 'proven' ? 'proven' : 'NOT PROVEN'} to be consistent.`,
      ...(plan.unread ?? []),
    ],
    outside: describeSourceEffects(plan),
    protection: plan.assumptions.flatMap((one) =>
      one.startsWith(FEWER_COPIES) ? capital(one.slice(`${FEWER_COPIES}: `.length)) : [],
    ),
  };
}
