import { DrError } from '../../core/errors.ts';
import type { ServerId } from '../../core/ids.ts';
import { describeGeneration } from '../../core/native/generation.ts';
import type { Cluster } from '../../engines/native/cluster.ts';
import { observe } from '../../engines/native/observe/observe.ts';
import { agreed, askAll, describeReplies } from '../../log/askAll.ts';
import { sealOn } from '../../log/loglets/stores.ts';
import type { Draft } from '../../plans/plan.ts';
import { applier, type Procedure } from '../../plans/steps.ts';
import { stepResult } from '../../runs/step.ts';
import type { Applying } from '../shared/planTarget.ts';
import { draftFence, type FencePlan, type FenceResult, serversStepSchema } from './draft.ts';

/**
 * Fencing is the first step. After it, the old control plane cannot change anything on the fenced servers, so
 * later observations of them remain valid.
 */
export function fenceSteps(plan: Draft<FencePlan>): Procedure<Applying<FencePlan>, FenceResult> {
  const { servers, quarantine, generation } = plan;
  const [fenced, sealedOn] = [stepResult(serversStepSchema), stepResult(serversStepSchema)];
  const behind = servers.filter(({ state }) => state === 'behind').map(({ id }) => id);
  const open = quarantine.flatMap(({ logletId, open }) =>
    open.length > 0 ? `${logletId} on ${open.join(', ')}` : [],
  );
  return {
    steps: [
      behind.length > 0 &&
        fenced.from({
          name: 'fence',
          describe: `Move ${behind.join(', ')} to generation ${describeGeneration(generation)}.`,
          run: ({ cluster, plan }) => adopt(cluster, plan, behind),
        }),
      sealedOn.from({
        name: 'set aside',
        describe:
          open.length > 0
            ? `Seal these loglets, which are not in the chain: ${open.join('; ')}. ` +
              'Their entries are kept but not served.'
            : 'Check again, and seal any open loglet that is not in the chain.',
        run: ({ cluster, plan }) => setAside(cluster, plan),
      }),
    ],
    result: () => ({ fenced: fenced.optional ?? [], sealedOn: sealedOn.value }),
  };
}

export const applyFence = applier(fenceSteps);

async function adopt(cluster: Cluster, plan: FencePlan, behind: readonly ServerId[]): Promise<ServerId[]> {
  const replies = await askAll(cluster.logServers, behind, (server) => server.adopt(plan.generation));
  const refused = replies.filter((reply) => reply.kind === 'no' && reply.refusal.code === 'staleGeneration');
  if (refused.length > 0)
    throw new DrError('E_STALE_GENERATION', {
      message:
        `${describeReplies(refused)}: these servers are now at a generation later than ` +
        `${describeGeneration(plan.generation)}. No loglet was changed.`,
    });
  const complaints = describeReplies(replies);
  if (complaints !== '')
    cluster.reporter.warn(`Not fenced: ${complaints}. Run the command again when they return.`);
  return [...agreed(replies)].sort();
}

/**
 * Plans again after fencing, because a loglet that was outside the chain at planning time may have been dealt
 * with since.
 */
async function setAside(cluster: Cluster, plan: FencePlan): Promise<ServerId[]> {
  const now = draftFence({ observation: await observe(cluster), clusterName: plan.cluster.name });
  const sealedOn = new Set<ServerId>();
  for (const { logletId, open } of now.quarantine) {
    const replies = await sealOn(cluster.logServers, open, { generation: plan.generation, logletId });
    for (const id of agreed(replies)) sealedOn.add(id);
  }
  return [...sealedOn].sort();
}
