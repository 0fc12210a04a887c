import type { Span } from '../../../core/archive.ts';
import { omitUndefined } from '../../../core/compare.ts';
import type { Finding } from '../../../core/findings/finding.ts';
import type { ClusterState, LogState } from '../../../core/findings/native/clusterState.ts';
import { isUsable } from '../../../core/findings/native/findings.ts';
import type { LastLoglet } from '../../../core/findings/native/lastLoglet.ts';
import {
  findLaggingCopies,
  planRefill,
  type Refill,
  type ShortCopy,
} from '../../../core/findings/native/shortCopies.ts';
import type { LogId, LogletId, Position, ServerId } from '../../../core/ids.ts';
import type { Chain } from '../../../core/native/chain.ts';
import { askAll, describeReplies } from '../../../log/askAll.ts';
import { readCopy } from '../../../log/loglets/readCopy.ts';
import { askStates } from '../../../log/loglets/stores.ts';
import { backOffMs, pollUntil } from '../../../system/retry.ts';
import type { Cluster } from '../cluster.ts';

/** Twice the longest pause that a sequencer makes before it retries a store. */
const STALLED_MS = 2_000;
const POLL = { firstMs: 20, mostMs: 500 };

/**
 * Returns the copies that were behind, and that gain no entry for `STALLED_MS`. Under traffic, a healthy copy
 * has advanced by the time that it is asked again, so there is usually no wait.
 */
export async function findShortCopies(
  { logServers, clock }: Pick<Cluster, 'logServers' | 'clock'>,
  { logs }: ClusterState,
  acknowledged: ReadonlyMap<LogletId, Position>,
): Promise<ShortCopy[]> {
  let lagging = logs.flatMap(({ last }) =>
    last === undefined ? [] : findLaggingCopies(last, acknowledged.get(last.info.logletId)),
  );
  // A copy that stops answering has shown no progress either.
  const isStalled = async ({ copy: { serverId, state } }: ShortCopy): Promise<boolean> => {
    const [reply] = await askStates(logServers, [serverId], state.descriptor.logletId);
    if (reply?.kind !== 'yes') return reply?.kind === 'nothing';
    return !reply.value.sealed && reply.value.localTail <= state.localTail;
  };
  const schedule = { forMs: STALLED_MS, everyMs: (sleeps: number) => backOffMs(POLL, sleeps) };
  await pollUntil(clock, schedule, async () => {
    const stalled = await Promise.all(lagging.map(isStalled));
    lagging = lagging.filter((_, index) => stalled[index]);
    return lagging.length === 0;
  });
  return lagging;
}

/** A short copy that can be completed now. */
interface DueRefill extends Refill, ShortCopy {
  readonly register: Chain;
  readonly last: LastLoglet;
}

/** A copy is completed only if the register confirms that its loglet is the last one. */
export function listRefills(logs: readonly LogState[], findings: readonly Finding[]): DueRefill[] {
  return logs.flatMap((log) => {
    const { register, last, short = [] } = log;
    if (short.length === 0 || register === undefined || last === undefined) return [];
    if (!isUsable(log, findings)) return [];
    return short.flatMap((one) => {
      const refill = planRefill(last, one);
      return refill === undefined ? [] : { ...refill, ...one, register, last };
    });
  });
}

export interface CompletedCopy extends Span {
  readonly logId: LogId;
  readonly server: ServerId;
}

/**
 * Completes an open copy from the other members, without a seal. Returns `undefined` after a warning if that
 * fails.
 *
 * Every entry on a member came from the loglet's sequencer, which assigned each position once. To the store,
 * these calls are therefore the same as delayed calls of the sequencer, which the protocol tolerates at any
 * time. The store refuses them once it is sealed, and they acknowledge nothing to a writer.
 */
export async function refillCopy(cluster: Cluster, refill: DueRefill): Promise<CompletedCopy | undefined> {
  const { register, copy, from, to } = refill;
  const { logId } = register;
  const problem = (await activateCopy(cluster, refill)) ?? (await sendEntries(cluster, refill));
  if (problem === undefined) return { logId, server: copy.serverId, from, to };
  cluster.reporter.warn(`The copy of log ${logId} on ${copy.serverId} was not completed: ${problem}.`);
  return undefined;
}

/** An older disk may predate the activation. The acknowledged entries prove that it took place. */
async function activateCopy(
  { logServers }: Cluster,
  { register, last, copy }: DueRefill,
): Promise<string | undefined> {
  if (copy.state.activatedAt !== undefined) return undefined;
  const { logletId, chainVersion } = copy.state.descriptor;
  const [version = chainVersion] = last.live.flatMap(({ state }) => state.activatedAt ?? []);
  const replies = await askAll(logServers, [copy.serverId], (server) =>
    server.activate(register.generation, logletId, version),
  );
  return describeReplies(replies) || undefined;
}

async function sendEntries(
  { logServers: servers }: Cluster,
  { copy, committed, from, to, sources: serverIds }: DueRefill,
): Promise<string | undefined> {
  const { logletId } = copy.state.descriptor;
  const sources = { servers, serverIds, logletId, ...omitUndefined({ stripe: copy.state.stripe?.index }) };
  for (let next = from; next < to; ) {
    const chunk = await readCopy(sources, { from: next, to, determined: true });
    if (chunk.read === 'none') return `position ${next} cannot be read (${describeReplies(chunk.replies)})`;
    const { entries } = chunk;
    const replies = await askAll(servers, [copy.serverId], (server) =>
      server.store({ logletId, entries, knownCommitted: committed }),
    );
    if (replies[0]?.kind !== 'yes') return describeReplies(replies);
    next += BigInt(entries.length);
  }
  return undefined;
}
