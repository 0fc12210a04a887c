import { attempt, DrError, isPortError } from '../../../core/errors.ts';
import type { LogId, LogletId, Position, ServerId } from '../../../core/ids.ts';
import { type Chain, endOfSegment, lastSegment, type Segment } from '../../../core/native/chain.ts';
import { findCut, listSuccessors, type StateAfter } from '../../../core/native/restorePoint.ts';
import { plural } from '../../../core/text.ts';
import { askAll, valuesIn } from '../../../log/askAll.ts';
import { metaStoreFailed } from '../../../log/client/chainView.ts';
import { probeServers } from '../../../log/client/reconfigure/provision.ts';
import { reconfigure } from '../../../log/client/reconfigure/reconfigure.ts';
import { storesOf } from '../../../log/loglets/kinds.ts';
import type { LogServer, PausedLoglet } from '../../../log/logServer.ts';
import { backOffMs } from '../../../system/retry.ts';
import { type Cluster, logContext } from '../cluster.ts';
import { eachLog } from '../manyLogs.ts';
import { readAllRegisters } from '../observe/observePoint.ts';

const MOST_TRIES = 5;
/** The delay before the first retry, which lets concurrent reconfigurations finish. It doubles each time. */
const FIRST_PAUSE_MS = 100;

export interface LogAtMoment {
  /**
   * The chain as it was read before the pause. A later trim may rely on a checkpoint that follows the moment,
   * so no later chain may decide where the log begins.
   */
  readonly chain: Chain;
  /** The entries before the end belong to the moment. */
  readonly end: Position;
}

/** A moment at which no log accepted an append. */
interface Moment {
  readonly logs: readonly LogAtMoment[];
  readonly at: number;
  readonly pauseMs: number;
  readonly tries: number;
}

export async function findMoment(cluster: Cluster): Promise<Moment> {
  const stage = cluster.reporter.stage('pausing all logs');
  let refused: ReadonlySet<LogletId> = new Set();
  for (let tries = 1; ; tries += 1) {
    const { cut, paused, pauseMs, ...barrier } = await pauseLogs(cluster, refused);
    refused = barrier.refused;
    const at = cluster.clock.now();
    if (cut.shown) {
      stage.done(plural(cut.ends.size, 'log'));
      const logs = paused.flatMap(({ chain, tail }) => (tail === undefined ? [] : { chain, end: tail }));
      return { logs, at, pauseMs, tries };
    }
    if (tries === MOST_TRIES) {
      stage.failed(cut.because);
      throw new DrError('E_NO_INSTANT', {
        message:
          `No restore point was created: in ${tries} attempts, no moment was found at which all logs ` +
          `were provably paused (${cut.because}). All logs accept appends; no entry was changed.`,
      });
    }
    stage.update(`retrying: ${cut.because}`);
    await cluster.clock.sleep(
      backOffMs({ firstMs: FIRST_PAUSE_MS }, tries - 1) + cluster.random.below(FIRST_PAUSE_MS),
    );
  }
}

/** Long enough for a busy cluster, but short enough that no client considers a paused sequencer dead. */
export const LONGEST_PAUSE_MS = 1_500;

/**
 * Pauses all logs at one instant (protocol §10):
 *
 *   1. Pause the sequencers of all logs, with one request to each server. The instant is when the last one
 *      replies.
 *   2. Resume them. Each reports whether it stayed paused until then. If this process is killed first, the
 *      pauses expire by themselves.
 *   3. Read all registers, to check whether any log had continued in another loglet by then.
 *
 * `refused` holds the loglets that refused to pause in the previous attempt. Their logs are reconfigured
 * first, as they would be on their next append.
 */
export async function pauseLogs(cluster: Cluster, refused: ReadonlySet<LogletId> = new Set()) {
  const chains = await withSequencers(cluster, refused);
  const { tails, ...barrier } = await pauseAll(cluster, chains.map(lastSegment));
  const after = await observeAfter(cluster, chains);
  const paused = chains.map((chain) => ({ chain, tail: tails.get(idOf(lastSegment(chain))) }));
  return { cut: findCut(paused, after), paused, ...barrier };
}

