import { shellText } from '../../../core/commandLine.ts';
import { attempt, DrError, isPortError, refusal } from '../../../core/errors.ts';
import type { RegisterSet, RegisterValue } from '../../../core/registerSet.ts';
import type { NodeEvidence } from '../../../core/restate/evidence.ts';
import { changedSince, standstill, withheld } from '../../../core/restate/rebuild/atPoint.ts';
import { CHAINS, type Chains, type Replication } from '../../../core/restate/values.ts';
import { pollUntil, retry } from '../../../system/retry.ts';
import type { RestateCluster } from '../cluster.ts';
import type { BackedUpRestate } from '../context.ts';
import { decodeChains } from '../format/decode.ts';
import { patchLogReplication } from '../format/encode.ts';

type RunningCluster = Pick<BackedUpRestate, 'cluster' | 'clock' | 'reporter'>;

export interface WatchedCluster extends RunningCluster {
  /**
   * Starts a watchdog that restores the settings if this process dies. Returns a function that stops the
   * watchdog.
   */
  readonly watch: () => Promise<(() => void) | undefined>;
}

/** A moment at which no log of the cluster accepted records, and the registers at that moment. */
interface Standstill {
  readonly at: number;
  readonly ends: ReadonlyMap<number, bigint>;
  readonly registers: RegisterSet;
  /** The time from the first seal until every log had a writable segment again. */
  readonly pauseMs: number;
  readonly tries: number;
}

const TRIES = 5;
/** Nodes propagate new settings within a second. The timeout avoids waiting forever for a frozen node. */
const HEARD = { forMs: 15_000, everyMs: 10 };
/** A concurrent restore point finishes within this time, unless its process has died. */
const OTHERS = { forMs: 15_000, everyMs: 100 };
const GOES_ON = { forMs: 60_000, everyMs: 10 };

/**
 * Pauses all logs at the same moment, then resumes them.
 *
 *   1. Withhold: write settings that no new segment can satisfy. Otherwise a leader that finds its log sealed
 *      would extend it within milliseconds, long before the last log is sealed. This write also proves that
 *      the store can record a seal.
 *   2. Seal all logs concurrently. From here on, appends wait; none fails.
 *   3. Read the chains once. If every chain ends with a seal, this version is the consistent moment.
 *      Otherwise start again.
 *   4. Release: restore the original settings. A leader extends its log at the next record; a no-op call
 *      triggers this on idle logs.
 *
 * If this process is killed between steps 1 and 4, the logs stay paused until the settings are restored. A
 * watchdog process restores them. If both processes die, the original settings can be derived from the
 * withheld ones: `resumeLogs` restores them, and so does the next call of this function.
 */
export async function pauseLogs(context: WatchedCluster): Promise<Standstill> {
  const endWatch = await context.watch();
  if (endWatch === undefined)
    context.reporter.warn(
      'No watchdog process is running. If this command is killed now, ' +
        'logs may reject records until you run `vlog-dr restore-point release`.',
    );
  try {
    return await findStandstill(context);
  } finally {
    endWatch?.();
  }
}

/**
 * Restores the settings that an interrupted restore point withheld. Returns whether there was anything to
 * restore.
 */
export async function resumeLogs(context: RunningCluster): Promise<boolean> {
  const { logs, defaultReplication: usual, isWithheld } = await readChains(context.cluster);
  if (usual === undefined || !isWithheld) return false;
  await release(context, usual);
  await resume(context, [...logs.keys()]);
  return true;
}

async function findStandstill(context: WatchedCluster): Promise<Standstill> {
  for (let tries = 1; tries <= TRIES; tries += 1) {
    const found = await tryOnce(context);
    if ('ends' in found) return { ...found, tries };
    context.reporter.note(`No consistent point yet: ${found.problem}. Retrying.`);
  }
  throw new DrError('E_NO_INSTANT', {
    message:
      `In ${TRIES} attempts, there was no moment when all logs were paused and the metadata was unchanged. ` +
      'No restore point was written, and all logs have resumed.',
  });
}

