import { expect, test } from 'vitest';
import { SameText } from '../../../src/core/codec/remembered.ts';

function counted() {
  const texts = new SameText<{ readonly value: string }>();
  let decoded = 0;
  const take = (text: string) =>
    texts.take(text, () => {
      decoded += 1;
      if (text === 'damaged') throw new Error('damaged');
      return { value: text };
    });
  return { take, decoded: () => decoded };
}

test('decodes the same text once, and returns the same value', () => {
  const { take, decoded } = counted();
  expect(take('a')).toBe(take('a'));
  expect(take('b').value).toBe('b');
  expect(decoded()).toBe(2);
});

test('does not cache a failure to decode', () => {
  const { take, decoded } = counted();
  for (let times = 0; times < 2; times += 1) expect(() => take('damaged')).toThrow('damaged');
  expect(decoded()).toBe(2);
});

test('caches only recent texts, and no large ones', () => {
  const { take, decoded } = counted();
  const long = (number) => String(number).padEnd(256 * 1024);
  for (let text = 0; text <= 32; text += 1) take(long(text));
  expect(decoded()).toBe(33);
  for (let text = 17; text <= 32; text += 1) take(long(text));
  expect(decoded()).toBe(33);
  take(long(0));
  expect(decoded()).toBe(34);
  const large = 'x'.repeat(256 * 1024 + 1);
  take(large);
  take(large);
  expect(decoded()).toBe(36);
});

test('caches the short texts of a thousand logs, and limits their number', () => {
  const { take, decoded } = counted();
  for (let pass = 0; pass < 2; pass += 1)
    for (let log = 0; log < 1_000; log += 1) take(String(log).padEnd(2_000));
  expect(decoded()).toBe(1_000);
  const first = take('first');
  for (let text = 0; text < 5_000; text += 1) take(String(text));
  expect(take('first')).not.toBe(first);
});

test('keeps a frequently used text, however many others are decoded', () => {
  const { take } = counted();
  const first = take('often');
  for (let text = 0; text < 10_000; text += 1) {
    take(String(text));
    expect(take('often')).toBe(first);
  }
});
