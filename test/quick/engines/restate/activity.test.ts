import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { decodeActivity } from '../../../../src/engines/restate/history/activity.ts';

/** Records that each version of Restate wrote for the shop of the history tests. */
const RECORDS: Record<string, Record<string, string>> = JSON.parse(
  readFileSync(new URL('../../../support/restate/objectRecords.json', import.meta.url), 'utf8'),
);

describe.each(Object.entries(RECORDS))('the records of Restate %s', (_, records) => {
  const decode = (name: string) => decodeActivity(Buffer.from(records[name] ?? '', 'base64'));

  test('are decoded', () => {
    expect(decode('call')).toMatchObject({
      kind: 'call',
      service: 'cart',
      object: { key: 'alice' },
      handler: 'attach',
    });
    expect(decode('set')).toMatchObject({ kind: 'set', name: 'photo', value: Buffer.of(0, 255, 128) });
    expect(decode('clearAll')).toMatchObject({ kind: 'clear all' });
    expect(decode('edit')).toMatchObject({
      kind: 'edit',
      service: 'cart',
      object: { key: '..' },
      state: new Map([['items', Buffer.from('["dots"]')]]),
    });
  });

  test('are reported as unreadable if they are cut in half', () => {
    for (const record of Object.values(records)) {
      const bytes = Buffer.from(record, 'base64');
      expect(decodeActivity(bytes.subarray(0, bytes.length >> 1))).toBe('unreadable');
    }
  });
});
