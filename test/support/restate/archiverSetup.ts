import type { ArchivedRecord } from '../../../src/core/restate/restore/history.ts';
import { Archiver, type Round } from '../../../src/engines/restate/archive/archiver.ts';
import { RecordArchive } from '../../../src/repository/restate/records/recordArchive.ts';
import { MemoryRepository } from '../memory/repository.ts';
import { readAll } from '../restateRecords.ts';
import { FINGERPRINT } from './evidence.ts';
import { SimulatedLogs } from './simulatedLogs.ts';

/** An archiver of two simulated logs. */
export class Setup {
  readonly logs = new SimulatedLogs();
  readonly repository = new MemoryRepository();
  readonly archive = new RecordArchive(this.repository, FINGERPRINT);
  archiver = this.newArchiver();

  /** Both logs have ten archived records. */
  static async begun(): Promise<Setup> {
    const setup = new Setup();
    for (const logId of [0, 1]) setup.logs.append(logId, 10);
    await setup.catchUp();
    return setup;
  }

  newArchiver(): Archiver {
    return new Archiver(this.logs.deps(this.repository), { isFollower: true });
  }

  async catchUp(archiver = this.archiver): Promise<Round> {
    for (;;) {
      this.logs.now += 1;
      const round = await archiver.runRound();
      if (!round.hasMore) return round;
    }
  }

  async archived(logId: number, history = 1): Promise<ArchivedRecord[]> {
    return await readAll(await this.archive.open(history), logId);
  }
}
