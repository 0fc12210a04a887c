import { promisify } from 'node:util';
import { deflateRaw, deflateSync, inflate, inflateSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { PiecewiseDeflate } from '../../../src/core/codec/piecewiseDeflate.ts';

const IDS = Array.from({ length: 6_000 }, (_, index) => sha256(String(index)));
const toText = (ids) => JSON.stringify({ ids, names: ids.map((id) => `é],"€${id.slice(0, 20)}`), end: 1 });
const BEFORE = toText(IDS.slice(0, -1));

test.each([
  ['has grown', IDS],
  ['is trimmed', IDS.slice(100)],
  ['has one changed character', IDS.with(70, `x${IDS[70].slice(1)}`)],
  ['has become short', IDS.slice(0, 3)],
])('a text that %s gives the same zlib stream, whatever was compressed before', async (_, ids) => {
  const text = toText(ids);
  const expected = new PiecewiseDeflate().compress(text);
  expect(inflateSync(expected).toString()).toBe(text);

  const [used, prepared] = [new PiecewiseDeflate(), new PiecewiseDeflate()];
  used.compress(BEFORE);
  await prepared.prepare(deflateSync(BEFORE), {
    inflate: promisify(inflate),
    deflateRaw: promisify(deflateRaw),
  });
  expect(used.compress(text).equals(expected)).toBe(true);
  expect(prepared.compress(text).equals(expected)).toBe(true);
});

test('pieces take hardly more room than a single stream', () => {
  expect(new PiecewiseDeflate().compress(BEFORE).length).toBeLessThan(1.02 * deflateSync(BEFORE).length);
});
