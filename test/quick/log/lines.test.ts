import { describe, expect, test } from 'vitest';
import { splitLines } from '../../../src/log/http/connection.ts';
import { collect } from '../../support/snapshots.ts';

describe('splitLines', () => {
  test('yields the same lines for any chunk size, and drops an unterminated last line', async () => {
    const bytes = new TextEncoder().encode('{"a":"é€𝄞"}\n\n{"b":2}\n{"cut":');
    for (let size = 1; size <= bytes.length; size += 1) {
      const parts: Uint8Array[] = [];
      for (let from = 0; from < bytes.length; from += size) parts.push(bytes.subarray(from, from + size));
      const stream = (async function* () {
        yield* parts;
      })();
      expect(await collect(splitLines(stream))).toEqual(['{"a":"é€𝄞"}', '', '{"b":2}']);
    }
  });
});
