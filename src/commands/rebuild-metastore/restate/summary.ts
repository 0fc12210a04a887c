import { listSubjects } from '../../../core/consent.ts';
import { PARTITIONS_DIVERGE } from '../../../core/restate/application/applicationText.ts';
import { describeSourceEffects } from '../../../core/restate/application/producers.ts';
import { SCHEMA } from '../../../core/restate/values.ts';
import { listed, listOf, momentText } from '../../../core/text.ts';
import { describeStoreEffects } from '../../../engines/metastore/newCluster/effects.ts';
import { listUninspected } from '../../../engines/metastore/newCluster/problems.ts';
import {
  describeLostPositions,
  describeUnproven,
  type Effects,
  type PlanSummary,
} from '../../../plans/effects.ts';
import { listDoubts } from '../../../plans/text.ts';
import { describePlannedSources } from './eventSourcesText.ts';
import { listDiscarded, nameRegisters } from './onlyCopies.ts';
import type { RegistersPlan } from './schema.ts';
import type { RegistersOutcome } from './settle.ts';
import { mayLackNodes, summarizeParts } from './text.ts';

const STANDING = [
  'These are all the log-servers of this cluster',
  'Every acknowledged record is still on one of them.',
  'No other control plane writes to the old store',
  'No log has four consecutive empty loglets',
  'You stop any member of the old etcd cluster that returns.',
];

const CALLS_DIVERGE =
  'A call between partitions may have taken effect on one side only. Calls and side effects may be repeated, ' +
  'and a partition may stop permanently. Reconcile the affected keys afterwards.';

export function summarizeRegisters(plan: RegistersPlan): PlanSummary {
  const { newEtcd, ignoredRegisters = [], unknowns } = plan;
  const effects = describeEffects(plan);
  const needsText =
    plan.verdict === 'contradiction' ||
    ignoredRegisters.length > 0 ||
    (newEtcd !== undefined && listUninspected(newEtcd).length > 0);
  const situation = [
    `Plan: rebuild the metadata of ${plan.cluster.name}.`,
    ...summarizeParts(plan),
    ...describePlannedSources(plan),
  ];
  const guesses = unknowns.flatMap(({ what, guessed, consequence }) =>
    guessed ? `Not known: ${what}. ${consequence}` : [],
  );
  const doubts = [...guesses, ...listDoubts(plan.assumptions, STANDING)];
  const problems = plan.problems.filter((one) => one !== PARTITIONS_DIVERGE);
  return { effects, brief: needsText ? undefined : { situation, doubts, problems } };
}

/** `services` is what a finished run has read from the partitions. */
export function describeEffects(plan: RegistersPlan, services?: RegistersOutcome['services']): Effects {
  const { needs, unknowns, newEtcd } = plan;
  const discarded = listDiscarded(needs);
  const lost = [...listSubjects(needs, 'lost')].sort();
  const { outcome, appliedVersion } = services?.find(({ key }) => key === SCHEMA) ?? {};
  // The partitions of Restate 1.6 have no copy of the deployments, so they confirm nothing.
  const isRecovered = outcome === 'recovered' || (outcome === 'current' && appliedVersion !== undefined);
  return {
    logs: listOf(
      ...describeRecords(plan),
      discarded.length > 0 &&
        `The plan gives up ${nameRegisters(discarded)} of which only the partitions had a copy.`,
      ...unknowns.flatMap(({ code, what, mayBeMissing }) =>
        mayBeMissing && (!isRecovered || code === 'SERVICES_OWNER') ? `These may be missing: ${what}.` : [],
      ),
      ...unknowns.flatMap(({ code, what, guessed }) =>
        guessed
          ? `Not known: ${what}.${code === 'LOG_SERVERS' ? ' Any work on another one is LOST.' : ''}`
          : [],
      ),
    ),
    outside: listOf(
      plan.problems.includes(PARTITIONS_DIVERGE) && CALLS_DIVERGE,
      ...describeSourceEffects(plan),
    ),
    temporary: listOf(
      lost.length > 0 && `Without ${listed(lost)}, records have fewer copies until a repair.`,
    ),
    ...(newEtcd && describeStoreEffects(newEtcd)),
  };
}

/** The tasks that remain after a rebuild from an outdated or guessed list of nodes. */
export function listNodeTasks(plan: RegistersPlan): string[] {
  if (!mayLackNodes(plan)) return [];
  return [
    'If a node that the plan did not name turns up, do not start it, and keep its directory. It may have the only copy of lost work.',
    'Check the storage states in `restatectl nodes list`, because their latest changes may be lost.',
  ];
}

function describeRecords(plan: RegistersPlan): string[] {
  const { logs, verdict } = plan;
  // On Restate, the records in `possiblyLost` are kept.
  const positions = describeLostPositions(
    logs.map(({ logId, loss }) => ({ logId, loss: { lost: loss.lost } })),
  );
  const times = logs.flatMap(({ loss }) => (loss.lost.length > 0 ? [loss.application?.since] : []));
  const known = times.filter((time) => time !== undefined);
  const unproven = logs.filter((log) => log.verdict !== 'proven').map(({ logId }) => logId);
  if (positions === undefined && verdict === 'proven' && !mayLackNodes(plan))
    return ['No record is lost. This is proven.'];
  return listOf(
    positions ?? 'No loss of records is known.',
    known.length > 0 &&
      known.length === times.length &&
      `The lost work begins after ${momentText(Math.min(...known))}.`,
    verdict !== 'proven' && describeUnproven(unproven, positions !== undefined),
  );
}
