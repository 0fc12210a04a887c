import { largest } from '../../../core/compare.ts';
import { attempt, causeOf, ignorePortError, isPortError, PortError } from '../../../core/errors.ts';
import { type CopiesState, canTrim, isStoring, type ShortLoglet } from '../../../core/restate/logs/copies.ts';
import { canExtend } from '../../../core/restate/logs/endLog.ts';
import { logletName } from '../../../core/restate/logs/loglets.ts';
import type { Loglet } from '../../../core/restate/values.ts';
import { listed } from '../../../core/text.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { retry } from '../../../system/retry.ts';
import type { RestateCluster } from '../cluster.ts';
import type { RestateContext } from '../context.ts';
import { RETRYING } from '../registers/patch.ts';
import { CHANGE_AGAIN_MS, dropFromChains, observeCopies, TRIMS } from './copies.ts';
import { checkRecords, type RecordCheck } from './verifyLog.ts';

/** Finds records with too few copies by the same check as `verify`, and repairs them. Restate itself never does. */

interface Found extends ShortLoglet, Pick<RecordCheck, 'thin'> {
  readonly loglet: Loglet;
  readonly isSealed: boolean;
  /** The members of the nodeset that accept records. */
  readonly writable: readonly number[];
}

const LOGLETS_AT_A_TIME = 4;
const COPY_ATTEMPTS = 5;
const BATCH_BYTES = 1024 * 1024;

/** Changes nothing. */
export async function findShortLoglets(cluster: RestateCluster, state: CopiesState): Promise<Found[]> {
  const nodes = state.nodes.map((node) => {
    const address = state.addresses?.get(node.id);
    return address === undefined ? { node } : { node, address };
  });
  const loglets = [...state.chains.logs].flatMap(([logId, segments]) =>
    segments.flatMap((loglet, index) =>
      loglet.kind === 'replicated' ? [{ logId, loglet, next: segments[index + 1] }] : [],
    ),
  );
  const found = await TaskPool.each(
    loglets,
    LOGLETS_AT_A_TIME,
    async ({ logId, loglet, next }): Promise<Found[]> => {
      const tail = next?.base ?? (await findCommittedEnd(cluster, state, loglet));
      const { thin, missing, silent } = await checkRecords(cluster, loglet, tail, nodes);
      if (thin.length + missing.length === 0) return [];
      const writable = state.nodes
        .filter(
          ({ id, storageState }) =>
            loglet.nodeset.includes(id) && storageState === 'read-write' && isStoring(state, id),
        )
        .map(({ id }) => id);
      const canCopy = missing.length === 0 && canExtend(loglet.replication, writable, state.nodes);
      // A sealed segment is trimmed as a whole, so that it can be dropped from the chain.
      const end = next?.base ?? [...thin, ...missing].map(({ to }) => to).reduce(largest);
      const remedy = canCopy ? 'copy' : canTrim(state, logId, end) ? 'trim' : 'none';
      const isSealed = next !== undefined;
      const name = logletName(loglet.logletId);
      const missingEnd = missing.at(-1)?.to ?? 0n;
      return [{ logId, name, end, remedy, silent, missingEnd, loglet, isSealed, thin, writable }];
    },
  );
  return found.flat();
}

/** Asks the log-servers, because Restate may seal a loglet when it is asked for the tail. */
async function findCommittedEnd(
  cluster: RestateCluster,
  state: CopiesState,
  loglet: Loglet,
): Promise<bigint> {
  const copies = await Promise.all(
    listAddresses(state, loglet.nodeset).map((address) =>
      ignorePortError(() => cluster.copies(address, [loglet.logletId])),
    ),
  );
  return (
    loglet.base + copies.flat().reduce((tail, copy) => largest(tail, copy?.knownGlobalTail ?? 1n), 1n) - 1n
  );
}

function listAddresses({ addresses }: CopiesState, ids: readonly number[]): string[] {
  return ids.flatMap((id) => addresses?.get(id) ?? []);
}

/**
 * Copies the records that can be copied. If a loglet is then still short and is named in `trimmable`, it is
 * trimmed. A log-server refuses copies if a rebuild has guessed the loglet's sequencer wrongly, for example.
 * Returns a sentence for each loglet that is not known to have its copies. Idempotent.
 */
export async function repairLoglets(
  context: RestateContext,
  trimmable: readonly string[],
  beforeTrim: (logId: number, lastLsn: bigint) => Promise<void>,
): Promise<string[]> {
  const { cluster, clock } = context;
  const failures = new Map<string, string>();
  let state = await observeCopies(context);
  let short = await findShortLoglets(cluster, state);
  const repeat = async (
    times: number,
    applies: (one: Found) => boolean,
    fix: (one: Found) => Promise<void>,
  ) => {
    const listDue = (): Found[] => short.filter((one) => one.silent.length === 0 && applies(one));
    for (let round = 0; round < times && listDue().length > 0; round += 1) {
      for (const one of listDue()) {
        const failure = await attempt(() => fix(one));
        if (isPortError(failure)) failures.set(one.name, causeOf(failure));
      }
      await clock.sleep(CHANGE_AGAIN_MS);
      state = await observeCopies(context);
      short = await findShortLoglets(cluster, state);
    }
  };
  const mayTrim = ({ name, logId, end }: Found): boolean =>
    trimmable.includes(name) && canTrim(state, logId, end);
  const prepareTrim = async ({ logId, end }: Found): Promise<void> => {
    await retry(clock, RETRYING, () => cluster.snapshotPartition(logId, end - 1n));
    await beforeTrim(logId, end - 1n);
  };
  await repeat(
    COPY_ATTEMPTS,
    ({ remedy }) => remedy === 'copy',
    (one) => copyRecords(cluster, state, one),
  );
  await repeat(TRIMS, mayTrim, async (one) => {
    await prepareTrim(one);
    await cluster.trim(one.logId, one.end - 1n);
  });
  await repeat(
    TRIMS,
    (one) => one.isSealed && mayTrim(one),
    async (one) => {
      await prepareTrim(one);
      const { chains } = await observeCopies(context);
      await dropFromChains(cluster, chains, [{ ...one, archived: one.end - 1n }]);
    },
  );
  return short.map(({ name, silent }) =>
    silent.length > 0
      ? `The copies of loglet ${name} are not confirmed, because ${listed(silent)} did not answer.`
      : `Some records of loglet ${name} still have too few copies. ${failures.get(name) ?? ''}`.trim(),
  );
}

async function copyRecords({ records }: RestateCluster, state: CopiesState, found: Found): Promise<void> {
  const { loglet, thin, writable, name } = found;
  const { logletId, base } = loglet;
  for (const { holders, ...span } of thin) {
    const [source = ''] = listAddresses(state, holders);
    const targets = listAddresses(
      state,
      writable.filter((id) => !holders.includes(id)),
    );
    const to = span.to - base;
    for (let from = span.from - base + 1n; from <= to; ) {
      const read = await records.read(source, { logletId, from, to, maxBytes: BATCH_BYTES });
      // A batch has no offsets of its own, so a record after a gap would be stored in the wrong place.
      const gapless = read.records.filter(({ offset }, index) => offset === from + BigInt(index));
      if (gapless.length === 0)
        throw new PortError('unavailable', {
          subject: `restate at ${source}`,
          message: `it did not return record ${from} of loglet ${name}`,
        });
      const batch = {
        firstOffset: from,
        records: gapless.map(({ createdAtNs, keys, body }) => ({ createdAt: createdAtNs, keys, body })),
      };
      await Promise.all(targets.map((address) => records.repair(address, loglet, batch)));
      from += BigInt(gapless.length);
    }
  }
}
