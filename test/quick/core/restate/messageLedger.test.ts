import { expect, test } from 'vitest';
import { MessageLedger } from '../../../../src/core/restate/application/messageLedger.ts';
import type { RecordContent } from '../../../../src/core/restate/logs/records.ts';
import { SeededRandom } from '../../../support/seededRandom.ts';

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

/**
 * Simulates three partitions that exchange messages, and feeds the ledger one whole log after another, as a
 * restore does. All outboxes are drained once, `quietBefore` steps before the end.
 */
function feedTraffic(
  seed: number,
  { quietBefore, maxMentions }: { quietBefore: number; maxMentions: number },
) {
  const random = new SeededRandom(seed);
  const logs = [0, 1, 2].map((logId) => ({ logId, sent: 0n, records: [] as RecordContent[] }));
  for (let remaining = 1_500; remaining > 0; remaining -= 1) {
    const [sender, receiver] = [logs[random.below(3)], logs[random.below(3)]];
    if (sender === undefined) throw new Error('no such log');
    receiver?.records.push({
      invocations: [],
      message: { sender: sender.logId, sequenceNumber: sender.sent },
    });
    sender.sent += 1n;
    const dropping = remaining === quietBefore ? logs : random.below(4) === 0 ? [sender] : [];
    for (const { records, sent } of dropping) records.push({ invocations: [], sentUpTo: sent - 1n });
  }
  const floors = logs.map(({ logId }) => ({ logId, settled: 1n, end: 1n }));
  const ledger = new MessageLedger(floors, maxMentions);
  for (const { logId, records } of logs)
    for (const [index, content] of records.entries())
      ledger.add(logId, { lsn: BigInt(index + 1), createdAt: index }, content);
  const wanted = new Map(logs.map(({ logId, records }) => [logId, BigInt(records.length + 1)]));
  const fillers = [...wanted].map(([logId, end]) => ledger.countFillers(logId, end));
  return { size: ledger.size, proven: ledger.findProvenCut(wanted), fillers };
}

test('the ledger stays within its limit, and still finds a recent proven cut', () => {
  for (let seed = 1; seed <= 5; seed += 1) {
    const { size, ...whole } = feedTraffic(seed, { quietBefore: 20, maxMentions: Infinity });
    const limited = feedTraffic(seed, { quietBefore: 20, maxMentions: 300 });
    expect(whole.proven).toBeDefined();
    expect(limited).toMatchObject(whole);
    expect([size > 1_500, limited.size <= 310]).toEqual([true, true]);
  }
});

test('discarding mentions can hide a proven cut, but never yields a different one', () => {
  const outcomes = new Set<string>();
  for (let seed = 1; seed <= 30; seed += 1) {
    const whole = feedTraffic(seed, { quietBefore: 400, maxMentions: Infinity });
    const limited = feedTraffic(seed, { quietBefore: 400, maxMentions: 6 * seed });
    expect([undefined, whole.proven]).toContainEqual(limited.proven);
    expect(limited.fillers).toEqual(whole.fillers);
    outcomes.add(limited.proven === undefined ? 'hidden' : 'found');
  }
  expect(outcomes).toEqual(new Set(['hidden', 'found']));
});
