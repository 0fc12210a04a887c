import { attempt, DrError, ignorePortError, PortError } from '../../../core/errors.ts';
import { standstill, withheld } from '../../../core/restate/rebuild/atPoint.ts';
import { findExtent } from '../../../core/restate/restore/history.ts';
import { versionAbove } from '../../../core/restate/sets.ts';
import {
  hasReached,
  isStopped,
  REPLACED_REASON,
  type SwitchoverMark,
} from '../../../core/restate/standby/standby.ts';
import { CHAINS, EPOCH_PREFIX } from '../../../core/restate/values.ts';
import { durationText } from '../../../core/text.ts';
import { waitAtMost } from '../../../system/hedge.ts';
import type { Clock } from '../../../system/ports.ts';
import { orInterrupted, pollUntil, retry } from '../../../system/retry.ts';
import { archiveNow } from '../archive/archiveNow.ts';
import { everyNodeHeard, releaseLeftBehind, resumeLogs } from '../backup/barrier.ts';
import { readClusterTime } from '../client/clusterClock.ts';
import type { RestateConnection } from '../connection.ts';
import { requireBackups } from '../connection.ts';
import { decodeChains, decodeEpoch, requireDecoded } from '../format/decode.ts';
import { encodeEpoch, patchChains } from '../format/encode.ts';
import { patchRegister, rereadEpochs } from '../registers/patch.ts';
import type { Standby } from './context.ts';
import { CUT_IS_FIXED, checkStillStopped } from './production.ts';
import { awaitApplied } from './rehearsal.ts';
import { openHistory } from './replicator.ts';
import { loadServices, RETRYING, readRegister, requireState, saveServices } from './state.ts';
import { readMark, writeMark } from './switchoverMark.ts';

type LogEnds = ReadonlyMap<number, bigint>;

/** Keeps a pause from outlasting the command. */
export interface PauseGuard {
  readonly signal: AbortSignal;
  readonly startWatchdog: (command: readonly string[]) => Promise<(() => void) | undefined>;
}

/** Allows for a repository that is replicated to the standby's region. */
const ARRIVING = { forMs: 30_000, everyMs: 100 };
/** Production's follower normally archives the last records within this time. */
const FOLLOWER_MS = 2_000;
/**
 * The longest handover, during which production is paused. The limits of its steps add up to about 90 s, but
 * they do not end a request that waits for a throttling store.
 */
const HANDOVER_MS = 120_000;

/**
 * Ends production's logs for a switchover. They are first paused, as for a restore point. Only when the
 * standby has applied every record are the seals made permanent, in one write. A failure or an interrupt before
 * that write resumes production, and so does a watchdog if this process is killed.
 */
export async function stopProduction(
  standby: Standby,
  production: RestateConnection,
  guard: PauseGuard,
): Promise<{ at: number; logs: { logId: number; end: bigint }[] }> {
  const { sealedAt } = (await readMark(standby.cluster)) ?? {};
  // The standby's cut reached the ends before the seal, and the old nodes may have been stopped since.
  if (sealedAt !== undefined && (await checkStillStopped(production)).length === 0)
    return {
      at: sealedAt,
      logs: (await requireState(standby.cluster)).cut.logs.map(({ logId, end }) => ({ logId, end })),
    };
  const { cluster, clock } = production;
  const readChains = () => retry(clock, RETRYING, () => readRegister(cluster, CHAINS, decodeChains));
  const isSealed = async (): Promise<boolean> => isStopped(await readChains());
  const wasSealed = await isSealed();
  if (!wasSealed) await assertNotFinal(standby);
  const mark = {
    schemaVersion: 1,
    production: production.config.file,
    standby: standby.config.file,
  } as const;
  await Promise.all([standby, production].map((site) => writeMark(site, mark)));
  if (!wasSealed) {
    const { signal, startWatchdog } = guard;
    const endWatch = await startWatchdog([
      'restore-point',
      'release',
      '--when-left-alone',
      '--config',
      mark.production,
    ]);
    try {
      signal.throwIfAborted();
      // The pause is not cut short, because one of its requests could otherwise arrive after the release.
      const ends = await pause(production);
      const handOver = async (): Promise<void> => {
        await awaitArchived(standby, production, ends);
        await awaitApplied(standby, ends);
        await assertNotFinal(standby);
      };
      await limitHandover(clock, orInterrupted(guard, handOver()));
      await sealPermanently(production, ends);
    } catch (error) {
      // The reply to the last write may have been lost.
      if (!(await isSealed())) {
        await resumeLogs(production);
        standby.reporter.warn('The switchover was abandoned, and production is no longer paused.');
        endWatch?.();
        for (const site of [standby, production]) await ignorePortError(() => writeMark(site, undefined));
        throw error;
      }
    }
    endWatch?.();
  }
  const chains = await readChains();
  const { defaultReplication: log = {} } = chains;
  // The nodes learn of the permanent seals together with this change.
  if (chains.isWithheld) await retry(clock, RETRYING, () => cluster.setReplication({ log }));
  // A deployment is acknowledged before any partition logs it.
  await saveServices(standby, await retry(clock, RETRYING, () => loadServices(cluster, '')));
  const logs = [...(standstill(await readChains()) ?? [])].map(([logId, end]) => ({ logId, end }));
  const at = await readClusterTime(production);
  const { cut } = await requireState(standby.cluster);
  // An earlier release sealed production before the standby had its last records.
  const hasAll = logs.every(({ logId, end }) =>
    cut.logs.some((one) => one.logId === logId && one.end === end),
  );
  if (hasAll) await writeMark(standby, { ...mark, sealedAt: at });
  return { at, logs };
}

