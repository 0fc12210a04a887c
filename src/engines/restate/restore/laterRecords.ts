import { isFailure } from '../../../core/errors.ts';
import type { Repository } from '../../../repository/repository.ts';
import { Bases } from '../../../repository/restate/bases/bases.ts';
import { listLineage } from '../../../repository/restate/bases/origins.ts';
import { findLineage } from '../../../repository/restate/lineage.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import type { SetBackups } from '../../../repository/restate/registerSets.ts';
import { readBase } from '../moments/source.ts';
import type { Ends, Records } from './kafkaOffsets.ts';

/** The backups that together show every producer that has sent an event since a cut. */
export interface LaterRecords {
  readonly sources: readonly {
    readonly records: Records;
    readonly logs: readonly { readonly logId: number; readonly from: bigint }[];
  }[];
  /** False if some of the backups could not be opened. */
  readonly isIntact: boolean;
}

const BEGINNING: Ends = { at: 0, logs: [] };

/** Opens the latest backups of the cut's cluster, and of the clusters that have replaced it. */
export async function openLaterRecords(
  backups: SetBackups,
  { source, configured = source }: { readonly source: bigint; readonly configured?: bigint | undefined },
  cut: Ends,
): Promise<LaterRecords> {
  const { repository } = backups;
  const opened: LaterRecords[] = [];
  try {
    opened.push(await openLatest(repository, source, cut));
    const { current } = await findLineage(backups, configured);
    for await (const { fingerprint } of listLineage(repository, current)) {
      if (fingerprint === source) break;
      opened.push(await openLatest(repository, fingerprint, BEGINNING));
    }
  } catch (error) {
    if (!isFailure(error)) throw error;
    opened.push({ sources: [], isIntact: false });
  }
  return {
    sources: opened.flatMap(({ sources }) => sources),
    isIntact: opened.every(({ isIntact }) => isIntact),
  };
}

/**
 * The snapshots of a base list every producer that came before them. So the newest base stands for all earlier
 * records, which may be those of several days, and also for the gaps of the archive.
 */
async function openLatest(repository: Repository, fingerprint: bigint, cut: Ends): Promise<LaterRecords> {
  const bases = new Bases(repository, fingerprint);
  const archive = new RecordArchive(repository, fingerprint);
  const [refs, { histories, problems }] = await Promise.all([bases.list(), archive.summarize()]);
  const newest = refs.at(-1);
  const base = newest !== undefined && newest.at > cut.at ? await readBase(bases, newest) : undefined;
  const first = base?.history ?? histories.findLast(({ start }) => start.at <= (base ?? cut).at)?.number ?? 0;
  const readers = await Promise.all(
    histories.filter(({ number }) => number >= first).map(({ number }) => archive.open(number)),
  );
  const continuing = readers.find(({ history }) => history.number === first);
  const start =
    base === undefined
      ? {
          records: { archive: continuing },
          logs: cut.logs.map(({ logId, end }) => ({ logId: Number(logId), from: end })),
        }
      : { records: { bases, base, archive: continuing }, logs: base.logs };
  const whole = readers.filter((one) => one !== continuing || start.logs.length === 0);
  return {
    sources: [start, ...whole.map((one) => ({ records: { archive: one }, logs: one.history.logs }))],
    isIntact: problems.length === 0,
  };
}