async function tryOnce(
  context: WatchedCluster,
): Promise<Omit<Standstill, 'tries'> | { readonly problem: string }> {
  const { cluster, clock } = context;
  await releaseLeftBehind(context);
  const before = await cluster.registers.readAll();
  const { logs, defaultReplication: usual } = chainsIn(before.get(CHAINS));
  if (usual === undefined)
    throw refusal('E_NO_INSTANT', {
      message: "This cluster's logs are not replicated, so they cannot be paused.",
    });
  let sealedFrom = clock.now();
  let found: { readonly at: number; readonly chains: Chains; readonly registers: RegisterSet };
  try {
    await cluster.setReplication({ log: withheld(usual) });
    await everyNodeHeard(context);
    sealedFrom = clock.now();
    // Errors are ignored here, because a failed seal is visible in the chains.
    const seal = (logId: number) => attempt(() => cluster.seal({ logId, reason: 'restore point' }));
    await Promise.all([...logs.keys()].map(seal));
    // If this attempt succeeds, the restore point contains every record that was acknowledged before this
    // time.
    const at = clock.now();
    const register = await cluster.registers.get(CHAINS);
    const registers = register === undefined ? before : new Map([...before, [CHAINS, register]]);
    found = { at, chains: chainsIn(registers.get(CHAINS)), registers };
  } finally {
    await release(context, usual);
  }
  const pauseMs = (await resume(context, [...logs.keys()])) - sealedFrom;
  const ends = standstill(found.chains);
  if (ends === undefined) return { problem: 'one log resumed before the last log was sealed' };
  const changed = changedSince(before, await cluster.registers.versions());
  if (changed.length > 0) return { problem: `${changed.join(', ')} changed during the attempt` };
  return { at: found.at, ends, pauseMs, registers: asConfigured(found.registers, usual) };
}

/** Returns the registers with the operator's replication setting in place of the withheld one. */
function asConfigured(registers: RegisterSet, usual: Replication): RegisterSet {
  const chains = registers.get(CHAINS);
  if (chains === undefined) return registers;
  return new Map([...registers, [CHAINS, { ...chains, bytes: patchLogReplication(chains.bytes, usual) }]]);
}

/**
 * If the settings are withheld, another process is either still working or was killed. Waits for it, then
 * releases them.
 */
export async function releaseLeftBehind(context: RunningCluster): Promise<void> {
  const { defaultReplication: usual, isWithheld } = await pollUntil(
    context.clock,
    OTHERS,
    () => readChains(context.cluster),
    (chains) => !chains.isWithheld,
  );
  if (usual === undefined || !isWithheld) return;
  context.reporter.warn(
    'An earlier restore point was interrupted, which prevented logs from getting new segments. ' +
      'This is now fixed.',
  );
  await release(context, usual);
}

/** The logs stay paused until this succeeds, so it retries for as long as an operator would wait. */
async function release({ cluster, clock }: RunningCluster, log: Replication): Promise<void> {
  const outcome = await attempt(() => retry(clock, GOES_ON, () => cluster.setReplication({ log })));
  if (isPortError(outcome)) throw notReleased(log, outcome);
}

function notReleased(log: Replication, cause: Error): DrError {
  const copies = Object.entries(log).map(([scope, count]) => `${scope}: ${count}`);
  const replication = `{${copies.join(', ')}}`;
  return new DrError('E_METASTORE_UNAVAILABLE', {
    message:
      `Could not reset the log replication to ${replication} (${cause.message}). ` +
      'Sealed logs accept no records until it is reset.',
    hint:
      `Run \`restatectl config set --log-replication ${shellText([replication])}\`, ` +
      'or `vlog-dr restore-point release`.',
    cause,
  });
}

/**
 * Waits until the nodes have the new settings. A node without them would still extend its logs. That would be
 * detected, so it costs an attempt but cannot produce a wrong restore point.
 */
export async function everyNodeHeard({ cluster, clock }: RunningCluster): Promise<void> {
  const { version } = await readChains(cluster);
  const hasHeard = ({ answer }: NodeEvidence) =>
    answer.kind !== 'answered' || (answer.ident.versions.get(CHAINS) ?? 0) >= version;
  await pollUntil(clock, HEARD, async () => (await cluster.observe()).every(hasHeard));
}

/**
 * Waits until no chain ends with a seal, and returns that time. An idle log would stay sealed until its next
 * record, so a no-op call appends one.
 */
async function resume(
  { cluster, clock, reporter }: RunningCluster,
  logIds: readonly number[],
): Promise<number> {
  const calls = Promise.all(logIds.map((id) => cluster.answers(id)));
  const listSealed = async () => {
    const { logs } = await readChains(cluster);
    return [...logs].flatMap(([id, segments]) => (segments.at(-1)?.kind === 'sealed' ? [id] : []));
  };
  const sealed = await pollUntil(clock, GOES_ON, listSealed, (ids) => ids.length === 0);
  if (sealed.length > 0)
    reporter.warn(`Logs ${sealed.join(', ')} do not accept records yet. Run \`vlog-dr assess\` for details.`);
  const at = clock.now();
  await calls;
  return at;
}

async function readChains({ registers }: RestateCluster): Promise<Chains> {
  return chainsIn(await registers.get(CHAINS));
}

function chainsIn(register: RegisterValue | undefined): Chains {
  const decoded = register && decodeChains(register.bytes);
  if (decoded?.ok === true) return decoded.value;
  throw new DrError('E_METASTORE_LOST', {
    message:
      `Cannot read the chains: ${decoded?.problem ?? 'the metadata store has no chains'}. ` +
      'No restore point was written.',
    hint: 'Run `vlog-dr assess`.',
  });
}
