import { type Span, without } from '../../../core/archive.ts';
import { largest } from '../../../core/compare.ts';
import { isFailure } from '../../../core/errors.ts';
import { findExtent, type History } from '../../../core/restate/restore/history.ts';
import type { Repository } from '../../../repository/repository.ts';
import { type BaseRef, Bases } from '../../../repository/restate/bases/bases.ts';
import type { BaseLog } from '../../../repository/restate/bases/format.ts';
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
  /** False if some of the backups could not be opened, or if a log has records that none of them covers. */
  readonly isComplete: boolean;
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
    opened.push(await openCluster(repository, source, cut));
    const { current } = await findLineage(backups, configured);
    for await (const { fingerprint } of listLineage(repository, current)) {
      if (fingerprint === source) break;
      opened.push(await openCluster(repository, fingerprint, BEGINNING));
    }
  } catch (error) {
    if (!isFailure(error)) throw error;
    opened.push({ sources: [], isComplete: false });
  }
  return combine(opened);
}

/**
 * A rollback gives LSNs to other records, and removes producers from later snapshots. The backups on either side
 * of it are therefore opened separately, like those of two clusters.
 */
async function openCluster(repository: Repository, fingerprint: bigint, cut: Ends): Promise<LaterRecords> {
  const bases = new Bases(repository, fingerprint);
  const archive = new RecordArchive(repository, fingerprint);
  const [refs, { histories, problems }] = await Promise.all([bases.list(), archive.summarize()]);
  const atCut = histories.findLast(({ start }) => start.at <= cut.at)?.number ?? 0;
  const rollbacks = histories.filter(({ number, start }) => number > atCut && start.rolledBack !== undefined);
  const opened: LaterRecords[] = [{ sources: [], isComplete: problems.length === 0 }];
  for (const [index, first] of [undefined, ...rollbacks].entries()) {
    const next = rollbacks[index];
    const period = {
      bases,
      archive,
      newest: refs.findLast(({ at }) => at < (next?.start.at ?? Infinity)),
      histories: histories.filter(
        ({ number }) => number >= (first?.number ?? 0) && number < (next?.number ?? Infinity),
      ),
    };
    opened.push(await openLatest(period, first === undefined ? cut : { at: first.start.at, logs: [] }));
  }
  return combine(opened);
}

/** Backups between which no log was rolled back. */
interface Period {
  readonly bases: Bases;
  readonly archive: RecordArchive;
  readonly newest: BaseRef | undefined;
  readonly histories: readonly History[];
}

/**
 * The snapshots of a base list every producer that came before them. So the newest base stands for all earlier
 * records, which may be those of several days, and also for the gaps of the archive before it.
 */
async function openLatest({ bases, archive, newest, histories }: Period, cut: Ends): Promise<LaterRecords> {
  const base = newest !== undefined && newest.at > cut.at ? await readBase(bases, newest) : undefined;
  const first = base?.history ?? histories.findLast(({ start }) => start.at <= (base ?? cut).at)?.number ?? 0;
  const later = histories.filter(({ number }) => number >= first);
  const readers = await Promise.all(later.map(({ number }) => archive.open(number)));
  const continuing = readers.find(({ history }) => history.number === first);
  const start =
    base === undefined
      ? {
          records: { archive: continuing },
          logs: cut.logs.map(({ logId, end }) => ({ logId: Number(logId), from: end })),
        }
      : { records: { bases, base, archive: continuing }, logs: base.logs };
  const whole = readers.filter((one) => one !== continuing || start.logs.length === 0);
  const read = readers.map(({ history }) => history);
  const logIds = new Set([start, ...read].flatMap(({ logs }) => logs.map(({ logId }) => logId)));
  const isUnbroken = (logId: number): boolean => {
    const inBase = base?.logs.find((log) => log.logId === logId);
    const from = start.logs.find((log) => log.logId === logId)?.from ?? 1n;
    const extents = read.flatMap((history) => findExtent(history, logId) ?? []);
    // Even an empty extent shows that the log has had the records before it.
    const to = extents.reduce((most, { next }) => largest(most, next), inBase?.end ?? from);
    return holdsAll(read, inBase, { logId, from, to });
  };
  return {
    sources: [start, ...whole.map((one) => ({ records: { archive: one }, logs: one.history.logs }))],
    isComplete: [...logIds].every(isUnbroken),
  };
}

/** Whether the histories, together with the records that a base has of the log, hold every record of a span. */
export function holdsAll(
  histories: readonly History[],
  inBase: BaseLog | undefined,
  { logId, from, to }: Span & { readonly logId: number },
): boolean {
  const archived = histories.flatMap((history) => findExtent(history, logId) ?? []);
  const held = [...(inBase?.records ?? []), ...archived.map((one) => ({ from: one.from, to: one.next }))];
  return from >= to || without({ from, to }, held).length === 0;
}

function combine(opened: readonly LaterRecords[]): LaterRecords {
  return {
    sources: opened.flatMap(({ sources }) => sources),
    isComplete: opened.every(({ isComplete }) => isComplete),
  };
}
