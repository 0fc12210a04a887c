import { nextCommand } from '../../../commandLine.ts';
import { grouped } from '../../../compare.ts';
import { isRunningUnseen, type ObservedServer } from '../../../evidence.ts';
import type { ServerId } from '../../../ids.ts';
import { describeDegraded, describeSplit } from '../../../native/ensemble.ts';
import { describeGeneration, type Generation } from '../../../native/generation.ts';
import { isUnconfigured } from '../../../native/knownServers.ts';
import { isEnsemble, storeTraits } from '../../../native/logletKinds.ts';
import type { DamagedRecord } from '../../../native/logletState.ts';
import { storesNamed, storesRetired } from '../../../native/membership.ts';
import { partialTails, respondersSeal } from '../../../native/reconstruct/candidates.ts';
import { listed, logsText, plural } from '../../../text.ts';
import type { Check } from '../../finding.ts';
import type { ClusterState, LogState } from '../clusterState.ts';
import { eachLog, eachServer } from './each.ts';

/** Reports a server that missed a recovery. Until it is fenced, the old control plane can still use it. */
const serverStale = eachServer(({ server, state }, { generation }) => {
  const { answer, serverId } = server;
  if (state !== 'stale' || answer.kind !== 'answered' || generation === undefined) return [];
  const held = answer.status.generation;
  return {
    code: 'SERVER_STALE',
    message:
      `${serverId} is in generation ${held ? describeGeneration(held) : 'none'}, ` +
      `but the cluster is in ${describeGeneration(generation)}. An old control plane could still use it.`,
  };
});

const serverUnadmitted = eachServer(({ server, state }, { observation }) => {
  const { answer, serverId } = server;
  if (state !== 'unadmitted' || answer.kind !== 'unadmitted') return [];
  const empty = `${nameOf(server)} answers with a newly formatted store (${answer.status.storeId})`;
  const retired = storesRetired(observation);
  // A retired server cannot be admitted again and nothing waits for it, so this is only informational.
  if ([...storesNamed(observation, serverId)].some((store) => retired.has(store)))
    return {
      code: 'SERVER_UNADMITTED',
      severity: 'info',
      next: null,
      message:
        `${empty}, but it was permanently retired and cannot join again under that name. ` +
        `Give the machine a new server id, or take ${serverId} out of the configuration.`,
    };
  return { code: 'SERVER_UNADMITTED', message: empty + storeTraits(server).whyEmpty };
});

const serverUnreachable = eachServer(({ server, state }, cluster) => {
  if (state !== 'unreachable' || isRunningUnseen(server)) return [];
  if (isEnsemble(server) && describeSplit(cluster.ensembleMembers ?? []) !== undefined) return [];
  const detail = server.answer.kind === 'silent' ? ` (${server.answer.detail})` : '';
  const message =
    `${nameOf(server)} does not answer${detail}. ${holds(cluster, server.serverId)}` +
    `${storeTraits(server).unreachableAdvice}`;
  return { code: 'SERVER_UNREACHABLE', message };
});

/** Only the chains name such servers, and they do not record their addresses. */
const serversUnconfigured: Check<ClusterState> = ({ servers }) => {
  const lacking = [...servers.values()].flatMap(({ server, state }) =>
    state === 'unreachable' && isUnconfigured(server) ? [server] : [],
  );
  if (lacking.length === 0) return [];
  const serverIds = lacking.map(({ serverId }) => serverId);
  const lines = lacking.map(
    ({ serverId, location }) => `\`{id: ${serverId}, url: URL, location: ${location || 'LOCATION'}}\``,
  );
  const message =
    `The logs use ${listed(serverIds)}, which the configuration lacks, so vlog-dr has no address to ask. ` +
    `Add each server that still exists to \`logServers\`: ${lines.join(', ')}.`;
  return [{ code: 'CONFIG_OUTDATED', serverIds, message }];
};

