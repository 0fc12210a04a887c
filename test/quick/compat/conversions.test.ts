import { expect, test } from 'vitest';
import { upgradeDamageLists } from '../../../src/log/wire/earlierReplies.ts';

/** Cases that the recorded fixtures do not contain. */

test('converts a list of damaged positions to ascending ranges, and leaves existing ranges unchanged', () => {
  const text = upgradeDamageLists('{"state":{"corrupt":["9","3","4"]}}');
  expect(JSON.parse(text).state.corrupt).toEqual([
    { from: '3', to: '5' },
    { from: '9', to: '10' },
  ]);
  expect(upgradeDamageLists(text)).toBe(text);
});
