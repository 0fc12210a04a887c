import { isPortError, PortError } from '../../../core/errors.ts';
import { logletNamed } from '../../../core/restate/loglets.ts';
import { CHAINS, type Loglet, toServerId } from '../../../core/restate/values.ts';
import type { RecordAccess } from '../../../engines/restate/cluster.ts';
import { decodeSet } from '../../../engines/restate/observe/observeLogs.ts';
import type { HistoryReader } from '../../../repository/restate/records/historyReader.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import type { Clock } from '../../../system/ports.ts';
import { retry } from '../../../system/retry.ts';
import type { SavedInput } from './replan.ts';

const BATCH = 2_000;
const RETRYING = { forMs: 60_000, everyMs: 250 };

/**
 * Copies archived records into a new loglet of each shortened log, on every surviving log-server, and seals it. No chain
 * names the loglet yet. The records keep their LSNs, because the segment begins where the surviving records end.
 */
export async function storeArchived({ plan, deps, clock, keep, keptAs }: SavedInput): Promise<void> {
  const { chains, nodes } = decodeSet('store', 'the run', await keep.load(keptAs)).set;
  if (deps.backups === undefined || nodes === undefined)
    throw new PortError('notFound', {
      subject: 'read the record archive',
      message: 'no repository is configured',
    });
  const archive = new RecordArchive(deps.backups.repository, nodes.fingerprint);
  let reader: HistoryReader | undefined;
  for (const { logId, archived } of plan.logs) {
    if (archived === undefined) continue;
    const loglet = chains?.logs
      .get(Number(logId))
      ?.find((one) => one.kind === 'replicated' && one.logletId === logletNamed(archived.logletId));
    if (loglet?.kind !== 'replicated') throw new Error(`the run's ${CHAINS} has no ${archived.logletId}`);
    if (reader?.history.number !== archived.history) reader = await archive.open(archived.history);
    const holders = plan.nodes.filter(({ id }) => loglet.nodeset.some((member) => toServerId(member) === id));
    for (const { address } of holders)
      await copyToNode(
        { access: deps.cluster.records, clock, address, loglet },
        reader.read(Number(logId), archived),
      );
  }
}

interface Target {
  readonly access: RecordAccess;
  readonly clock: Clock;
  readonly address: string;
  readonly loglet: Loglet;
}

async function copyToNode(
  { access, clock, address, loglet }: Target,
  source: ReturnType<HistoryReader['read']>,
): Promise<void> {
  const isTransient = (error: unknown): boolean => isPortError(error) && error.isTransient;
  let firstOffset = 1n;
  try {
    for await (const all of source)
      for (let at = 0; at < all.length; at += BATCH) {
        const batch = { firstOffset, records: all.slice(at, at + BATCH) };
        await retry(clock, RETRYING, () => access.storeArchived(address, loglet, batch), isTransient);
        firstOffset += BigInt(batch.records.length);
      }
  } catch (error) {
    // A conflict means that an interrupted run has already sealed the loglet. A run seals only after storing
    // everything.
    if (isPortError(error, 'conflict')) return;
    throw error;
  }
  await retry(clock, RETRYING, () => access.seal(address, loglet, firstOffset), isTransient);
}