function nameOf(server: ObservedServer): string {
  return storeTraits(server).describe(server.serverId);
}

/** Each side of a split would assign the same positions, so clients use neither. */
const ensembleSplit = eachServer(({ server }, { ensembleMembers = [] }) => {
  const split = describeSplit(ensembleMembers);
  if (split === undefined || !isEnsemble(server) || !server.configured) return [];
  const message =
    `${nameOf(server)} is split: ${split}. Each side would assign the same positions, ` +
    'so vlog-dr uses neither, and logs on the ensemble take no appends. ' +
    'Stop the servers that were started without the majority, and move their data directories aside. ' +
    "Start the majority with its data, and then the others with the ensemble's configuration. Entries that " +
    'a client of an earlier release wrote to the stopped side are only in the directories that you moved.';
  return { code: 'ENSEMBLE_SPLIT', message };
});

/** An ensemble replicates its data by itself, so only its members show how close it is to failing. */
const ensembleDegraded = eachServer(({ server, state }, { ensembleMembers = [] }) => {
  const degraded = describeDegraded(ensembleMembers);
  if (degraded === undefined || !isEnsemble(server) || state !== 'ok') return [];
  const remedy = ensembleMembers.some(({ problem }) => problem !== undefined)
    ? 'Start or replace the failed members.'
    : 'Make each observer a participant, or remove it from the URL.';
  const message = `${nameOf(server)} is degraded: ${degraded}. ${remedy}`;
  return { code: 'ENSEMBLE_DEGRADED', message };
});

/** Describes what depends on an unreachable server. The server may return, so nothing is called lost. */
function holds({ logs }: ClusterState, serverId: string): string {
  const last = logs.filter((log) => isMember(log.last?.info.nodeset, serverId)).map((log) => log.logId);
  const segments = logs.flatMap((log: LogState) =>
    log.rebuilt.segments.filter((segment) => isMember(segment.nodeset, serverId)),
  ).length;
  if (segments === 0) return 'It is not known to store any segment.';
  const takes = last.length > 0 ? `; it serves the last loglet of ${logsText(last)}` : '';
  return `It has copies of ${plural(segments, 'segment')}${takes}.`;
}

function isMember(nodeset: readonly { readonly serverId: string }[] | undefined, serverId: string): boolean {
  return nodeset?.some((member) => member.serverId === serverId) ?? false;
}

const recordsDamaged: Check<ClusterState> = (state) => {
  const healable = new Set(damagedDescriptors(state, ['ok', 'stale']).map(({ server }) => server.serverId));
  return [...state.servers.values()].flatMap(({ server: { serverId, answer }, state }) => {
    if (answer.kind !== 'answered' || answer.damaged.length === 0) return [];
    const [first] = answer.damaged;
    const isHealable = healable.has(serverId);
    const cure = nextCommand(state === 'stale' ? 'fence' : 'repair');
    const others = answer.damaged.length > 1 ? ' and others' : '';
    const noSource = isHealable
      ? ''
      : ` No reachable server has a copy to repair them from. If none returns, ${serverId} needs a new disk.`;
    return {
      code: 'RECORDS_DAMAGED',
      next: isHealable ? cure : null,
      serverIds: [serverId],
      message:
        `${serverId} holds ${plural(answer.damaged.length, 'damaged record')}: ` +
        `${first?.logletId} (${first?.detail})${others}. ` +
        `They are not used, and they weaken every proof that depends on this server.${noSource}`,
    };
  });
};

