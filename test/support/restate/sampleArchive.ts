import { encodeTime } from 'ulidx';
import { expect } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { describeArchive } from '../../../src/engines/restate/archive/summary.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import { Bases } from '../../../src/repository/restate/bases/bases.ts';
import type { Base } from '../../../src/repository/restate/bases/format.ts';
import type { HistoryWriter } from '../../../src/repository/restate/records/historyWriter.ts';
import {
  applyArchivePrune,
  type PrunePolicy,
  planArchivePrune,
} from '../../../src/repository/restate/records/prune.ts';
import { RecordArchive } from '../../../src/repository/restate/records/recordArchive.ts';
import { verifyArchive } from '../../../src/repository/restate/records/verify.ts';
import { SetBackups } from '../../../src/repository/restate/registerSets.ts';
import { RestorePoints } from '../../../src/repository/restorePoints.ts';
import { MemoryRepository } from '../memory/repository.ts';
import { realClock } from '../realClock.ts';
import { appendUpTo, emptyHistory } from '../restateRecords.ts';

export const LATER = 86_400_000;

/**
 * The backups of a Restate cluster with the fingerprint 7 by default. In its histories, the record with the
 * LSN n is created at the time n.
 */
export class SampleArchive {
  readonly repository: Repository;
  readonly archive: RecordArchive;
  readonly bases: Bases;

  constructor(repository: Repository = new MemoryRepository(), fingerprint = 7n) {
    this.repository = repository;
    this.archive = new RecordArchive(repository, fingerprint);
    this.bases = new Bases(repository, fingerprint);
  }

  /** History 1 is complete until 101, in chunks of ten records, with bases at 15, 45 and 75. */
  static async filled(repository?: Repository): Promise<SampleArchive> {
    const setup = new SampleArchive(repository);
    await setup.addHistory(1, 0, 101n);
    for (const at of [15, 45, 75]) await setup.addBase(at);
    return setup;
  }

  async addHistory(number: number, startedAt: number, until: bigint): Promise<void> {
    const writer = (await this.archive.begin(emptyHistory(number, startedAt), 'a')) as HistoryWriter;
    for (let next = 11n; next <= until; next += 10n) {
      await appendUpTo(writer, next);
      await writer.compact();
    }
  }

  async addBase(at: number, { begunAt = at, isPoint = false, history = undefined } = {}): Promise<Base> {
    const bytes = Buffer.from(`snapshot at ${at}`);
    const digest = sha256(bytes);
    await this.bases.writeChunk(bytes, digest);
    const end = BigInt(at);
    const files = [{ name: '1.sst', bytes: bytes.length, identity: digest, chunks: [digest] }];
    const snapshot = { id: 's', lsn: end - 1n, metadata: '', files };
    const logs = [0, 1].map((logId) => ({
      logId,
      from: end,
      settled: end,
      end,
      snapshot,
      ...(isPoint && { records: [] }),
    }));
    const id = `${encodeTime(begunAt, 10)}${String(at).padStart(16, '0')}`;
    const shared = {
      schemaVersion: 1,
      id,
      at,
      cluster: { name: 'lab', fingerprint: String(this.archive.fingerprint) },
      registers: {},
      writtenBy: 'test',
    } as const;
    const base = await this.bases.write({
      ...shared,
      kind: 'restate-base',
      logs,
      ...(history && { history }),
    });
    if (isPoint)
      await new RestorePoints(this.repository).write({
        ...shared,
        kind: 'restore-point',
        engine: 'restate',
        pauseMs: 1,
        logs: [],
        base: { id, at },
      });
    return base;
  }

  /** Returns the key of a backup of the registers that was taken at this time. */
  async addSet(at: number, source: 'store' | 'caches' = 'store', name = 'lab'): Promise<string> {
    const set = new Map([['sample', { version: at, bytes: Uint8Array.of(1) }]]);
    return (await this.sets(at).write({ name, fingerprint: this.archive.fingerprint }, set, source)).ref.key;
  }

  sets(now = LATER): SetBackups {
    return new SetBackups({
      repository: this.repository,
      clock: { ...realClock, now: () => now },
      writtenBy: 'test',
    });
  }

  async prune(keepFrom: number, policy: Partial<PrunePolicy> = {}): Promise<string[]> {
    return await applyArchivePrune(
      this.archive,
      await planArchivePrune(this.archive, { keepFrom, now: LATER, ...policy }),
    );
  }

  async restorable(): Promise<number[][]> {
    const { restorable = [] } = (await describeArchive(this.archive)) ?? {};
    // After a prune, a full check must find the same ranges and nothing missing.
    expect(await verifyArchive(this.archive, true)).toEqual({ restorable, problems: [] });
    return restorable.map(({ from, until }) => [from, until]);
  }

  async baseTimes(): Promise<number[]> {
    return (await this.bases.list()).map(({ at }) => at);
  }
}
