import { toJson } from '../../src/core/codec/common.ts';
import {
  createJournal,
  type Journal,
  type JournalOptions,
  type JournalRecord,
  type JournalSink,
} from '../../src/runs/journal.ts';

/** Keeps the records in memory: for simulation, and to resume from in a test. */
export function memoryJournal(deps: Omit<JournalOptions, 'sink'>): {
  readonly journal: Journal;
  readonly records: readonly JournalRecord[];
} {
  const records: JournalRecord[] = [...(deps.earlier ?? [])];
  const sink: JournalSink = {
    append: async (record) => {
      // Round-trip through JSON, so that a result that would not survive a real journal does not survive this
      // one either.
      records.push(JSON.parse(toJson(record)) as JournalRecord);
    },
  };
  return { journal: createJournal({ ...deps, sink }), records };
}