/** Reports the copies that were open when their store lost its journal. */
const copiesPartial = eachLog(({ logId, register, rebuilt }) => {
  const { path } = rebuilt.branching;
  return path.flatMap((info) => {
    const serverIds = partialTails(info).map(({ serverId }) => serverId);
    if (serverIds.length === 0) return [];
    const isLast = info === path.at(-1);
    const cure = isLast ? nextCommand('reconfigure', logId) : nextCommand('repair');
    return {
      code: 'RECORDS_DAMAGED',
      logletId: info.logletId,
      serverIds,
      // An unsealable loglet and a missing register have findings of their own, whose advice comes first.
      next: register === undefined || (isLast && !respondersSeal(info)) ? null : cure,
      message:
        `Segment ${info.index} of log ${logId} may lack its newest entries on ${listed(serverIds)}, because the ` +
        'append journal was damaged or missing there. The remaining entries are served, but count toward no ' +
        'quorum. Once the segment has ended, a repair completes it. Do not format the store.',
    };
  });
});

/**
 * A copy that is unusable until its descriptor is repaired, and the servers that hold the same descriptor.
 */
interface DamagedDescriptor {
  readonly server: { readonly serverId: ServerId; readonly generation: Generation };
  readonly record: DamagedRecord;
  readonly sources: readonly ServerId[];
}

/**
 * Lists the damaged descriptors that can be repaired. A stale server must be fenced before the repair. A
 * descriptor never changes, so any descriptor with the same digest is the original.
 */
export function damagedDescriptors(
  { servers }: ClusterState,
  on: readonly ('ok' | 'stale')[] = ['ok'],
): DamagedDescriptor[] {
  const all = [...servers.values()];
  if (all.every(({ server }) => damagedOn(server).length === 0)) return [];
  const sound = all.flatMap(({ server }) => soundOn(server).map((digest) => ({ digest, server })));
  const holders = grouped(sound, ({ digest }) => digest);
  return all.flatMap(({ server, state }) => {
    const { serverId, answer } = server;
    const generation = answer.kind === 'answered' ? answer.status.generation : undefined;
    if (!on.some((one) => one === state) || generation === undefined) return [];
    return damagedOn(server).flatMap((record) => {
      const sources = holders.get(record.descriptorDigest ?? '')?.map((one) => one.server.serverId) ?? [];
      return sources.length === 0 ? [] : [{ server: { serverId, generation }, record, sources }];
    });
  });
}

function damagedOn({ answer }: ObservedServer): readonly DamagedRecord[] {
  return answer.kind === 'answered' ? answer.damaged : [];
}

function soundOn({ answer }: ObservedServer): string[] {
  if (answer.kind !== 'answered' || answer.offline) return [];
  return answer.loglets.map(({ descriptorDigest }) => descriptorDigest);
}

/** Warns before a disk is full. A full disk accepts no entries, and its server gets no new loglets. */
const diskFilling = eachServer(({ server: { serverId, answer } }) => {
  if (answer.kind !== 'answered' || answer.offline || answer.status.retired) return [];
  const { room } = answer.status;
  if (room === undefined) return [];
  const help = `Free or add disk space, or trim entries that are no longer needed: \`vlog-dr log trim --help\`.`;
  const message =
    room === 'none'
      ? `The disk of ${serverId} is full, or a write to it has failed. It accepts no entries. ` +
        'New loglets are placed on other servers if the placement rules allow it.'
      : `The disk of ${serverId} is almost full. ` +
        'New loglets are placed on other servers if that does not reduce the number of copies.';
  return { code: 'DISK_FILLING', message: `${message} ${help}` };
});

const wrongCluster = eachServer(({ server, state }) => {
  const { answer, serverId } = server;
  if (state !== 'foreign' || answer.kind !== 'other cluster') return [];
  return {
    code: 'WRONG_CLUSTER',
    message:
      `The server at the address of ${serverId} is ${answer.status.serverId} of a different cluster, ` +
      `${answer.status.clusterId}. It holds no data of this cluster. ` +
      'No plan is applied until you correct or remove that address, or stop that server.',
  };
});

export const serverChecks: readonly Check<ClusterState>[] = [
  serverStale,
  serverUnadmitted,
  serversUnconfigured,
  serverUnreachable,
  ensembleSplit,
  ensembleDegraded,
  recordsDamaged,
  copiesPartial,
  diskFilling,
  wrongCluster,
];
