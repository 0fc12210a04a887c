import { expect, test } from 'vitest';
import { describeLoss } from '../../../../src/core/restate/application/applicationText.ts';

test('names the affected keys in full', () => {
  const invocations = ['shelf-1', 'shelf-2', 'shelf-3'].map((key) => ({ id: key, service: 'stock', key }));
  const lines = describeLoss({ logId: '0', loss: { application: { invocations, allRecordsRead: true } } });
  expect(lines.join('\n')).toContain('stock: 3, with keys shelf-1, shelf-2, shelf-3');
});
