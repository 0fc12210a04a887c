import { expect, test } from 'vitest';
import { hasSeveralStores } from '../../../../src/engines/restate/registers/builtinStore.ts';

function member(leader: number, ...ids: number[]) {
  return { reply: { status: 'MEMBER', leader, configuration: { members: ids.map((key) => ({ key })) } } };
}

test.each([
  [
    'a new store runs beside a majority of the old one',
    true,
    [member(1, 1), member(2, 1, 2, 3), member(2, 1, 2, 3)],
  ],
  [
    'only a minority of the old store has returned',
    false,
    [member(1, 1, 2), member(1, 1, 2), member(0, 1, 2, 3)],
  ],
  ['a member has not heard of the last election', false, [member(1, 1, 2, 3), member(2, 1, 2, 3)]],
  ['a member has not heard of a new member', false, [member(1, 1, 2), member(1, 1, 2, 3)]],
])('if %s, there are several stores: %s', (_, expected, statuses) => {
  expect(hasSeveralStores(statuses)).toBe(expected);
});
