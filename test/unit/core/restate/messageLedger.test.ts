import { expect, test } from 'vitest';
import { MessageLedger } from '../../../../src/core/restate/messageLedger.ts';

/** A record is `from SENDER NUMBER`, `drop NUMBER`, `other` or `undecodable`. Each log starts at LSN 1. */
function cut(...logs: readonly (readonly string[])[]) {
  const ledger = new MessageLedger(logs.map((_, logId) => ({ logId, settled: 1n, end: 1n })));
  for (const [logId, records] of logs.entries())
    for (const [index, text] of records.entries()) {
      const [kind, first = '0', second = '0'] = text.split(' ');
      const content = {
        invocations: [],
        ...(kind === 'from' && { message: { sender: Number(first), sequenceNumber: BigInt(second) } }),
        ...(kind === 'drop' && { sentUpTo: BigInt(first) }),
      };
      ledger.add(
        logId,
        { lsn: BigInt(index + 1), createdAt: index },
        kind === 'undecodable' ? undefined : content,
      );
    }
  const wanted = new Map(logs.map((records, logId) => [logId, BigInt(records.length + 1)]));
  const kept = [...(ledger.findProvenCut(wanted)?.ends.values() ?? [])].map((end) => Number(end) - 1);
  return { kept, fillers: [...wanted].map(([logId, end]) => Number(ledger.countFillers(logId, end))) };
}

test('a cut is proven when the messages received are exactly those that their senders dropped', () => {
  expect(cut(['other', 'drop 1'], ['from 0 0', 'from 0 1', 'from 0 0'])).toEqual({
    kept: [2, 3],
    fillers: [0, 0],
  });
});

test('a message is left out unless the log of its sender shows that it was sent', () => {
  expect(cut(['drop 0'], ['from 0 0', 'from 0 1', 'from 0 2'])).toEqual({ kept: [1, 1], fillers: [2, 0] });
});

test('a sender may not drop a message that no partition has received', () => {
  expect(cut(['drop 0', 'drop 2'], ['from 0 0'], ['from 0 2']).kept).toEqual([1, 1, 0]);
});

test('leaving out one record also leaves out the records of other logs that depend on it', () => {
  expect(cut(['from 1 0', 'drop 0'], ['other'], ['other', 'from 0 0']).kept).toEqual([0, 1, 1]);
});

test('nothing is proven beyond a record that cannot be decoded', () => {
  expect(cut(['other', 'undecodable', 'other'], ['other']).kept).toEqual([1, 1]);
});

test('there is no proven cut if it would end below what a snapshot may contain', () => {
  const ledger = new MessageLedger([0, 1].map((logId) => ({ logId, settled: 1n, end: 2n })));
  ledger.add(0, { lsn: 1n, createdAt: 0 }, { invocations: [], message: { sender: 1, sequenceNumber: 0n } });
  expect(ledger.findProvenCut(new Map([0, 1].map((logId) => [logId, 2n])))).toBeUndefined();
});
