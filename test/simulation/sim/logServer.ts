import type { Position, ServerId } from '../../../src/core/ids.ts';
import type { InventoryItem, LogServer, SealedLoglet, StripePart } from '../../../src/log/logServer.ts';
import type { MemoryLogServer } from '../../support/memory/logServer.ts';
import { type Call, failure, type Network } from './network.ts';
import type { SimProcess } from './simProcess.ts';

/** Hooks that let an outside observer see the calls that a server has executed. */
export interface ServerWatch {
  stored(server: ServerId, request: Parameters<LogServer['store']>[0], ok: boolean, wasSealed: boolean): void;
  appended(
    server: ServerId,
    request: {
      readonly logletId: Parameters<LogServer['append']>[0];
      readonly payloads: readonly Uint8Array[];
      readonly part: StripePart | undefined;
      readonly sealedBefore: boolean;
      readonly trimPoint: Position;
    },
    outcome: Awaited<ReturnType<LogServer['append']>>,
  ): void;
  sealedOnQuorum(logletId: Parameters<LogServer['append']>[0]): boolean;
  /** The trim point of the loglet's log. */
  trimPoint(logletId: Parameters<LogServer['append']>[0]): Position;
}

const CONTROL_TIMEOUT_MS = 1_000;
/** A sequencer times out and responds by itself after five seconds. */
const APPEND_TIMEOUT_MS = 8_000;

/** One LogServer or ensemble as one process sees it: the production code behind the simulated network. */
export function logServerSeenBy(
  from: SimProcess,
  server: LogServer & Partial<Pick<MemoryLogServer, 'disk'>>,
  parts: {
    readonly network: Network;
    readonly watch: ServerWatch;
    readonly cutStreams: () => boolean;
    readonly elapsed: () => number;
  },
): LogServer {
  const { network, watch } = parts;
  const { serverId: to, reserve, tails } = server;
  const control = <T>(what: string, run: () => Promise<T>): Promise<T> =>
    network.call(from, to, { what, timeoutMs: CONTROL_TIMEOUT_MS }, run);
  const once = <T>(what: string, timeoutMs: number, run: () => Promise<T>): Promise<T> => {
    const call: Call = { what, timeoutMs, once: true };
    return network.call(from, to, call, run);
  };
  return {
    serverId: to,
    status: () =>
      troubling(
        control('status', () => server.status()),
        from,
        parts.elapsed,
      ),
    probePeers: (serverIds) =>
      network.call(from, to, { what: 'probePeers', timeoutMs: 2 * CONTROL_TIMEOUT_MS }, () =>
        server.probePeers(serverIds),
      ),
    reachPeers: (serverIds) =>
      network.call(from, to, { what: 'reachPeers', timeoutMs: 2 * CONTROL_TIMEOUT_MS }, () =>
        server.reachPeers(serverIds),
      ),
    adopt: (generation) => control(`adopt ${generation.number}`, () => server.adopt(generation)),
    admit: (...args) => control('admit', () => server.admit(...args)),
    pledge: (...args) => control('pledge', () => server.pledge(...args)),
    retire: (...args) => control('retire', () => server.retire(...args)),
    provision: (...args) => control(`provision ${args[1].logletId}`, () => server.provision(...args)),
    provisionCopy: (...args) =>
      control(`provisionCopy ${args[1].descriptor.logletId}`, () => server.provisionCopy(...args)),
    activate: (...args) => control(`activate ${args[1]}`, () => server.activate(...args)),
    seal: (generation, logletIds) => {
      const sealing = control(`seal ${logletIds.join()}`, () => server.seal(generation, logletIds));
      return noted(sealing, from, to, parts.elapsed());
    },
    close: (...args) => control(`close ${args[1]}`, () => server.close(...args)),
    repair: (...args) =>
      troubling(
        control(`repair ${args[1]}`, () => server.repair(...args)),
        from,
        parts.elapsed,
      ),
    trim: (...args) => control(`trim ${args[2]}`, () => server.trim(...args)),
    drop: (...args) => control(`drop ${args[1]}`, () => server.drop(...args)),
    states: (...args) => control('states', () => server.states(...args)),
    ...(tails && { tails: (...args) => control('tails', () => tails(...args)) }),
    read: (request) =>
      troubling(
        control(`read ${request.from}`, () => server.read(request)),
        from,
        parts.elapsed,
      ),
    digest: (request) => control(`digest ${request.from}`, () => server.digest(request)),
    pause: (...args) => control('pause', () => server.pause(...args)),
    resume: (...args) => control('resume', () => server.resume(...args)),
    acknowledgedTail: (...args) => control('acknowledgedTail', () => server.acknowledgedTail(...args)),
    store: (request) =>
      control(`store ${request.entries.length}`, async () => {
        const wasSealed = server.disk?.loglets.get(request.logletId)?.sealed === true;
        const answer = await server.store(request);
        watch.stored(to, request, answer.ok, wasSealed);
        return answer;
      }),
    ...(reserve && { reserve: (...args) => once('reserve', CONTROL_TIMEOUT_MS, () => reserve(...args)) }),
    append: (logletId, payloads, part) =>
      once(`append ${payloads.length}`, APPEND_TIMEOUT_MS, async () => {
        const sealedBefore = watch.sealedOnQuorum(logletId);
        const trimPoint = watch.trimPoint(logletId);
        const outcome = await server.append(logletId, payloads, part);
        watch.appended(to, { logletId, payloads, part, sealedBefore, trimPoint }, outcome);
        return outcome;
      }),
    inventory: (query) => inventory(parts, from, server, query),
    disconnect: async () => {},
  };
}

/**
 * Records which servers confirmed the seal to the process, because the process must complete exactly the
 * copies on those servers.
 */
async function noted(
  sealing: Promise<SealedLoglet[]>,
  from: SimProcess,
  to: ServerId,
  asked: number,
): Promise<SealedLoglet[]> {
  const answers = await sealing;
  for (const { logletId, answer } of answers) {
    if (!answer.ok) continue;
    const round = from.sealed.get(logletId);
    if (round?.asked === asked) round.servers.add(to);
    else from.sealed.set(logletId, { asked, servers: new Set([to]) });
  }
  return answers;
}

/**
 * Records a failure to inspect, read or repair a copy. After such a failure the process is not required to
 * complete the copies, because it reports the problem itself.
 */
async function troubling<T extends object>(
  calling: Promise<T>,
  from: SimProcess,
  elapsed: () => number,
): Promise<T> {
  let isFine = false;
  try {
    const answer = await calling;
    isFine = !('ok' in answer) || answer.ok === true;
    return answer;
  } finally {
    if (!isFine) from.troubledAt = elapsed();
  }
}

/**
 * Fetches the inventory in one message and streams it. An interrupted stream throws, as the port's contract
 * requires.
 */
async function* inventory(
  { network, cutStreams }: { readonly network: Network; readonly cutStreams: () => boolean },
  from: SimProcess,
  server: LogServer,
  query: Parameters<LogServer['inventory']>[0],
): AsyncGenerator<InventoryItem> {
  const call = { what: 'inventory', timeoutMs: CONTROL_TIMEOUT_MS };
  const items = await network.call(from, server.serverId, call, async () => {
    const all: InventoryItem[] = [];
    for await (const item of server.inventory(query)) all.push(item);
    return all;
  });
  const isCut = cutStreams();
  for (const [index, item] of items.entries()) {
    if (isCut && index * 2 >= items.length)
      throw failure(server.serverId, 'inventory', 'unavailable', 'the stream was cut');
    yield item;
  }
}
