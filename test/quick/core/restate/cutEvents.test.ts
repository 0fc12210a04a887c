import { expect, test } from 'vitest';
import { CutEvents } from '../../../../src/core/restate/application/cutEvents.ts';
import { Rng } from '../../../simulation/sim/rng.ts';

const SUBSCRIPTION = { id: 'sub', group: 'billing', topic: 'orders', offsets: [] };
const MINUTE = 60_000;

const record = (lsn: number, createdAt: number, offset: number) => ({
  lsn: BigInt(lsn),
  createdAt,
  content: { invocations: [] },
  event: { producer: 'p', offset: BigInt(offset), identify: () => ({ id: 'p' }) },
  kafkaEvent: { subscription: 'sub', partition: 0, offset: BigInt(offset) },
});

/** Spreads a stream over logs. Each log gets its events in order, and less than a minute late. */
function drawLogs(rng: Rng, first: number) {
  const logs = Array.from({ length: rng.between(1, 4) }, () => []);
  let sentAt = 0;
  for (let offset = first, end = first + rng.between(1, 40); offset < end; offset += 1) {
    sentAt += rng.chance(0.2) ? rng.below(5 * MINUTE) : rng.below(1_000);
    const log = logs[rng.below(logs.length)];
    log.push(
      record(log.length + 1, Math.max(log.at(-1)?.createdAt ?? 0, sentAt + rng.below(MINUTE)), offset),
    );
  }
  return logs;
}

test('no offset lies beyond a lost event or before the first one, whichever records survive', () => {
  let exact = 0;
  for (let seed = 1; seed <= 3_000; seed += 1) {
    const rng = new Rng(seed, 'cuts');
    // An earlier subscription may have counted the events before this one.
    const first = rng.chance(0.5) ? 0 : 17;
    const logs = drawLogs(rng, first);
    const kept = logs.map((log) => rng.below(log.length + 1));
    const at = Math.min(...logs.map((log, id) => log[kept[id] - 1]?.createdAt ?? -Infinity));
    const events = new CutEvents(new Map(kept.map((count, id) => [id, BigInt(count + 1)])), at);
    const survival = rng.chance(0.5) ? 1 : rng.next();
    for (const [id, log] of logs.entries())
      for (const one of log.toReversed())
        if (rng.chance(one.lsn > kept[id] ? survival / 2 : survival)) events.add(id, one);
        else events.addGap(id, one.lsn, false);
    const lost = logs.flatMap((log, id) => log.slice(kept[id]).map(({ event }) => Number(event.offset)));
    const firstLost = Math.min(...lost, first + logs.flat().length);
    const { offsets, received } = events.describePause(SUBSCRIPTION);
    const found = [...offsets, ...events.findProducers().producers].flatMap(({ offset }) => offset ?? []);
    for (const offset of found) expect(offset, `seed ${seed}`).toBeLessThanOrEqual(firstLost);
    for (const offset of found) expect(offset, `seed ${seed}`).toBeGreaterThanOrEqual(first);
    // Without an offset, the subscription continues after the highest received event if the records show it as idle.
    const highest = Math.max(...logs.flatMap((log, id) => Number(log[kept[id] - 1]?.event.offset ?? -1)));
    if (offsets.length === 0 && received === '') expect(highest, `seed ${seed}`).toBeLessThan(firstLost);
    if (firstLost > 0 && offsets[0]?.offset === BigInt(firstLost)) exact += 1;
  }
  expect(exact).toBeGreaterThan(300);
});

test.each([
  ['records that only the lost nodes had at the end of a log', true, [11n, false]],
  ['unread records at the end of a log', false, [11n, true]],
])('after %s, whether the search for producers is complete is %s', (_, isComplete, [from, isUnread]) => {
  const events = new CutEvents(new Map([[0, 11n]]), 0);
  events.addGap(0, from, isUnread);
  expect(events.findProducers().isComplete).toBe(false);
  events.add(0, record(10, 0, 5));
  expect(events.findProducers().isComplete).toBe(isComplete);
  events.addGap(0, 1n, false);
  expect(events.findProducers().isComplete).toBe(false);
});