/**
 * Returns all chains, after reconfiguring each log that has no running sequencer or that refused to pause.
 */
async function withSequencers(cluster: Cluster, refused: ReadonlySet<LogletId>): Promise<Chain[]> {
  const [registers, live] = await Promise.all([
    readRegisters(cluster),
    probeServers(cluster, cluster.clusterId),
  ]);
  const running = new Set(live.candidates.map(({ incarnation }) => incarnation));
  const chains = [...registers.values()].filter((chain) => chain !== undefined);
  return await eachLog(chains, async (chain) => {
    const last = lastSegment(chain);
    const { logletId, sequencer } = last;
    const hasEnded = endOfSegment(last) !== undefined;
    const isRunning = !hasEnded && sequencer !== undefined && running.has(sequencer.incarnation);
    if (isRunning && !refused.has(logletId)) return chain;
    return (await reconfigure(logContext(cluster, chain.logId), { suspect: logletId })).chain;
  });
}

/** The returned `tails` covers only the loglets that were paused from before the instant until after it. */
export async function pauseAll(
  { clock, logServers, random }: Cluster,
  loglets: readonly Segment[],
  forMs: number = LONGEST_PAUSE_MS,
  whilePaused?: (paused: readonly PausedLoglet[]) => Promise<void>,
) {
  const pauseId = random.ulid();
  const askEach = async (ask: (server: LogServer, own: LogletId[]) => Promise<PausedLoglet[]>) => {
    const replies = await askAll(logServers, logServers.keys(), async (server) => {
      const own = loglets.filter(({ sequencer }) => sequencer?.serverId === server.serverId);
      return { ok: true, value: own.length === 0 ? [] : await ask(server, own.map(idOf)) };
    });
    return valuesIn(replies).flat();
  };
  const startedAt = clock.now();
  const paused = await askEach((server, own) => server.pause(pauseId, own, forMs));
  const at = clock.now();
  if (whilePaused !== undefined) await whilePaused(paused);
  const resumed = await askEach((server, own) => server.resume(pauseId, own));
  // The pause lasts from the first request until the last sequencer has resumed.
  const pauseMs = clock.now() - startedAt;
  const lasted = new Set(resumed.filter(({ answer }) => answer.ok).map(idOf));
  const tails = new Map<LogletId, Position>();
  const refused = new Set<LogletId>();
  for (const { logletId, answer } of paused) {
    if (answer.ok && lasted.has(logletId)) tails.set(logletId, answer.value.tail);
    // `notPaused` is transient: the sequencer is busy, or another process is creating a restore point.
    if (!answer.ok && answer.refusal.code !== 'notPaused') refused.add(logletId);
  }
  return { tails, refused, at, pauseMs };
}

async function observeAfter(cluster: Cluster, chains: readonly Chain[]): Promise<StateAfter> {
  const registers = await readRegisters(cluster);
  const successors = chains.flatMap((chain) => {
    const register = registers.get(chain.logId);
    return (register && listSuccessors(register, idOf(lastSegment(chain)))) ?? [];
  });
  const idle = await Promise.all(
    successors.map(async (segment): Promise<[LogletId, Set<ServerId>]> => {
      const { copies } = await storesOf(segment, cluster.logServers).states();
      const sleeping = copies.filter(({ state }) => state.activatedAt === undefined);
      return [segment.logletId, new Set(sleeping.map(({ serverId }) => serverId))];
    }),
  );
  return { registers, idle: new Map(idle) };
}

async function readRegisters(cluster: Cluster): Promise<ReadonlyMap<LogId, Chain | undefined>> {
  const registers = await attempt(() => readAllRegisters(cluster));
  if (isPortError(registers)) throw metaStoreFailed(registers, 'No restore point was created.');
  return registers;
}

function idOf({ logletId }: { readonly logletId: LogletId }): LogletId {
  return logletId;
}
