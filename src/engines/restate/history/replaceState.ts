import { ignorePortError } from '../../../core/errors.ts';
import { type ReplayResult, StateReplay } from '../../../core/restate/objectHistory.ts';
import { findState, hashState, labelObject, type ObjectId } from '../../../core/restate/objectState.ts';
import { judgeWrite, type Outcome } from '../../../core/restate/stateRepair.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { pollUntil, retry } from '../../../system/retry.ts';
import type { RestateConnection } from '../../connection.ts';
import type { AdminClient } from './adminClient.ts';
import { type LogPosition, replayRecords, viewCluster } from './laterRecords.ts';
import type { Replacement } from './savedState.ts';
import { readServiceState } from './serviceState.ts';

type AdminConnection = RestateConnection & { readonly admin: AdminClient };

const WRITES_AT_A_TIME = 8;
/** Longer than the election of a new leader. */
const RETRYING = { forMs: 30_000, everyMs: 500 };

/** Sends each write, conditional on the state before it. Returns the objects whose write Restate rejected. */
export async function sendWrites(
  { admin, clock, reporter }: AdminConnection,
  service: string,
  replacements: readonly Replacement[],
): Promise<{ readonly id: ObjectId; readonly status: number }[]> {
  const stage = reporter.stage('writing the state');
  const send = async ({ id, before, after }: Replacement) => {
    const write = { version: hashState(before), state: after };
    const reply = await retry(clock, RETRYING, () => admin.writeState(service, id, write));
    return reply === 'accepted' ? [] : [{ id, status: reply.rejectedWith }];
  };
  try {
    const rejected = await TaskPool.each(replacements, WRITES_AT_A_TIME, send, (count) =>
      stage.update(`${count} of ${replacements.length}`),
    );
    stage.done(`${replacements.length} sent`);
    return rejected.flat();
  } catch (error) {
    stage.failed('not all were sent');
    throw error;
  }
}

interface ReadBack {
  readonly service: string;
  /** Every object of the run, including those that had changed too early to be written. */
  readonly objects: readonly (ObjectId & { readonly pastVersion: string })[];
  readonly sent: readonly Replacement[];
  /** The positions of the logs before the replaced states were read. */
  readonly positions: readonly LogPosition[];
  readonly waitMs: number;
}

/**
 * Reads the objects until no write is pending or the time is up. Returns the outcome for each object, by
 * label.
 */
export async function readBack(
  connection: AdminConnection,
  request: ReadBack,
): Promise<Map<string, Outcome>> {
  const { service, waitMs } = request;
  const sent = new Map(request.sent.map((one) => [labelObject(one.id), one]));
  const objects = request.objects.map(({ pastVersion: after, ...id }) => {
    const write = sent.get(labelObject(id));
    return { id, write, before: write === undefined ? '' : hashState(write.before), after, found: '' };
  });
  let pending = objects;
  const readPending = async (): Promise<boolean> => {
    const selection = { service, objects: pending.map(({ id }) => id) };
    const states = await retry(connection.clock, RETRYING, () =>
      readServiceState(connection.admin, selection),
    );
    for (const one of pending) one.found = hashState(findState(states, labelObject(one.id)));
    pending = pending.filter((one) => judgeWrite(one) === 'pending');
    return pending.length === 0;
  };
  await pollUntil(connection.clock, { forMs: waitMs, everyMs: 250 }, readPending);
  const doubtful = objects.flatMap((one) => (one.write && judgeWrite(one) !== 'restored' ? [one.write] : []));
  const replayed = doubtful.length === 0 ? undefined : await replaySince(connection, request, doubtful);
  return new Map(
    objects.map((one) => [labelObject(one.id), judgeWrite(one, replayed?.get(labelObject(one.id)))]),
  );
}

/**
 * If a log cannot be read, its objects have no changes in the result, and so are never taken to be restored.
 */
async function replaySince(
  connection: AdminConnection,
  { service, positions }: ReadBack,
  writes: readonly Replacement[],
): Promise<Map<string, ReplayResult>> {
  const replay = new StateReplay(service, new Map(writes.map(({ id, before }) => [labelObject(id), before])));
  const view = await ignorePortError(() => viewCluster(connection));
  await replayRecords(connection, replay, { from: positions, view });
  return replay.finish();
}
