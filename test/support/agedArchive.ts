import { ulid } from 'ulidx';
import { crc32c } from '../../src/core/codec/common.ts';
import { lastSegment } from '../../src/core/native/chain.ts';
import { Upkeep, type UpkeepOptions } from '../../src/engines/native/archive/upkeep.ts';
import type { VirtualLog } from '../../src/log/client/virtualLog.ts';
import { withCatalogue } from '../../src/repository/native/catalogue/store.ts';
import type { LogArchive } from '../../src/repository/native/data/logArchive.ts';
import { diffMoments } from '../../src/repository/native/moments/moment.ts';
import { PERIOD_MS } from '../../src/repository/native/moments/periods.ts';
import { encodeEntries } from '../../src/repository/native/moments/runs.ts';
import { closePeriod } from '../../src/repository/native/moments/writer.ts';
import { type Clock, silentReporter } from '../../src/system/ports.ts';

export const PERIODS_PER_DAY = 288;
/** With fewer moments, the archive would count as interrupted. */
const MOMENTS_PER_PERIOD = 5;
const ENTRIES_PER_APPEND = 1_000;

export const agedText = (position: number) => `entry ${position}`;

export function agedEntry(position: number) {
  const payload = Buffer.from(agedText(position));
  return { position: BigInt(position), payload, crc: crc32c(payload) };
}

export async function appendAged(log: VirtualLog, count: number): Promise<void> {
  for (let from = 0; from < count; from += ENTRIES_PER_APPEND) {
    const length = Math.min(ENTRIES_PER_APPEND, count - from);
    await log.append(Array.from({ length }, (_, index) => agedEntry(from + index).payload));
  }
}

/** Runs one round of the follower's upkeep. */
export async function runUpkeep(
  archive: LogArchive,
  clock: Clock,
  options: UpkeepOptions = {},
): Promise<void> {
  const deps = {
    archive: archive.withRepository(withCatalogue(archive.repository, clock)),
    cluster: { clock, reporter: silentReporter },
    clock: { now: () => clock.now(), steady: clock, isChecked: true },
  };
  await new Upkeep(deps, options).runRound(new AbortController().signal);
}

interface Ageing {
  readonly archive: LogArchive;
  readonly clusterName: string;
  /** These logs must be empty. Each gets one entry in every period. */
  readonly logs: readonly VirtualLog[];
  /** A virtual clock, which the repository uses too. */
  readonly clock: Clock;
  readonly periods: number;
  afterPeriod?(remaining: number): Promise<unknown>;
}

/** Writes what a follower's compactions leave behind, with the code that they use. No moment expires. */
export async function ageNativeArchive({
  archive,
  clusterName,
  logs,
  clock,
  periods,
  afterPeriod,
}: Ageing): Promise<void> {
  await Promise.all(logs.map((log) => appendAged(log, periods)));
  const layouts = (await Promise.all(logs.map((log) => log.refresh()))).map((chain) => {
    const { logId, generation, version } = chain;
    const { logletId, index, start } = lastSegment(chain);
    return { logId, from: 0n, chain: { generation, version }, segments: [{ logletId, index, start }] };
  });
  const bookmarks = new Map();
  const createId = (at: number) => ulid(at, () => 0);
  for (let period = 0; period < periods; period += 1) {
    const openedAt = clock.now();
    const span = { from: BigInt(period), to: BigInt(period + 1) };
    const bytes = encodeEntries([agedEntry(period)]);
    const runs = layouts.map(({ logId, segments: [{ logletId }] }) => ({ logId, logletId, ...span, bytes }));
    const ends = new Map(layouts.map((layout) => [layout.logId, { layout, end: span.to }]));
    const moments = Array.from({ length: MOMENTS_PER_PERIOD }, (_, index) => {
      const at = openedAt + ((index + 1) * PERIOD_MS) / MOMENTS_PER_PERIOD;
      return { id: createId(at), at, pauseMs: 0, logs: ends };
    });
    const changes = moments.map((moment, index) => diffMoments(moments[index - 1], moment));
    await clock.sleep(PERIOD_MS);
    const written = {
      id: createId(openedAt),
      batches: moments.length,
      runs,
      changes,
      lastMoment: moments.at(-1),
    };
    await closePeriod(archive, { clusterName, writtenBy: 'a generator' }, written, bookmarks);
    await afterPeriod?.(periods - period - 1);
  }
}
