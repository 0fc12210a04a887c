import { causeOf, isPortError, PortError } from '../../core/errors.ts';
import type { RepositoryGuarantees } from '../../repository/repository.ts';
import { endsWithinGrace, rest } from '../../system/retry.ts';
import type { AnyConnection } from '../clusters/connection.ts';
import { Alarms } from '../common/follow/alarms.ts';
import { retryPauseMs } from '../common/follow/loop.ts';
import { takeSet } from '../restate/backup/registerSets.ts';
import { requireBackups } from '../restate/connection.ts';
import { describeEnding, needsLastCheck, type Summary, summarize } from './ending.ts';
import { ConfigReloader, type ConfigVersion } from './reload.ts';
import { isRestored } from './restored.ts';
import { openSession, type Session } from './session.ts';
import type { FollowerContext, FollowerHost, FollowRequest } from './start.ts';

/** The deployment files kill a follower 90 seconds after SIGTERM. */
const GRACE_MS = 75_000;

/** The first session has no `disconnect`, because its connection belongs to the command. */
interface ConnectedSession extends Session {
  disconnect?(): Promise<void>;
}

/**
 * Backs up every version of every log until it is interrupted, then finishes the current snapshot. Returns
 * whether everything is backed up, or `undefined` if it was stopped before it had started.
 *
 * An edit of the configuration opens a new session. The running one ends only after that has succeeded.
 */
export async function runFollower(
  host: FollowerHost,
  connection: AnyConnection,
  request: FollowRequest,
): Promise<boolean | undefined> {
  const { config } = connection;
  let hasEnded = false;
  // An abandoned task must not report anything after the summary.
  const emit: FollowerHost['emit'] = (event) => {
    if (!hasEnded) host.emit(event);
  };
  const context: FollowerContext = { ...host, emit, alarms: new Alarms(emit), probe: createProbe() };
  const text = config.source?.text ?? (config.driver === 'native' ? await host.readText(config.file) : '');
  const reloader = new ConfigReloader(
    { ...context, isRestored: (before, after) => isRestored(host, before, after) },
    { config, text },
  );
  const awaitEdit = (ended: AbortSignal) =>
    reloader.next(AbortSignal.any([host.signal, ended]), (edit) => openEdited(context, request, edit));

  // The edit may correct the address for which the first session is waiting.
  const [opened, corrected] = await untilEitherEnds(
    (edited) => whenReady(host, edited, () => openSession(context, connection, request, text)),
    awaitEdit,
  );
  const first = corrected ?? opened;
  if (first === undefined) return undefined;
  let session: ConnectedSession = first;
  let earlier: Summary | undefined;
  const runSessions = async (): Promise<void> => {
    for (;;) {
      const [, next] = await untilEitherEnds(session.run, awaitEdit);
      if (next === undefined || host.signal.aborted) {
        await next?.disconnect?.();
        if (needsLastCheck(session.status())) await session.checkAtStop();
        return;
      }
      earlier = summarize(session.status(), earlier);
      await session.disconnect?.();
      if (next.cluster !== session.cluster) context.alarms.clearAll();
      session = next;
      // The new session raises these again if they still apply. It clears all other alarms by itself.
      for (const kind of ['repositoryUnsafe', 'fenced', 'restoreTooSlow'] as const)
        context.alarms.replaceAll(kind, []);
      emit({ event: 'reloaded', file: config.file });
    }
  };
  try {
    const metrics = await host.serveMetrics(() => session.status());
    const { repositoryUrl: repository, repositoryId } = session;
    const { problems, ...guarantees } = session.guarantees;
    emit({ event: 'started', repository, repositoryId, guarantees, problems, metrics });
    const isInTime = await endsWithinGrace(host, GRACE_MS, runSessions());
    hasEnded = true;
    const status = session.status();
    const warning = describeEnding(status, isInTime);
    if (warning !== undefined) host.reporter.warn(warning);
    const summary = summarize(status, earlier);
    const ok = summary.ok && isInTime;
    host.emit({ ...summary, ok });
    return ok;
  } finally {
    await session.disconnect?.();
  }
}

/**
 * A store that has passed its probe is not probed again. Each probe writes an object, which may be locked,
 * and a probe in the middle of a key rotation would raise an alarm.
 */
function createProbe(): FollowerContext['probe'] {
  const passed = new Map<string, RepositoryGuarantees>();
  return async (repository, settings) => {
    const store = JSON.stringify({ ...settings, keys: undefined });
    const guarantees = passed.get(store) ?? (await repository.probe());
    if (guarantees.problems.length === 0) passed.set(store, guarantees);
    return guarantees;
  };
}

/** Runs both tasks, and tells each to stop when the other has ended. */
function untilEitherEnds<A, B>(
  one: (signal: AbortSignal) => Promise<A>,
  other: (signal: AbortSignal) => Promise<B>,
): Promise<[A, B]> {
  const ended = new AbortController();
  const end = () => ended.abort();
  return Promise.all([one(ended.signal).finally(end), other(ended.signal).finally(end)]);
}

/** Reads the registers first, so that a mistyped address is neither used nor saved. */
async function openEdited(
  context: FollowerContext,
  request: FollowRequest,
  { config, text }: ConfigVersion,
): Promise<ConnectedSession> {
  const { connection, disconnect } = await context.reconnect(config);
  try {
    await assertRegistersReadable(connection);
    return { ...(await openSession(context, connection, request, text)), disconnect };
  } catch (error) {
    await disconnect();
    throw error;
  }
}

async function assertRegistersReadable(connection: AnyConnection): Promise<void> {
  if (connection.engine === 'native') return void (await connection.cluster.metaStore.list());
  const { because } = await takeSet(connection.cluster, requireBackups(connection).expected);
  if (because !== undefined)
    throw new PortError('unavailable', { subject: 'metadata store', message: because });
}

const PATIENCE_MS = 30_000;

/**
 * Retries `begin` after transient failures. Wrong credentials and a missing bucket fail at once. Returns
 * `undefined` if it is interrupted or superseded before it succeeds.
 */
async function whenReady<T>(
  host: FollowerHost,
  superseded: AbortSignal,
  begin: () => Promise<T>,
): Promise<T | undefined> {
  const signal = AbortSignal.any([host.signal, superseded]);
  for (let failures = 1; !signal.aborted; failures += 1) {
    try {
      return await begin();
    } catch (error) {
      if (!isPortError(error) || !error.isTransient) throw error;
      host.reporter.warn(`The backup has not started yet: ${causeOf(error)} Retrying.`);
      await rest(host.clock, retryPauseMs(host.random, failures, PATIENCE_MS), signal);
    }
  }
  return undefined;
}
