import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { DrError } from '../../core/errors.ts';
import { describeGeneration } from '../../core/generation.ts';
import type { ServerId } from '../../core/ids.ts';
import type { Cluster } from '../../engines/native/cluster.ts';
import { observe } from '../../engines/native/observe.ts';
import { agreed, askAll, describeReplies } from '../../log/client/askAll.ts';
import { sealOn } from '../../log/client/loglets/loglet.ts';
import { type Applying, type PlanKind, refuseByDecision } from '../../plans/flow.ts';
import { type FencePlan, fencedText, fenceText, planFence, serversStepSchema } from './plan.ts';

interface FenceResult {
  readonly fenced: readonly ServerId[];
  /** Servers on which something was sealed and set aside. */
  readonly sealedOn: readonly ServerId[];
}

/**
 * Fences what returned, then sets aside what it alone knows. First the fence: from then on the old control plane
 * changes nothing there, so what is looked at again behind it stays as it is.
 */
export async function applyFence(input: Applying<FencePlan>): Promise<FenceResult> {
  const { cluster, plan, journal } = input;
  const decode = serversStepSchema.parse;
  const behind = plan.servers.filter((server) => server.state === 'behind').map((server) => server.id);
  const fenced =
    behind.length === 0 ? [] : await journal.step('fence', () => adopt(cluster, plan, behind), decode);
  const sealedOn = await journal.step('set aside', () => setAside(cluster, plan), decode);
  return { fenced, sealedOn };
}

async function adopt(cluster: Cluster, plan: FencePlan, behind: readonly ServerId[]): Promise<ServerId[]> {
  const replies = await askAll(cluster.logServers, behind, (server) => server.adopt(plan.generation));
  const refused = replies.filter((reply) => reply.said === 'no' && reply.refusal.code === 'staleGeneration');
  if (refused.length > 0)
    throw new DrError('E_STALE_GENERATION', {
      message: `${describeReplies(refused)}: their generation is later than ${describeGeneration(plan.generation)} by now. No loglet was changed.`,
    });
  const complaints = describeReplies(replies);
  if (complaints !== '')
    cluster.reporter.warn(`Not fenced: ${complaints}. Run the command again when they return.`);
  return [...agreed(replies)].sort();
}

/** Decided again behind the fence: what was outside the chain then may have been settled since. */
async function setAside(cluster: Cluster, plan: FencePlan): Promise<ServerId[]> {
  const now = planFence({ observation: await observe(cluster), clusterName: plan.cluster.name });
  const sealedOn = new Set<ServerId>();
  for (const { logletId, open } of now.quarantine) {
    const replies = await sealOn(cluster.logServers, open, { generation: plan.generation, logletId });
    for (const id of agreed(replies)) sealedOn.add(id);
  }
  return [...sealedOn].sort();
}

export const fenceKind: PlanKind<FencePlan> = {
  text: fenceText,
  exitOf,
  refuseUnlessApplicable: (plan) => refuseByDecision(plan, 'E_STALE_GENERATION'),
  apply: async (plan, { cluster, journal }) => {
    const result = await applyFence({ cluster, plan, journal });
    return {
      results: { result },
      text: fencedText(plan, result),
      next: plan.servers.some(({ state }) => state === 'silent')
        ? '`vlog-dr fence --apply` when the silent servers return, or --watch.'
        : undefined,
      exit: exitOf(plan),
    };
  },
};

/**
 * A server that nobody could fence may still come back and obey the old control plane; and entries that the log does not
 * have want somebody to look at them.
 */
function exitOf(plan: FencePlan): ExitCode {
  const isOpen = plan.servers.some((server) => server.state === 'silent' || server.state === 'other cluster');
  const holdsMore = plan.quarantine.some((loglet) => loglet.entries !== undefined);
  return isOpen || holdsMore || plan.decision === 'refuse' ? EXIT.attention : EXIT.done;
}
