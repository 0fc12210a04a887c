import type { z } from 'zod';
import type { Frozen } from '../../core/codec/common.ts';
import { metaStoreTraits } from '../../core/metaStoreKinds.ts';
import { describeGeneration } from '../../core/native/generation.ts';
import type { LogResult } from '../../core/native/reconstruct/rebuild.ts';
import { fatalText } from '../../core/placement/text.ts';
import { inflect, listOf, logsText, names, plural } from '../../core/text.ts';
import type { StartedMember } from '../../engines/metastore/admin.ts';
import { listPlaced } from '../../engines/metastore/newCluster/plan.ts';
import { describePostponed } from '../../engines/metastore/newCluster/problems.ts';
import type { PlannedMember } from '../../engines/metastore/newCluster/schema.ts';
import {
  describeState,
  summarizeHosts,
  summarizeMembers,
  summarizeSurvivors,
} from '../../engines/metastore/newCluster/text.ts';
import { endingText, titleOf } from '../../plans/text.ts';
import { rebuildLines, resultLines } from '../rebuild-metastore/index.ts';
import type { ForceNewClusterPlan, healthSchema } from './schema.ts';

/** Formats a `force-new-cluster` plan for the operator to review. */
export function forceNewClusterText(plan: ForceNewClusterPlan, isVerbose: boolean): string {
  return [
    titleOf(plan, titleText(plan, isVerbose)),
    ...(isVerbose ? evidenceText(plan) : summarizeEvidence(plan)),
    ...reconcileText(plan, isVerbose),
    ...endingText(plan, { hasUnresolved: plan.problems.length > 0 }),
  ].join('\n');
}

function evidenceText(plan: ForceNewClusterPlan): string[] {
  return [
    ...plan.members.map(memberText),
    ...summarizeHosts(plan),
    ...plan.survivors.flatMap(survivorText),
    ...choiceText(plan),
    ...placementText(plan),
    ...plan.stale.map(
      ({ logId, knew, segmentsUnknown }) =>
        `Stale: for log ${logId}, the survivor ${knew === null ? 'has no chain' : `holds version ${knew}`}; ` +
        `${plural(segmentsUnknown, 'segment')} that it lacks ` +
        `${inflect(segmentsUnknown, 'comes', 'come')} from other evidence.`,
    ),
  ];
}

function summarizeEvidence(plan: ForceNewClusterPlan): string[] {
  const { members, survivors, stale, start } = plan;
  return listOf(
    ...summarizeMembers(members),
    ...summarizeHosts(plan),
    ...summarizeSurvivors(survivors),
    start === 'empty' && 'No survivor can be restored, so the chains come from the LogServers.',
    stale.length > 0 &&
      `The survivor lacks segments of ${logsText(stale.map(({ logId }) => logId))}; other evidence supplies them.`,
  );
}

function titleText(plan: ForceNewClusterPlan, isVerbose: boolean): string {
  const { start, engine, rebuild, serving } = plan;
  const generation = describeGeneration(rebuild.generation);
  const count = listPlaced(plan).length;
  if (engine === 'file')
    return `restore the registers as generation ${isVerbose ? generation : rebuild.generation.number}`;
  if (start === 'running') return `serving members: ${serving.length}; wanted: ${count}`;
  const title = `create a new ${metaStoreTraits(engine).fullNoun} of ${plural(count, 'member')}`;
  return isVerbose ? `${title}, as generation ${generation}` : title;
}

function memberText(member: PlannedMember): string {
  const { name, clientUrl, detail, ended } = member;
  const message = ended ? ' (its process has exited)' : detail === undefined ? '' : ` (${detail})`;
  return `Member ${name} at ${clientUrl}: ${describeState(member)}${message}`;
}

function survivorText(survivor: ForceNewClusterPlan['survivors'][number]): string[] {
  const { origin, name, engine, revision, registers, chosen, problems } = survivor;
  const logs = registers.map(
    ({ logId, identity }) =>
      `log ${logId} version ${identity.version} (generation ${describeGeneration(identity.generation)})`,
  );
  const at = revision === undefined ? '' : `, revision ${revision}`;
  const held = engine === undefined ? 'not usable' : `${engine}${at}; ${names(logs)}`;
  return [
    `Survivor ${name} (${origin}), possibly stale: ${held}${chosen ? '  <- CHOSEN' : ''}`,
    ...problems.map((problem) => `  ${problem}`),
  ];
}

function choiceText({ engine, start, survivors, token }: ForceNewClusterPlan): string[] {
  if (start === 'running') return [];
  const { isolation: why, noun } = metaStoreTraits(engine);
  if (start === 'empty')
    return [`No survivor can be restored, so an empty ${noun} is filled from the loglets (${token}).`];
  const rivals = survivors.filter((one) => one.engine === engine && !one.chosen).length;
  const best =
    rivals === 0
      ? 'The chosen survivor is the only usable one'
      : 'The chosen survivor has the newest chains, with ties decided by the highest revision';
  return [`${best}; it is ${why}.`];
}

function placementText({ placement }: ForceNewClusterPlan): string[] {
  if (placement === undefined || placement.members.length === 0) return [];
  const names = placement.members.map(({ name, location }) =>
    location === null ? name : `${name} in ${location}`,
  );
  return [
    `Its members: ${names.join(', ')}. ` +
      `It loses its majority with the loss of: ${fatalText(placement.fatal)}.`,
  ];
}

function reconcileText({ rebuild, start }: ForceNewClusterPlan, isVerbose: boolean): string[] {
  if (start === 'running' && rebuild.logs.every((log) => log.decision === 'nothing to do'))
    return ['Its registers are correct.'];
  // The end of the plan lists all consents.
  const logs = rebuild.logs.map((log) => (log.decision === 'left out' ? log : { ...log, needs: [] }));
  return listOf(
    isVerbose && 'Its registers, compared with the loglets:',
    ...rebuildLines({ ...rebuild, logs, actions: [], assumptions: [] }, isVerbose ? 'full' : 'summary'),
  );
}

export interface ForcedCluster {
  readonly logs: readonly LogResult[];
  readonly members: Frozen<z.infer<typeof healthSchema>>;
  /** Data directories that were moved aside: nothing is deleted. */
  readonly moved: readonly StartedMember[];
  readonly durationMs: number;
}

/** Formats the result of the run. */
export function forcedText(plan: ForceNewClusterPlan, result: ForcedCluster, isBrief = false): string {
  const moved = result.moved.filter(({ movedTo }) => movedTo !== undefined);
  const { product } = metaStoreTraits(plan.engine);
  const seconds = (result.durationMs / 1000).toFixed(1);
  const wasServing = plan.start === 'running' && result.logs.length === 0;
  return [
    `${plan.cluster.name} has ${wasServing ? 'these MetaStore members' : 'a MetaStore again'}, after ${seconds} s` +
      `${result.logs.length === 0 || isBrief ? '' : `, as generation ${describeGeneration(plan.rebuild.generation)}`}.`,
    ...listOf(
      result.members.some(({ state }) => !isBrief || state !== 'serves') &&
        `Members: ${result.members.map(({ name, state }) => `${name} ${state}`).join(', ')}`,
    ),
    ...(isBrief ? [] : resultLines(plan.rebuild, result.logs)),
    ...moved.map(
      ({ name, movedTo }) =>
        `The old data of ${name} is kept in ${movedTo}; never start ${product} on it again.`,
    ),
    ...listOf(plan.postponed && describePostponed(plan.postponed)),
  ].join('\n');
}
