import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { copyValue } from '../../../src/log/server/lmdb/slabs.ts';

test('copies stay intact while the borrowed buffer is reused, and have the length of their value', () => {
  const values = Array.from({ length: 400 }, (_, index) =>
    randomBytes(index % 50 === 1 ? 70_000 : 17 * index),
  );
  const borrowed = Object.defineProperty(Buffer.alloc(100_000), 'length', { value: 0, writable: true });
  const copies = values.map((value) => {
    borrowed.set(value);
    borrowed.length = value.length;
    return copyValue(borrowed);
  });
  expect(copies.filter((copy, index) => !copy.equals(values[index]))).toEqual([]);
});
