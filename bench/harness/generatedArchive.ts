import { ulid } from 'ulidx';
import { crc32c } from '../../src/core/codec/common.ts';
import type { Position } from '../../src/core/ids.ts';
import { type Chain, lastSegment } from '../../src/core/native/chain.ts';
import { refreshCatalogue } from '../../src/repository/native/catalogue/refresh.ts';
import type { LogArchive } from '../../src/repository/native/data/logArchive.ts';
import { diffMoments } from '../../src/repository/native/moments/moment.ts';
import { PERIOD_MS } from '../../src/repository/native/moments/periods.ts';
import { closePeriod } from '../../src/repository/native/moments/writer.ts';
import { TaskPool } from '../../src/system/concurrency.ts';

export interface History {
  readonly objects: number;
  readonly entriesPerObject: number;
  readonly periods: number;
  /** Returns the same payloads whenever it is called for the same object. */
  createPayloads(object: number): readonly Buffer[];
}

const UPLOADS = 4;
/** With fewer moments, the archive would count as interrupted. */
const MOMENTS_PER_PERIOD = 5;

/**
 * Writes the data objects, the closed periods and the catalogue of an empty log, as if a follower had archived
 * this history. The entries never pass through a server. Returns the end of the log.
 */
export async function generateArchive(
  archive: LogArchive,
  { clusterName, chain }: { readonly clusterName: string; readonly chain: Chain },
  { objects, entriesPerObject, periods, createPayloads }: History,
): Promise<Position> {
  const { logId, generation, version } = chain;
  const { logletId, index, start } = lastSegment(chain);
  await TaskPool.each([...Array(objects).keys()], UPLOADS, async (object) => {
    const entries = createPayloads(object).map((payload, at) => ({
      position: BigInt(object * entriesPerObject + at),
      payload,
      crc: crc32c(payload),
    }));
    await archive.putObject(logId, logletId, entries);
  });
  const layout = { logId, from: 0n, chain: { generation, version }, segments: [{ logletId, index, start }] };
  const began = Date.now() - periods * PERIOD_MS;
  for (let period = 0; period < periods; period += 1) {
    const openedAt = began + period * PERIOD_MS;
    const end = BigInt(Math.ceil((objects * (period + 1)) / periods) * entriesPerObject);
    const moments = Array.from({ length: MOMENTS_PER_PERIOD }, (_, number) => {
      const at = openedAt + ((number + 1) * PERIOD_MS) / MOMENTS_PER_PERIOD;
      return { id: ulid(at), at, pauseMs: 0, logs: new Map([[logId, { layout, end }]]) };
    });
    const changes = moments.map((moment, number) => diffMoments(moments[number - 1], moment));
    await closePeriod(
      archive,
      { clusterName, writtenBy: 'bench' },
      { id: ulid(openedAt), batches: moments.length, runs: [], changes, lastMoment: moments.at(-1) },
    );
  }
  await refreshCatalogue(archive, { now: Date.now() });
  return BigInt(objects * entriesPerObject);
}
