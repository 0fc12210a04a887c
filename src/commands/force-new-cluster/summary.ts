import { metaStoreTraits } from '../../core/metaStoreKinds.ts';
import { listOf, plural } from '../../core/text.ts';
import { describeStoreEffects } from '../../engines/metastore/newCluster/effects.ts';
import { listPlaced } from '../../engines/metastore/newCluster/plan.ts';
import { listHostAssumptions } from '../../engines/metastore/newCluster/problems.ts';
import { summarizeHosts, summarizeMembers } from '../../engines/metastore/newCluster/text.ts';
import type { PlanSummary } from '../../plans/effects.ts';
import { toAssumed } from '../../plans/text.ts';
import { summarizeRebuild } from '../rebuild-metastore/index.ts';
import { REFILLED } from './draft.ts';
import type { ForceNewClusterPlan } from './schema.ts';

export function summarizeNewCluster(plan: ForceNewClusterPlan): PlanSummary {
  const { effects: ofLogs, brief } = summarizeRebuild(plan.rebuild);
  const { applications, protection } = describeStoreEffects(plan);
  const effects = {
    ...ofLogs,
    applications: listOf(plan.assumptions.includes(REFILLED) && REFILLED, ...applications),
    protection,
  };
  const chosen = plan.survivors.find((one) => one.chosen);
  if (brief === undefined || plan.start === 'running') return { effects };
  const store = `${metaStoreTraits(plan.engine).fullNoun} of ${plural(listPlaced(plan).length, 'member')}`;
  const source = chosen === undefined ? 'without old data' : `from the data of ${chosen.name}, which is kept`;
  const situation = listOf(
    `Plan: build a new ${store} ${source}.`,
    ...summarizeMembers(plan.members),
    // An assumption says so if no host was inspected.
    ...(plan.hosts?.every(({ state }) => state === 'unchecked') ? [] : summarizeHosts(plan)),
    plan.rebuild.servers.some(({ state }) => state !== 'answered') && brief.situation.at(-1),
  );
  const doubts = [...brief.doubts, ...listHostAssumptions(plan).map(toAssumed)];
  return { effects, brief: { situation, doubts } };
}
