import { expect, test } from 'vitest';
import { parseRecordJson } from '../../../../src/log/server/lmdb/damageLists.ts';

const SPANS = [
  { from: '3', to: '5' },
  { from: '9', to: '10' },
];

test('reads the damaged positions of a 0.1.0 record as ascending spans', () => {
  expect(parseRecordJson('{"corrupt":["9","3","4"]}')).toEqual({ corrupt: SPANS });
});

test('leaves the spans of a current record unchanged', () => {
  expect(parseRecordJson(JSON.stringify({ corrupt: SPANS }))).toEqual({ corrupt: SPANS });
});
