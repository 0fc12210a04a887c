import { type Chain, lastSegment } from '../../core/chain.ts';
import { omitUndefined } from '../../core/compare.ts';
import { toSegment } from '../../core/descriptor.ts';
import { canContinue } from '../../core/ensemble.ts';
import { attempt, DrError, isPortError, refusal } from '../../core/errors.ts';
import { listLoglets, type Observation } from '../../core/evidence.ts';
import { FIRST_GENERATION, greatestGeneration } from '../../core/generation.ts';
import type { LogId, LogletId } from '../../core/ids.ts';
import { NO_CONSENT } from '../../core/reconstruct/consent.ts';
import { reconstructLog } from '../../core/reconstruct/reconstruct.ts';
import type { SealState } from '../../core/seal.ts';
import { probeServers } from '../../log/client/reconfigure/provision.ts';
import { storesOf } from '../../log/loglets/kinds.ts';
import { partialTails } from '../../log/loglets/stores.ts';
import { readBackedUpEnd } from './backedUp.ts';
import type { Cluster } from './cluster.ts';
import { currentRegister } from './currentRegister.ts';
import { observe } from './observe.ts';

interface SealRequest {
  readonly logId: LogId;
  /** Defaults to the last loglet. */
  readonly logletId?: LogletId | undefined;
}

/**
 * Observes the loglet without changing anything. If the MetaStore is down, the chain is rebuilt from loglets
 * and caches.
 */
export async function observeSeal(cluster: Cluster, request: SealRequest): Promise<SealState> {
  const failure = await attempt(() => cluster.metaStore.proveWritable(request.logId));
  const metaStore = isPortError(failure) ? { writable: false, detail: failure.message } : { writable: true };
  const found = await chainFor(cluster, request, metaStore.writable);
  const target = await findTarget(cluster, request, found.chain);
  const backedUp = await readBackedUpEnd(cluster, request.logId, target.segment.logletId);
  const responses = await storesOf(target.segment, cluster.logServers).states();
  const partial = new Map(partialTails(responses).map(({ serverId, localTail }) => [serverId, localTail]));
  const members = responses.replies.map((reply): SealState['members'][number] => {
    const id = reply.serverId;
    if (reply.kind === 'nothing') return { id, state: 'silent' };
    if (reply.kind === 'no')
      return { id, state: 'without a copy', ...omitUndefined({ partialTail: partial.get(id) }) };
    const { sealed, localTail, tailAtSeal, knownCommitted } = reply.value;
    const state = sealed ? 'sealed' : 'open';
    return { id, state, localTail, knownCommitted, ...(tailAtSeal !== undefined && { tailAtSeal }) };
  });
  const { candidates } = await probeServers(cluster, found.chain.clusterId);
  const canGoOn = canContinue(
    found.chain,
    candidates.filter(({ storeId }) => !found.chain.retired.includes(storeId)),
  );
  return { ...found, ...target, metaStore, members, canGoOn, backedUp };
}

async function chainFor(
  cluster: Cluster,
  request: SealRequest,
  isWritable: boolean,
): Promise<Pick<SealState, 'chain' | 'from' | 'doubts'>> {
  try {
    return { chain: await currentRegister(cluster, request.logId), from: 'the register', doubts: [] };
  } catch (error) {
    // We fall back only if the MetaStore is unreachable. An empty register is a lost one, and needs a
    // rebuild.
    if (isWritable || !(error instanceof DrError) || error.code !== 'E_METASTORE_UNAVAILABLE') throw error;
    return fromEvidence(request.logId, await observe(cluster));
  }
}

function fromEvidence(logId: LogId, observation: Observation): Pick<SealState, 'chain' | 'from' | 'doubts'> {
  const consent = { ...NO_CONSENT, acceptLoss: new Set([logId]), acceptUnproven: new Set([logId]) };
  const rebuilt = reconstructLog(observation, logId, consent);
  if (rebuilt.chain === undefined)
    throw refusal('E_METASTORE_UNAVAILABLE', {
      message:
        'The MetaStore is unreachable, ' +
        `and no other source shows which loglet of log ${logId} is the last.`,
    });
  const { segments } = rebuilt.chain;
  // Remove the losses that the rebuild accepted, because the operator has not consented to them.
  const bare = segments.map(({ loss: _, ...segment }) => segment);
  const held = observation.servers.flatMap(({ answer }) =>
    answer.kind === 'answered' && answer.status.generation ? [answer.status.generation] : [],
  );
  const version = Math.max(1, rebuilt.versionSeen);
  const generation = greatestGeneration(held) ?? FIRST_GENERATION;
  return {
    chain: { ...rebuilt.chain, segments: bare, generation, version, generationStart: version },
    from: 'loglets and caches',
    doubts: rebuilt.problems.filter((one) => one.kind !== 'not sealable').map((one) => one.message),
  };
}

async function findTarget(
  cluster: Cluster,
  { logId, logletId }: SealRequest,
  chain: Chain,
): Promise<Pick<SealState, 'segment' | 'place'>> {
  const last = lastSegment(chain);
  if (logletId === undefined || logletId === last.logletId) return { segment: last, place: 'last' };
  const listed = chain.segments.find((segment) => segment.logletId === logletId);
  if (listed !== undefined) return { segment: listed, place: 'earlier' };
  const copies = listLoglets(await observe(cluster, { useRepository: false }));
  const found = copies.find(
    ({ descriptor }) => descriptor.logletId === logletId && descriptor.logId === logId,
  );
  if (found !== undefined) return { segment: toSegment(found.descriptor), place: 'not in the chain' };
  throw refusal('E_USAGE', {
    message: `Neither the register of log ${logId} nor any server has a loglet ${logletId}.`,
    hint: '`vlog-dr assess` lists the loglets of a log.',
  });
}
