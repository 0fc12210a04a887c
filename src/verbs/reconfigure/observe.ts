import { type Chain, lastSegment } from '../../core/chain.ts';
import type { Durability, NodesetMember } from '../../core/durability.ts';
import { DrError } from '../../core/errors.ts';
import type { LogId, ServerId } from '../../core/ids.ts';
import { foreseenAtSeal, inferTail, tailAnswer } from '../../core/tail.ts';
import { type Cluster, logContext } from '../../engines/native/cluster.ts';
import { currentRegister } from '../../engines/native/currentRegister.ts';
import { openLoglet } from '../../log/client/loglets/loglets.ts';
import {
  chooseSuccessor,
  probeServers,
  type SuccessorRequest,
  stopIfLater,
} from '../../log/client/reconfigure/provision.ts';
import { contradicted } from '../../log/client/reconfigure/seal.ts';

/** What the operator asks of the successor. */
export type RequestedChange = Omit<SuccessorRequest, 'retire'>;

/** The log as it stands, and what would be chosen now. Values only. */
export interface ReconfigureState {
  readonly chain: Chain;
  /** Members of the last loglet that answer with their copy. */
  readonly responders: readonly ServerId[];
  readonly successor?: { readonly nodeset: readonly NodesetMember[]; readonly durability: Durability };
  /** Why none can be chosen. */
  readonly problem?: string;
}

/** Reads only. */
export async function observeReconfigure(
  cluster: Cluster,
  logId: LogId,
  request: RequestedChange,
): Promise<ReconfigureState> {
  const unknown = [...(request.servers ?? []), ...(request.exclude ?? [])].filter(
    (id) => !cluster.logServers.has(id),
  );
  if (unknown.length > 0)
    throw new DrError('E_UNKNOWN_SERVER', {
      message: `${unknown.join(', ')} is not in the configuration. Nothing was changed.`,
    });
  const chain = await currentRegister(cluster, logId);
  const last = lastSegment(chain);
  const { copies } = await openLoglet(last, cluster.logServers).states();
  const answers = copies.map(({ serverId, state }) => tailAnswer(serverId, state));
  const inferred = inferTail(last, foreseenAtSeal(answers));
  // A seal would end with the same.
  if (last.loss === undefined && inferred.kind === 'tail' && inferred.contradiction !== undefined)
    throw contradicted(last, inferred.contradiction, 'Nothing was changed.');
  const responders = copies.map((copy) => copy.serverId);
  return { chain, responders, ...(await preview(cluster, chain, request)) };
}

async function preview(
  cluster: Cluster,
  chain: Chain,
  request: RequestedChange,
): Promise<Pick<ReconfigureState, 'successor' | 'problem'>> {
  const ctx = logContext(cluster, chain.logId);
  const live = await probeServers(ctx, chain.clusterId);
  stopIfLater(live, chain.generation);
  try {
    // A change of policy takes two steps: the first loglet allows what the second one is.
    const asked =
      request.durability === undefined
        ? chain
        : { ...chain, nextRules: rulesFor(cluster, request.durability) };
    const { nodeset, durability } = chooseSuccessor(ctx, asked, live, { request, effect: '' });
    return { successor: { nodeset, durability } };
  } catch (error) {
    if (!(error instanceof DrError) || error.code !== 'E_NO_ADMISSIBLE_NODESET') throw error;
    return { problem: error.message.trim() };
  }
}

/** What a loglet must allow so that its successor can have this durability, beside what the configuration says. */
export function rulesFor({ policy }: Pick<Cluster, 'policy'>, durability: Durability): Chain['nextRules'] {
  const [usual] = policy.nextRules;
  const { minNodesetSize = 1, minZones = 0 } = usual ?? {};
  return [{ durability, minNodesetSize, minZones }, ...policy.nextRules];
}
