import { largest } from '../../../core/compare.ts';
import { ignoreDrError, ignorePortError } from '../../../core/errors.ts';
import { listLoglets } from '../../../core/evidence.ts';
import type { ReturnedServers } from '../../../core/findings/native/checks/restores.ts';
import { NO_CONSENT } from '../../../core/native/reconstruct/consent.ts';
import { listHoldings } from '../../../core/native/reconstruct/holdings.ts';
import { reconstructLog } from '../../../core/native/reconstruct/reconstruct.ts';
import { askStatus, valuesIn } from '../../../log/askAll.ts';
import { readOrigin } from '../../../repository/native/lineage/origins.ts';
import type { Cluster } from '../cluster.ts';
import { observe, type Registers } from './observe.ts';

const NO_REGISTERS: Registers = { list: async () => [], get: async () => undefined };

/**
 * Finds the configured servers that still belong to the cluster from which this one was restored, and their entries
 * after the restored moment. A server that was only switched off during the restore may have the only copy of those.
 */
export async function observeReturnedServers(cluster: Cluster): Promise<ReturnedServers | undefined> {
  const { archive, clusterId } = cluster;
  const foreign = valuesIn(await askStatus(cluster.logServers)).filter((one) => one.clusterId !== clusterId);
  if (archive === undefined || foreign.length === 0) return undefined;
  const origin = await ignoreDrError(() => ignorePortError(() => readOrigin(archive.repository, clusterId)));
  const serverIds = foreign.filter((one) => one.clusterId === origin?.source).map(({ serverId }) => serverId);
  // The source of a copy is still in use, so its servers are in this configuration by mistake.
  if (origin === undefined || serverIds.length === 0 || origin.intent?.replaces.length === 0)
    return undefined;

  const logServers = new Map([...cluster.logServers].filter(([id]) => serverIds.includes(id)));
  const lost = { ...cluster, clusterId: origin.source, logServers };
  const observation = await observe(lost, { useRepository: false }, NO_REGISTERS);
  const logIds = new Set(listLoglets(observation).map(({ descriptor }) => descriptor.logId));
  const later = [...logIds].sort().flatMap((logId) => {
    const end = origin.logs.find((log) => log.logId === logId)?.end ?? 0n;
    const { path, otherSides, abandoned, candidates, orphans } = reconstructLog(
      observation,
      logId,
      NO_CONSENT,
    ).branching;
    return [
      ...listHoldings([...path, ...otherSides, ...abandoned]),
      ...listHoldings([...candidates, ...orphans]),
    ]
      .filter(({ to, servers }) => to > end && servers.length > 0)
      .map((held) => ({
        ...held,
        logId,
        from: largest(held.from, end),
        acknowledged: largest(held.acknowledged, end),
      }));
  });
  const heard = observation.servers.filter(({ answer }) => answer.kind === 'answered');
  return { serverIds: heard.map(({ serverId }) => serverId), later };
}
