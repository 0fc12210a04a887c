import { largest } from '../../../core/compare.ts';
import type { Durability } from '../../../core/durability.ts';
import { DrError, NOTHING_CHANGED, refusal } from '../../../core/errors.ts';
import type { LogId, ServerId } from '../../../core/ids.ts';
import { type Chain, lastSegment } from '../../../core/native/chain.ts';
import { isHosted } from '../../../core/native/logletKinds.ts';
import { assertRoom } from '../../../core/native/registerSize.ts';
import { findRolledBackTail, foreseenAtSeal, inferTail, tailAnswers } from '../../../core/native/tail.ts';
import {
  chooseSuccessor,
  probeServers,
  type SuccessorRequest,
  stopIfLater,
} from '../../../log/client/reconfigure/provision.ts';
import { contradicted } from '../../../log/client/reconfigure/seal.ts';
import { storesOf } from '../../../log/loglets/kinds.ts';
import { type Cluster, logContext } from '../cluster.ts';
import { readBackedUpEnd } from '../observe/backedUp.ts';
import { registerToExtend } from '../registers/currentRegister.ts';
import { type Placement, toPlacement } from './placement.ts';

/** The operator's requirements for the successor loglet. */
export type RequestedChange = Omit<SuccessorRequest, 'retire'>;

/** The current state of the log, and the successor that would be chosen now. It holds only plain data. */
export interface ReconfigureState {
  readonly chain: Chain;
  /** The members of the last loglet that replied with the state of their copy. */
  readonly responders: readonly ServerId[];
  readonly successor?: Placement;
  /** The reason why no successor can be chosen. */
  readonly problem?: string;
}

/**
 * Observes the log without changing anything. With `isEndDecided`, the caller will first record where the log
 * ends.
 */
export async function observeReconfigure(
  cluster: Cluster,
  logId: LogId,
  request: RequestedChange,
  { isEndDecided = false } = {},
): Promise<ReconfigureState> {
  const unknown = [...(request.servers ?? []), ...(request.exclude ?? [])].filter(
    (id) => !cluster.logServers.has(id),
  );
  if (unknown.length > 0)
    throw refusal('E_UNKNOWN_SERVER', { message: `${unknown.join(', ')} is not in the configuration.` });
  const chain = await registerToExtend(cluster, logId);
  const last = lastSegment(chain);
  const backedUp = await readBackedUpEnd(cluster, logId, last.logletId);
  const { copies } = await storesOf(last, cluster.logServers).states();
  const answers = tailAnswers(copies);
  const inferred = inferTail(last, foreseenAtSeal(answers));
  // Sealing the loglet would fail with the same contradiction.
  if (last.loss === undefined && inferred.kind === 'tail' && inferred.contradiction !== undefined)
    throw contradicted(last, inferred.contradiction, NOTHING_CHANGED);
  const committed = largest(chain.trimPoint, backedUp === 'unknown' ? 0n : backedUp);
  const tail = findRolledBackTail(last, answers, committed);
  if (tail !== undefined && last.loss === undefined && !isEndDecided)
    throw refusal('E_CONTRADICTION', {
      message:
        `Log ${logId} ends at ${tail} on its servers, but entries up to ${committed} were committed. ` +
        'A new loglet would reuse their positions.',
      hint:
        "Put back the servers' newest data, " +
        `or run \`vlog-dr seal ${logId}\` to end the loglet at ${committed}.`,
    });
  assertRoom(chain, cluster.metaStore.description.registerLimit, NOTHING_CHANGED);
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
    // A policy change takes two reconfigurations: the first loglet allows the policy that the second one
    // uses. The same is true of a move to an ensemble that was configured after the last loglet was created.
    const nextRules = isHosted(request)
      ? [...chain.nextRules, ...cluster.policy.nextRules]
      : request.durability && rulesFor(cluster, request.durability);
    const asked = nextRules === undefined ? chain : { ...chain, nextRules };
    return { successor: toPlacement(chooseSuccessor(ctx, asked, live, { request, effect: '' })) };
  } catch (error) {
    if (!(error instanceof DrError) || error.code !== 'E_NO_ADMISSIBLE_NODESET') throw error;
    return { problem: error.message.trim() };
  }
}

/**
 * The rules that a loglet needs so that its successor can use this durability policy. They include the
 * configured rules.
 */
export function rulesFor({ policy }: Pick<Cluster, 'policy'>, durability: Durability): Chain['nextRules'] {
  const [usual] = policy.nextRules;
  const { minNodesetSize = 1, minZones = 0 } = usual ?? {};
  return [{ durability, minNodesetSize, minZones }, ...policy.nextRules];
}
