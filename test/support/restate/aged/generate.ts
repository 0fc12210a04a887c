import { DAY_MS, HOUR_MS } from '../../../../src/core/quantities.ts';
import { takeBase } from '../../../../src/engines/restate/backup/base.ts';
import { requireBackups } from '../../../../src/engines/restate/connection.ts';
import { RecordArchive } from '../../../../src/repository/restate/records/recordArchive.ts';
import { encodeRun } from '../../../../src/repository/restate/records/runs.ts';
import { connectTo, type PagedStore } from '../../meteredBucket.ts';
import { emptyHistory } from '../../restateRecords.ts';
import { FINGERPRINT } from '../evidence.ts';
import { BEGAN_AT, listRecords, type SiteState, SteadySite } from './site.ts';

const COMPACT_EVERY_MS = 5 * 60_000;

/**
 * Writes the objects that a follower leaves in this many days: a chunk of each log every five minutes, and a
 * base and a register set every hour. Each compaction has only one batch, because batches do not survive.
 */
export async function ageArchive(store: PagedStore, logs: number, days: number): Promise<SiteState> {
  const site = new SteadySite(connectTo(store), { logs, now: BEGAN_AT });
  const { time, logIds } = site;
  const context = { ...requireBackups(site.connection), history: 1 };
  const archive = new RecordArchive(site.repository, FINGERPRINT);
  const writer = await archive.begin({ ...emptyHistory(1, BEGAN_AT), clockEpoch: 1 }, context.random.ulid());
  if (writer === undefined) throw new Error('the store is not empty');
  // The newest base is half an hour old at the end.
  while (time.now < BEGAN_AT + days * DAY_MS + HOUR_MS / 2) {
    const from = site.tail;
    time.now += COMPACT_EVERY_MS;
    const records = listRecords(from, site.tail);
    const last = { createdAt: records.at(-1)?.createdAt ?? 0n, segmentIndex: 0, segmentBase: 1n };
    const runs = logIds.map((logId) => encodeRun(logId, records));
    const extents = logIds.map((logId) => ({ logId, from: 1n, next: site.tail, last }));
    await writer.append(runs, {
      completeUntil: time.now,
      followedAt: time.now,
      clockEpoch: 1,
      logs: extents,
    });
    await writer.compact();
    const hours = (time.now - BEGAN_AT) / HOUR_MS;
    if (!Number.isInteger(hours)) continue;
    await writer.cleanUp();
    await takeBase(context, context.random.ulid());
    const set = new Map(await context.cluster.registers.readAll());
    set.set('sample', { version: hours, bytes: Uint8Array.of(1) });
    await context.backups.write({ name: 'lab', fingerprint: FINGERPRINT }, set, 'store');
  }
  return { logs, now: time.now };
}
