import { attempt, isPortError, type PortError, reasonOf } from '../core/errors.ts';
import type { ServerId } from '../core/ids.ts';
import type { ServerStatus } from '../core/native/logletState.ts';
import type { Answer, LogServer, Refusal } from './logServer.ts';

/** One server's response, or the reason why there was none. */
export type Reply<T> =
  | { readonly serverId: ServerId; readonly kind: 'yes'; readonly value: T }
  | { readonly serverId: ServerId; readonly kind: 'no'; readonly refusal: Refusal }
  | { readonly serverId: ServerId; readonly kind: 'nothing'; readonly error: PortError | undefined };

/**
 * Sends a request to all servers in parallel, so that dead servers cost only one timeout in total. Only a
 * `PortError` counts as a missing response. Any other error is a bug or a crash, and is rethrown.
 */
export async function askAll<T, Server = LogServer>(
  logServers: ReadonlyMap<ServerId, Server>,
  serverIds: Iterable<ServerId>,
  ask: (server: Server) => Promise<Answer<T>>,
): Promise<Reply<T>[]> {
  return Promise.all([...serverIds].map((serverId) => askOne(logServers.get(serverId), serverId, ask)));
}

/** Like `askAll`, for a call that a server cannot refuse. */
export function askEach<T>(
  logServers: ReadonlyMap<ServerId, LogServer>,
  serverIds: Iterable<ServerId>,
  ask: (server: LogServer) => Promise<T>,
): Promise<Reply<T>[]> {
  return askAll(logServers, serverIds, async (server) => ({ ok: true, value: await ask(server) }));
}

export function askStatus(logServers: ReadonlyMap<ServerId, LogServer>): Promise<Reply<ServerStatus>[]> {
  return askEach(logServers, logServers.keys(), (server) => server.status());
}

/** Returns the values of the servers that accepted the request. */
export function valuesIn<T>(replies: readonly Reply<T>[]): T[] {
  return replies.flatMap((reply) => (reply.kind === 'yes' ? [reply.value] : []));
}

async function askOne<T, Server>(
  server: Server | undefined,
  serverId: ServerId,
  ask: (server: Server) => Promise<Answer<T>>,
): Promise<Reply<T>> {
  if (server === undefined) return { serverId, kind: 'nothing', error: undefined };
  const answer = await attempt(() => ask(server));
  if (isPortError(answer)) return { serverId, kind: 'nothing', error: answer };
  return answer.ok
    ? { serverId, kind: 'yes', value: answer.value }
    : { serverId, kind: 'no', refusal: answer.refusal };
}

/** Returns the servers that accepted the request. */
export function agreed(replies: readonly Reply<unknown>[]): Set<ServerId> {
  return new Set(replies.filter((reply) => reply.kind === 'yes').map((reply) => reply.serverId));
}

/**
 * Describes the failed replies for a message, such as `s1 does not answer, s2 has sealed the loglet`. Returns
 * an empty string if all servers agreed.
 */
export function describeReplies(replies: readonly Reply<unknown>[]): string {
  return replies.flatMap((reply) => describeReply(reply) ?? []).join(', ');
}

function describeReply(reply: Reply<unknown>): string | undefined {
  if (reply.kind === 'yes') return undefined;
  if (reply.kind === 'no') return `${reply.serverId} ${REFUSED[reply.refusal.code]}`;
  const { serverId, error } = reply;
  if (error === undefined) return `${serverId} has no address in the configuration`;
  const reason = reasonOf(error).slice(0, -1);
  if (error.failure === 'denied') return `access to ${serverId} failed: ${reason}`;
  // An ensemble can be unusable although its members answer.
  return error.subject.startsWith('zookeeper')
    ? `${serverId} is unavailable: ${reason}`
    : `${serverId} does not answer`;
}

/** For each refusal code, a phrase that describes the server that refused. */
export const REFUSED: Readonly<Record<Refusal['code'], string>> = {
  noGeneration: 'has a new disk that is not admitted',
  staleGeneration: 'is at a later generation',
  generationTooFar: 'refuses a generation that is so far ahead',
  retired: 'is retired',
  alreadyAdmitted: 'is already admitted',
  pledgedSince: 'has accepted a new loglet since it was inspected',
  wrongCluster: 'belongs to another cluster',
  wrongStore: 'has a different disk',
  notProvisioned: 'does not have the loglet',
  notActivated: 'has not activated the loglet',
  descriptorDiffers: 'has a different descriptor for the loglet',
  closeDiffers: 'has recorded a different end for the loglet',
  sealed: 'has sealed the loglet',
  notSealed: 'has not sealed the loglet',
  gap: 'lacks the preceding entries',
  conflict: 'holds a different entry at that position',
  notServed: 'does not know that the entry was acknowledged',
  trimmed: 'has trimmed the entry',
  corrupt: 'has a damaged copy',
  sequencerGone: 'has lost the sequencer of the loglet',
  wrongStripe: 'does not have that stripe',
  notPaused: 'is not paused',
  full: 'has a full disk',
};
