import { attempt, isPortError, NOTHING_CHANGED, refusal } from '../../../core/errors.ts';
import { countPossibleCopies, findSmallestGroup } from '../../../core/findings/native/configuredCopies.ts';
import type { LogId } from '../../../core/ids.ts';
import { logletId } from '../../../core/ids.ts';
import { lastSegment, type Segment } from '../../../core/native/chain.ts';
import { isOnEnsemble } from '../../../core/native/ensemble.ts';
import { describeFullDisks } from '../../../core/native/restorePoint.ts';
import { metaStoreFailed } from '../../../log/client/chainView.ts';
import { placeFirst } from '../../../log/client/createLog.ts';
import type { LiveServers } from '../../../log/client/reconfigure/provision.ts';
import { inBrackets } from '../../../log/client/reconfigure/provision.ts';
import type { LogServer } from '../../../log/logServer.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { Cluster } from '../cluster.ts';
import { eachLog } from '../manyLogs.ts';

/** Lists the reasons why the configured policy cannot place a restored log on these servers. Pure. */
export function findPlacementProblems(
  { policy }: Pick<Cluster, 'policy'>,
  logId: LogId,
  live: Pick<LiveServers, 'candidates' | 'complaints'>,
): string[] {
  const choice = placeFirst({ logId, policy }, live.candidates);
  if (choice.choice === 'none')
    return [
      `The logs cannot be placed: ${choice.problems.join(' ')}${inBrackets(live.complaints)} ` +
        'Start more servers, or lower `minNodesetSize`, `minZones` or `durability` in the configuration.',
    ];
  const full = live.candidates.filter(
    ({ serverId, room }) => room === 'none' && choice.nodeset.some((member) => member.serverId === serverId),
  );
  return full.length === 0 ? [] : [`${describeFullDisks(full)} Enlarge it, or free space on it.`];
}

/** Lists the restored logs whose history or open segment has fewer servers than the configuration could give it. */
export async function listNarrowLogs(
  { metaStore, logServers, ensemble, policy }: Cluster,
  logs: readonly { readonly logId: LogId }[],
): Promise<LogId[]> {
  // Unlike in `assess`, unreachable servers count, because the warning asks the operator to bring them back.
  const servers = logServers.size - (ensemble === undefined ? 0 : 1);
  const isNarrow = ({ nodeset, copies = [] }: Segment): boolean =>
    findSmallestGroup([...nodeset, ...copies]).length <
    countPossibleCopies(policy.nodesetSize, servers, nodeset);
  const chains = await eachLog(logs, ({ logId }) => metaStore.get(logId));
  return chains.flatMap((chain) => {
    if (chain === undefined) return [];
    const ends = [...chain.segments.filter(({ index }) => index === 0), lastSegment(chain)];
    return ends.some((segment) => !isOnEnsemble({ segment }) && isNarrow(segment)) ? [chain.logId] : [];
  });
}

/** Throws unless these credentials may change the MetaStore and the servers. Changes nothing. */
export async function proveMayRestore(
  { metaStore, logServers, random }: Cluster,
  logId: LogId,
): Promise<void> {
  const error = await attempt(() => metaStore.proveWritable(logId));
  if (isPortError(error)) throw metaStoreFailed(error, NOTHING_CHANGED);
  // Ending a pause that never began needs the same role as a restore.
  const probe = (server: LogServer) => server.resume(random.ulid(), [logletId(random.ulid())]);
  await TaskPool.each([...logServers.values()], logServers.size, async (server) => {
    const answer = await attempt(() => probe(server));
    if (isPortError(answer, 'denied'))
      throw refusal('E_DENIED', {
        message: `${server.serverId} does not let these credentials restore logs: ${answer.detail}.`,
      });
  });
}
