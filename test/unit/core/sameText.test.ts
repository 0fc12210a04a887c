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
  for (let text = 0; text <= 32; text += 1) take(String(text));
  expect(decoded()).toBe(33);
  for (let text = 17; text <= 32; text += 1) take(String(text));
  expect(decoded()).toBe(33);
  take('0');
  expect(decoded()).toBe(34);
  const large = 'x'.repeat(256 * 1024 + 1);
  take(large);
  take(large);
  expect(decoded()).toBe(36);
});

test('keeps a frequently used text, however many others are decoded', () => {
  const { take } = counted();
  const first = take('often');
  for (let text = 0; text < 100; text += 1) {
    take(String(text));
    expect(take('often')).toBe(first);
  }
});
