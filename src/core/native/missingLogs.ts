import type { Observation, ObservedServer } from '../evidence.ts';
import type { LogId, ServerId } from '../ids.ts';
import { byName } from '../text.ts';
import type { LogletState } from './logletState.ts';
import { storesRetired } from './membership.ts';
import { storesOfAnyLog } from './reconstruct/candidates.ts';
import { copiesOf, once } from './reconstruct/order.ts';
import { logsIn } from './reconstruct/reconstruct.ts';
import { listTrims } from './reconstruct/trim.ts';
import { isInstalled } from './siblingCheck.ts';

/** A log that a store has recorded, although no chain and no installed loglet of it was found. */
export interface MissingLog {
  readonly logId: LogId;
  readonly recordedBy: readonly ServerId[];
}

/** The logs that a rebuild cannot bring back (protocol §5, missing logs). */
export interface MissingLogs {
  readonly named: readonly MissingLog[];
  /** Servers that are unreachable or have damaged records. They may still hold a whole log. */
  readonly unheard: readonly ServerId[];
  /** Servers whose disk was replaced or is of unknown age. An earlier disk may have held a whole log. */
  readonly newDisks: readonly ServerId[];
  /**
   * Whether a log that no evidence names may be missing too. This requires a server in one of the two lists,
   * and a reason to doubt that the MetaStore lists every log.
   */
  readonly mayBeUnnamed: boolean;
}

/**
 * Finds the logs that are known to be missing, and the servers on which others could be. One server is enough
 * for that, because the policy under which an unknown log was created is unknown too.
 */
export const findMissingLogs = once((observation: Observation): MissingLogs => {
  const found = listFoundLogs(observation);
  const named = listRecordedLogs(observation).filter(({ logId }) => !found.has(logId));
  const { unheard, newDisks } = findBlindServers(observation);
  const isBlind = unheard.length + newDisks.length > 0;
  const mayBeUnnamed = isBlind && (named.length > 0 || mayLackRegisters(observation, found));
  return { named, unheard, newDisks, mayBeUnnamed };
});

/** Every log that is known to exist or to have existed. An interrupted creation does not count. */
export function listKnownLogs(observation: Observation): LogId[] {
  const recorded = listRecordedLogs(observation).map(({ logId }) => logId);
  return [...new Set([...listFoundLogs(observation), ...recorded])].sort(byName);
}

/** The logs of which more than the name is left: a chain, a copy of a loglet, or a trim point above 0. */
export function listLogsWithEvidence(observation: Observation): LogId[] {
  const { servers } = observation;
  const nameOnly = findMissingLogs(observation).named.filter(
    ({ logId }) =>
      copiesOf(observation, logId).length === 0 &&
      listTrims(logId, { servers, chains: [] }).every(({ trimPoint }) => trimPoint === 0n),
  );
  const ids = new Set(nameOnly.map(({ logId }) => logId));
  return logsIn(observation).filter((logId) => !ids.has(logId));
}

/** The logs of which a chain or an installed loglet exists. */
function listFoundLogs({ chains, servers }: Observation): Set<LogId> {
  const found = new Set(chains.map(({ chain }) => chain.logId));
  for (const { answer } of servers) {
    if (answer.kind !== 'answered') continue;
    for (const state of answer.loglets) if (showsLog(state)) found.add(state.descriptor.logId);
  }
  return found;
}

/** A later loglet shows that the log existed even if it was never installed, because it names a predecessor. */
function showsLog(state: LogletState): boolean {
  return state.descriptor.index > 0 || isInstalled(state);
}

function listRecordedLogs({ servers }: Observation): MissingLog[] {
  const recorders = new Map<LogId, ServerId[]>();
  for (const { serverId, answer } of servers) {
    if (answer.kind !== 'answered') continue;
    for (const { logId } of answer.trims) recorders.set(logId, [...(recorders.get(logId) ?? []), serverId]);
  }
  return [...recorders]
    .map(([logId, recordedBy]) => ({ logId, recordedBy: recordedBy.sort() }))
    .sort((a, b) => byName(a.logId, b.logId));
}

function findBlindServers(observation: Observation): Pick<MissingLogs, 'unheard' | 'newDisks'> {
  const storesOf = storesOfAnyLog(observation.servers);
  const retired = storesRetired(observation);
  const unheard: ServerId[] = [];
  const newDisks: ServerId[] = [];
  for (const server of observation.servers) {
    const { serverId, answer } = server;
    const recorded = [...(storesOf.get(serverId) ?? [])];
    // A store is retired only after the data of every log has left it.
    const inService = recorded.filter((store) => !retired.has(store));
    if (recorded.length > 0 && inService.length === 0) continue;
    if (answer.kind === 'silent' || answer.kind === 'other cluster' || isDamaged(server))
      unheard.push(serverId);
    else if (answer.kind === 'unadmitted' || inService.join() !== answer.status.storeId)
      newDisks.push(serverId);
  }
  return { unheard: unheard.sort(), newDisks: newDisks.sort() };
}

/** A partial copy may have lost the only marks that showed its log. */
function isDamaged({ answer }: ObservedServer): boolean {
  if (answer.kind !== 'answered') return false;
  return answer.damaged.length > 0 || answer.loglets.some((state) => state.partial && !showsLog(state));
}

/** Whether the MetaStore is unreachable, has lost registers, or holds the result of an unverified rebuild. */
function mayLackRegisters(observation: Observation, found: ReadonlySet<LogId>): boolean {
  const { registerReadable, registers, servers } = observation;
  if (found.size === 0) {
    // A new cluster has no logs either. It differs in that all of its stores are admitted, or none.
    const admitted = servers.filter(({ answer }) => answer.kind === 'answered');
    return admitted.length > 0 && (admitted.length < servers.length || admitted.some(isDamaged));
  }
  return (
    !registerReadable || registers.length < found.size || registers.some(({ chain }) => chain.frozen === true)
  );
}
