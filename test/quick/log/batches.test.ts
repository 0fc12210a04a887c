import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Batcher } from '../../../src/log/http/batches.ts';

/** Fake requests that stay pending until the test answers or fails them. */
function requests() {
  const sent: { items: readonly number[]; answer: () => void; fail: (error: Error) => void }[] = [];
  const send = (items: readonly number[]) =>
    new Promise<number[]>((resolve, reject) => {
      sent.push({ items, answer: () => resolve(items.map((item) => item * 10)), fail: reject });
    });
  return { sent, send };
}

beforeEach(() => vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }));
afterEach(() => vi.useRealTimers());

const turn = () => new Promise((resolve) => setImmediate(resolve));

test('concurrent calls share one request, and each gets its own answer', async () => {
  const { sent, send } = requests();
  const batcher = new Batcher({ send, weigh: () => 0 });
  const answers = Promise.all([1, 2, 3].map((item) => batcher.ask(item)));
  await turn();
  expect(sent.map(({ items }) => items)).toEqual([[1, 2, 3]]);
  sent[0]?.answer();
  expect(await answers).toEqual([10, 20, 30]);
});

test('while two requests are in flight, further calls wait and share the next one', async () => {
  const { sent, send } = requests();
  const batcher = new Batcher({ send, weigh: () => 0 });
  const asked: Promise<number>[] = [];
  for (const item of [1, 2, 3, 4]) {
    asked.push(batcher.ask(item));
    await turn();
    await turn();
  }
  expect(sent.map(({ items }) => items)).toEqual([[1], [2]]);
  sent[1]?.answer();
  expect(await asked[1]).toBe(20);
  await turn();
  await turn();
  expect(sent.map(({ items }) => items)).toEqual([[1], [2], [3, 4]]);
});

test('unanswered requests do not block the next one', async () => {
  const { sent, send } = requests();
  const batcher = new Batcher({ send, weigh: () => 0 });
  const silent = [batcher.ask(1)];
  await turn();
  await turn();
  silent.push(batcher.ask(2));
  await turn();
  await turn();
  const third = batcher.ask(3);
  vi.runAllTimers();
  sent[2]?.answer();
  expect(await third).toBe(30);
  expect(silent).toHaveLength(2);
});

test('unanswered requests do not block calls that did not fit into them', async () => {
  const { sent, send } = requests();
  const batcher = new Batcher({ send, weigh: () => 1 });
  const asked = [1, 2, 3].map((item) => batcher.ask(item));
  await turn();
  vi.runAllTimers();
  sent[2]?.answer();
  expect(await asked[2]).toBe(30);
});

test('a failed request fails its own callers and no others', async () => {
  const { sent, send } = requests();
  const batcher = new Batcher({ send, weigh: () => 0.5 });
  const asked = [1, 2, 3].map((item) => batcher.ask(item));
  await turn();
  sent[0]?.fail(new Error('lost'));
  sent[1]?.answer();
  await expect(asked[0]).rejects.toThrow('lost');
  await expect(asked[1]).rejects.toThrow('lost');
  expect(await asked[2]).toBe(30);
});

test('calls that are incompatible or too large for one request are sent in call order', async () => {
  const { sent, send } = requests();
  const batcher = new Batcher({
    send,
    weigh: (item) => (item === 9 ? Number.POSITIVE_INFINITY : 0),
    alike: (first, other) => first % 2 === other % 2,
  });
  const asked = [1, 3, 2, 9].map((item) => batcher.ask(item));
  await turn();
  expect(sent.map(({ items }) => items)).toEqual([[1, 3], [2]]);
  sent[0]?.answer();
  await asked[0];
  await turn();
  await turn();
  expect(sent.map(({ items }) => items)).toEqual([[1, 3], [2], [9]]);
});
