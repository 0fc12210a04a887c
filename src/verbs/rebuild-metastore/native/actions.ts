import { describeGeneration } from '../../../core/generation.ts';
import { actionsIn, actionsOfLog, type PlanAction } from '../../../plans/plan.ts';
import type { LogPlan, RebuildPlan } from './schema.ts';

/** The steps of an apply in their order, and what each will do, in words for the person who says yes. */
export function actionsOf(plan: Omit<RebuildPlan, 'planId' | 'actions'>): PlanAction[] {
  const logs = plan.logs.filter((log) => log.decision === 'install');
  if (logs.length === 0) return [];
  const fenced = plan.servers.filter((server) => server.state === 'answered').map((server) => server.id);
  return [
    ...actionsIn({ 'check the plan': 'Check that nothing has changed since this was planned.' }),
    ...logs.flatMap(({ logId, setAsideIn }) =>
      actionsOfLog(
        logId,
        actionsIn({
          'write the other side to a file':
            setAsideIn !== undefined &&
            `Write the entries of the other side of log ${logId} to ${setAsideIn}. Nothing is changed where that fails.`,
        }),
      ),
    ),
    ...actionsIn({
      'claim generation': `Claim generation ${describeGeneration(plan.generation)} in the repository, if there is one.`,
      fence: `Lock the old MetaStore out on ${fenced.join(', ')} (generation ${plan.generation.number}). Appends go on.`,
      'observe behind the fence': 'Look at everything again; go on only if the plan still holds.',
    }),
    ...logs.flatMap((log) => actionsOfLog(log.logId, actionsThatInstall(log))),
  ];
}

/** Of the sides that are not kept; the last common loglet stays in the chain. */
function setAsideLoglets({ sides, segments }: LogPlan): string[] {
  const inChain = new Set(segments.map(({ logletId }) => logletId));
  const ids = sides.filter(({ kept }) => kept === false).flatMap(({ loglets }) => loglets);
  return ids.map(({ logletId }) => logletId).filter((id) => !inChain.has(id));
}

function actionsThatInstall(log: LogPlan): PlanAction[] {
  const last = log.segments.at(-1);
  const orphans = log.orphans.map(({ logletId }) => logletId);
  const isActive = log.lastSegment === 'active';
  return actionsIn({
    'fence the repository':
      log.endProof === 'repository fence' &&
      'Occupy the place of the next snapshot, so that no slower writer can activate a loglet.',
    seal:
      !isActive &&
      last !== undefined &&
      (last.responders.length > 0
        ? `Seal ${last.logletId} on ${last.responders.join(', ')}, and complete its tail on them.`
        : `End ${last.logletId}, of which no server that answers has anything.`),
    'seal the other side':
      log.setAsideIn !== undefined &&
      `Seal ${setAsideLoglets(log).join(', ')}: the other side takes no more appends. What it took meanwhile is added to the file. Nothing of it is deleted.`,
    'set aside': orphans.length > 0 && `Seal ${orphans.join(', ')}, not part of the chain.`,
    install: `Write the chain of ${log.segments.length} segment${log.segments.length === 1 ? '' : 's'} as version ${log.version}.`,
    snapshot: `Write version ${log.version} to the repository, if there is one.`,
    extend: log.extend
      ? 'Seal the last loglet and go on in a new one, under the chain that was kept.'
      : !isActive && 'Install a new last segment on live servers: the log takes appends again.',
    activate: isActive && !log.extend && 'Complete the activation of the last segment where it is missing.',
    verify: 'Read everything back, then allow trim and collection again.',
  });
}