/**
 * A leader that cannot append runs for election again, many times a second. A freeze alone keeps the
 * controller's choice of leader, so that node also leaves the replica set, unless it is the only member.
 */
export async function stopElections(
  production: RestateConnection,
  partitionIds: readonly number[],
): Promise<void> {
  const { cluster, clock } = production;
  const freeze = (id: number, key = `${EPOCH_PREFIX}${id}`) =>
    patchRegister(production, key, (bytes, version) => {
      const epoch = requireDecoded(key, decodeEpoch(id, bytes));
      const others = epoch.replicaSet.filter((node) => node !== epoch.leader?.id);
      const moved = others.length > 0 && {
        replicaSet: others,
        currentVersion: versionAbove(epoch.currentVersion, 0),
      };
      return encodeEpoch(
        { ...epoch, ...moved, version, freeze: REPLACED_REASON },
        BigInt(clock.now()),
        bytes,
      );
    });
  await Promise.all(partitionIds.map((id) => freeze(id)));
  await rereadEpochs(cluster);
}

/** Lets production name its replacement, even if the repository could not be written. */
export async function markReplaced(
  production: RestateConnection,
  finished: NonNullable<SwitchoverMark['finished']>,
): Promise<void> {
  const mark = await readMark(production.cluster);
  if (mark !== undefined) await writeMark(production, { ...mark, finished });
}

/** Throws if the handover keeps production paused for too long. */
export async function limitHandover(clock: Clock, handover: Promise<void>): Promise<void> {
  const finished = handover.then(() => true);
  if (await waitAtMost(clock, HANDOVER_MS, finished)) return;
  throw new DrError('E_STANDBY', {
    message: `The last records of production did not reach the standby within ${durationText(HANDOVER_MS)}.`,
    hint: 'Check whether the repository is slow or throttling requests, and run `vlog-dr standby status`.',
  });
}

async function assertNotFinal({ cluster }: Standby): Promise<void> {
  if (!hasReached(await requireState(cluster), 'final')) return;
  throw new DrError('E_STANDBY', { message: CUT_IS_FIXED, hint: 'Run `vlog-dr assess`.' });
}

async function pause(production: RestateConnection): Promise<LogEnds> {
  const { cluster, clock } = production;
  await releaseLeftBehind(production);
  const { logs, defaultReplication = {} } = await readRegister(cluster, CHAINS, decodeChains);
  await cluster.setReplication({ log: withheld(defaultReplication) });
  await everyNodeHeard(production);
  const ends = await pollUntil(clock, { attempts: 5, everyMs: 100 }, async () => {
    await Promise.all(
      [...logs.keys()].map((logId) => attempt(() => cluster.seal({ logId, reason: 'switchover' }))),
    );
    return standstill(await readRegister(cluster, CHAINS, decodeChains));
  });
  if (ends !== undefined) return ends;
  throw new DrError('E_NO_INSTANT', { message: 'Not every log of production could be paused.' });
}

/** Reads every record that the standby lacks, through the standby's own access to the repository. */
async function awaitArchived(standby: Standby, production: RestateConnection, ends: LogEnds): Promise<void> {
  const { source, cut } = await requireState(standby.cluster);
  const tail = await openHistory(standby, source);
  const hasArrived = async (): Promise<boolean> => {
    await tail.poll();
    return [...ends].every(([logId, end]) => findExtent(tail.history, logId)?.next === end);
  };
  if (!(await pollUntil(standby.clock, { ...ARRIVING, forMs: FOLLOWER_MS }, hasArrived))) {
    const { history } = await archiveNow(requireBackups(production));
    if (history.number !== source.history || !(await pollUntil(standby.clock, ARRIVING, hasArrived)))
      throw new DrError('E_STANDBY', {
        message: 'The history that the standby follows does not reach the ends of production’s logs.',
      });
  }
  const reads = cut.logs.map(async ({ logId, end }) => {
    for await (const _ of tail.read(logId, { from: end, to: ends.get(logId) ?? end }));
  });
  await Promise.all(reads);
}

async function sealPermanently({ cluster }: RestateConnection, ends: LogEnds): Promise<void> {
  const { bytes = new Uint8Array(), version = 0 } = (await cluster.registers.get(CHAINS)) ?? {};
  const chains = requireDecoded(CHAINS, decodeChains(bytes));
  const current = standstill(chains);
  if ([...ends].every(([logId, end]) => current?.get(logId) === end)) {
    const logs = [...chains.logs];
    // `patchChains` keeps an existing marker as it is, so the markers are removed first.
    const bare = patchChains(bytes, version, new Map(logs.map(([logId, all]) => [logId, all.slice(0, -1)])));
    const sealed = logs.map(
      ([logId, all]) =>
        [logId, all.map((one) => (one.kind === 'sealed' ? { ...one, permanent: true } : one))] as const,
    );
    const value = { version: version + 1, bytes: patchChains(bare, version + 1, new Map(sealed)) };
    if ((await cluster.registers.compareAndSet(CHAINS, version, value)).outcome === 'installed') return;
  }
  throw new PortError('conflict', {
    subject: 'stop production',
    message: 'its chains changed while it was paused',
  });
}
