import { PortError } from '../../../core/errors.ts';
import type { HistoryReader } from '../../../repository/restate/records/historyReader.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { storeAndSeal } from './newLoglets.ts';
import { loadSaved, type SavedInput } from './replan.ts';

const BATCH = 2_000;

/**
 * Copies archived records into a new loglet of each shortened log, on every surviving log-server, and seals it. No chain
 * names the loglet yet. The records keep their LSNs, because the segment begins where the surviving records end.
 */
export async function storeArchived(input: SavedInput): Promise<void> {
  const { plan, deps } = input;
  const { chains, nodes } = await loadSaved(input);
  if (deps.backups === undefined || nodes === undefined)
    throw new PortError('notFound', {
      subject: 'read the record archive',
      message: 'no repository is configured',
    });
  const archive = new RecordArchive(deps.backups.repository, nodes.fingerprint);
  let reader: HistoryReader | undefined;
  for (const { logId, archived } of plan.logs) {
    if (archived === undefined) continue;
    if (reader?.history.number !== archived.history) reader = await archive.open(archived.history);
    const history = reader;
    await storeAndSeal(input, chains, {
      logId,
      logletId: archived.logletId,
      batches: async function* () {
        for await (const all of history.read(Number(logId), archived))
          for (let at = 0; at < all.length; at += BATCH) yield all.slice(at, at + BATCH);
      },
      store: (...write) => deps.cluster.records.storeArchived(...write),
    });
  }
}
