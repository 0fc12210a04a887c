import { expect, test } from 'vitest';
import { checkPages, followTokens, type PageEnd } from '../../../src/system/pages.ts';
import { collect } from '../../support/snapshots.ts';

function list(page: (index: number) => Partial<PageEnd>, interrupt?: AbortSignal) {
  const pages = followTokens(async (_, index) => page(index) as PageEnd);
  return collect(checkPages('list', pages, interrupt));
}

test.each([
  ['no token', {}],
  ['an empty token', { next: '' }],
  ['a token on a page that is not truncated', { next: 'a', isTruncated: false }],
])('a listing continues after empty pages, and ends with %s', async (_, end) => {
  expect(await list((index) => (index < 3 ? { next: `${index}` } : end))).toHaveLength(4);
});

test.each([
  ['is truncated without a token', () => ({ isTruncated: true })],
  ['is truncated with an empty token', () => ({ isTruncated: true, next: '' })],
  ['returns to an earlier token', (index) => ({ next: `${index % 3}`, last: `${index}` })],
  ['repeats its items under new tokens', (index) => ({ next: `${index}`, last: 'a' })],
  ['has only empty pages', (index) => ({ next: `${index}` })],
])('a listing fails if it %s', async (_, page) => {
  await expect(list(page)).rejects.toMatchObject({ failure: 'unavailable', isTransient: false });
});

test('an interrupt ends a long listing, but lets a short one finish', async () => {
  const upTo = (count: number) => (index) => ({ next: index < count ? `${index}` : '', last: `${index}` });
  await expect(list(upTo(Infinity), AbortSignal.abort())).rejects.toMatchObject({ name: 'AbortError' });
  expect(await list(upTo(2), AbortSignal.abort())).toHaveLength(3);
});
