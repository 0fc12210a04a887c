import { ignorePortError, isPortError, PortError } from '../../../core/errors.ts';
import type { LogPosition } from '../../../core/restate/objects/objectCalls.ts';
import {
  findState,
  hashState,
  labelObject,
  type ObjectId,
} from '../../../core/restate/objects/objectState.ts';
import { judgeWrite, type Outcome } from '../../../core/restate/objects/stateRepair.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { pollUntil, retry } from '../../../system/retry.ts';
import type { RestateConnection } from '../connection.ts';
import type { AdminClient } from './adminClient.ts';
import { type Changes, findRecentChanges } from './changes.ts';
import { viewCluster } from './laterRecords.ts';
import type { Replacement } from './savedState.ts';
import { readServiceState } from './serviceState.ts';

type AdminConnection = RestateConnection & { readonly admin: AdminClient };

export interface Writes {
  readonly service: string;
  readonly replacements: readonly Replacement[];
  /** The positions of the logs at which the objects had the replaced states. */
  readonly positions: readonly LogPosition[];
}

const WRITES_AT_A_TIME = 8;
/** Longer than the election of a new leader. */
const RETRYING = { forMs: 30_000, everyMs: 500 };

interface Sender extends Pick<AdminConnection, 'admin' | 'clock' | 'reporter'> {
  /** Replays the records since the objects had the replaced states. */
  readonly readChanges: () => Promise<Pick<Changes, 'replayed' | 'incompleteLogs'>>;
}

export interface Unwritten {
  readonly rejected: readonly { readonly id: ObjectId; readonly status: number }[];
  /** The writes that were not sent, because an earlier attempt may be among the unreadable records. */
  readonly withheld: readonly ObjectId[];
}

class LogsIncomplete extends PortError {
  constructor() {
    super('unavailable', { subject: 'read the logs', message: 'some records are unreachable or trimmed' });
  }
}

/**
 * Sends each write, conditional on the state before it. Failures are retried until no write has succeeded for
 * a while, and each admin address has been tried.
 *
 * The condition alone does not make a repeated write harmless. If a repair refills an emptied cart and its
 * owner checks out, the cart is empty again, and the same write would refill it a second time. So a write is
 * sent only if the log has neither that write nor another change of its object.
 */
export async function sendWrites(
  { admin, clock, reporter, readChanges }: Sender,
  { service, replacements }: Omit<Writes, 'positions'>,
  { mayHaveSent }: { readonly mayHaveSent: boolean },
): Promise<Unwritten> {
  const stage = reporter.stage('writing the state');
  const rejected: { readonly id: ObjectId; readonly status: number }[] = [];
  const missing = new Set(replacements);
  let needsLog = mayHaveSent;
  let sent = 0;
  let waitingSince = clock.now();
  let failedAddresses = 0;
  const settle = (write: Replacement): void => {
    missing.delete(write);
    [waitingSince, failedAddresses] = [clock.now(), 0];
    stage.update(`${replacements.length - missing.size} of ${replacements.length}`);
  };
  const send = async (write: Replacement): Promise<void> => {
    const { id, before, after } = write;
    needsLog = true;
    const reply = await admin.writeState(service, id, { version: hashState(before), state: after });
    if (reply !== 'accepted') rejected.push({ id, status: reply.rejectedWith });
    sent += 1;
    settle(write);
  };
  const sendMissing = async (): Promise<void> => {
    const { replayed, incompleteLogs } = await readChanges();
    for (const write of missing) {
      const { changes = [], requestedVersions = [] } = replayed.get(labelObject(write.id)) ?? {};
      if (changes.length > 0 || requestedVersions.includes(hashState(write.after))) settle(write);
    }
    if (needsLog && missing.size > 0 && incompleteLogs.length > 0) throw new LogsIncomplete();
    // Every request must have ended before the next attempt reads the log.
    const failures: unknown[] = [];
    await TaskPool.each([...missing], WRITES_AT_A_TIME, async (write) => {
      if (failures.length === 0) await send(write).catch((error: unknown) => failures.push(error));
    });
    if (failures.length === 0) return;
    // The timeout of one hung node must not use up the time of the next address.
    failedAddresses += 1;
    if (failedAddresses <= admin.addressCount) waitingSince = clock.now();
    throw failures[0];
  };
  const isRetryable = (error: unknown) => isPortError(error) && clock.now() <= waitingSince + RETRYING.forMs;
  try {
    await retry(clock, { everyMs: RETRYING.everyMs }, sendMissing, isRetryable);
    stage.done(`${sent} sent`);
  } catch (error) {
    stage.failed('not all were sent');
    // Trimmed records never return, so a resumed run would fail in the same way.
    if (!(error instanceof LogsIncomplete)) throw error;
  }
  return { rejected, withheld: [...missing].map(({ id }) => id) };
}

/** Replays the records since the positions on top of the replaced states. */
export async function findChangesSince(
  connection: RestateConnection,
  { service, replacements, positions }: Writes,
): Promise<Changes> {
  const states = new Map(replacements.map(({ id, before }) => [labelObject(id), { id, state: before }]));
  const view = await viewCluster(connection);
  return await findRecentChanges(connection, { service, states }, { from: positions, view });
}

interface ReadBack extends Writes {
  /** Every object of the run, including those that had changed too early to be written. */
  readonly objects: readonly (ObjectId & { readonly pastVersion: string })[];
  readonly waitMs: number;
}

/** Reading the logs costs much more than reading the objects, so it is done only in some rounds. */
const ROUNDS_PER_REPLAY = 8;

/**
 * Reads the objects until no write is pending or the time is up. Returns the outcome for each object, by
 * label.
 */
export async function readBack(
  connection: AdminConnection,
  request: ReadBack,
): Promise<Map<string, Outcome>> {
  const { service, waitMs } = request;
  const sent = new Map(request.replacements.map((one) => [labelObject(one.id), hashState(one.before)]));
  const outcomes = new Map<string, Outcome>();
  let pending = request.objects.map(({ pastVersion: after, ...id }) => {
    const label = labelObject(id);
    return { id, label, before: sent.get(label) ?? '', after, found: '' };
  });
  const judgePending = async (readsLogs: boolean): Promise<boolean> => {
    const selection = { service, objects: pending.map(({ id }) => id) };
    const states = await retry(connection.clock, RETRYING, () =>
      readServiceState(connection.admin, selection),
    );
    for (const one of pending) one.found = hashState(findState(states, one.label));
    const needsLogs = readsLogs && pending.some((one) => one.found !== one.after);
    // If a log cannot be read, its objects have no changes, and so are never taken to be restored.
    const changes = needsLogs
      ? await ignorePortError(() => findChangesSince(connection, request))
      : undefined;
    for (const one of pending) {
      const outcome = judgeWrite(one, changes?.replayed.get(one.label));
      outcomes.set(one.label, readsLogs || outcome === 'restored' ? outcome : 'pending');
    }
    pending = pending.filter(({ label }) => outcomes.get(label) === 'pending');
    return pending.length === 0;
  };
  const schedule = { forMs: waitMs, everyMs: 250 };
  const isSettled = await pollUntil(connection.clock, schedule, (round) =>
    judgePending(round % ROUNDS_PER_REPLAY === 1),
  );
  if (!isSettled) await judgePending(true);
  return outcomes;
}
