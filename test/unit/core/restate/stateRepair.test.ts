import { describe, expect, test } from 'vitest';
import { formatInvocationId } from '../../../../src/core/restate/invocationId.ts';
import { type Activity, type Call, StateReplay } from '../../../../src/core/restate/objectHistory.ts';
import { hashState, labelObject, toObjectId } from '../../../../src/core/restate/objectState.ts';
import { diagnoseObject, judgeWrite } from '../../../../src/core/restate/stateRepair.ts';

const object = { key: 'alice' };
const state = (value: string) => new Map([['items', Buffer.from(value)]]);
const version = (value: string) => hashState(state(value));
const id = (number: number) => formatInvocationId(7n, BigInt(number));
const call = (number: number, handler: string, service = 'cart'): Activity => ({
  kind: 'call',
  invocation: id(number),
  service,
  object,
  handler,
  argument: new Uint8Array(),
});
const set = (number: number, value: string): Activity => ({
  kind: 'set',
  invocation: id(number),
  name: 'items',
  value: Buffer.from(value),
});
const edit = (from: string, to: string): Activity => ({
  kind: 'edit',
  service: 'cart',
  object,
  partitionKey: 7n,
  version: version(from),
  state: state(to),
});

/** Each record's time is its position in the list. */
function replay(start: string, activities: readonly Activity[], open: readonly Call[] = []) {
  const replaying = new StateReplay('cart', new Map([['alice', state(start)]]), open);
  for (const [at, activity] of activities.entries()) replaying.add(activity, { lsn: BigInt(at + 1), at });
  return replaying.finish().get('alice') ?? expect.unreachable();
}

test('the version of a state is the one that Restate computes', () => {
  expect(hashState(new Map())).toBe('47DEQpj8HBSa-_TImW-5JCeuQeRkm5NMpJWZG3hSuFU');
  const entries = Object.entries({ b: Buffer.from('bbb'), a: Buffer.from('aaa') });
  expect(hashState(new Map(entries))).toBe('RVM17P6x18Wp-JnzQ01BzmqCvhAunTOQI_az6Px3Zyk');
});

test('different objects have different labels, which are single printable words other than `all`', () => {
  const texts = ['', 'all', '%61ll', '""', 'a', 'a/a', 'a%2Fa', '/', 'a b\n', '🛒'];
  const labels = texts.flatMap((key) =>
    [undefined, ...texts].map((scope) => labelObject(toObjectId(key, scope))),
  );
  expect(new Set(labels).size).toBe(labels.length);
  expect(labels.filter((label) => !/^(?!all$)[!-~]+$/.test(label))).toEqual([]);
});

describe('an object that differs from its past state', () => {
  const none = { handlers: [], deployments: [] };
  const tidy = { handlers: ['tidy'], deployments: [] };
  const damage = [call(1, 'tidy'), set(1, 'x'), set(1, 'bad')];
  const twice = [...damage, call(2, 'tidy'), set(2, 'worse')];

  test.each([
    ['damaged', 'one call wrote to it', damage, 'bad', none],
    ['damaged', 'a later call only read it', [...damage, call(2, 'get')], 'bad', none],
    [
      'damaged',
      'another service has the same key',
      [...damage, call(2, 'run', 'order'), set(2, 'z')],
      'bad',
      none,
    ],
    ['damaged', 'Restate ignored a later edit', [...damage, edit('stale', 'z')], 'bad', none],
    ['damaged', 'the named handler wrote to it twice', twice, 'worse', tidy],
    ['changed again', 'two calls wrote to it and the damage is not described', twice, 'worse', none],
    ['changed again', 'a write is later than the damage', twice, 'worse', { ...tidy, until: 2 }],
    [
      'changed again',
      'another handler wrote before the damage',
      [call(2, 'add'), set(2, 'y'), ...damage],
      'bad',
      tidy,
    ],
    [
      'changed again',
      'a later call wrote the same value',
      [...damage, call(2, 'add'), set(2, 'bad')],
      'bad',
      tidy,
    ],
    ['changed again', 'it was edited later', [...damage, edit('bad', 'z')], 'z', tidy],
    ['unexplained', 'the records end before its last change', damage, 'later', tidy],
    ['unexplained', 'no record is readable', [], 'bad', none],
  ])('is %s if %s', (status, _, activities, current, criteria) => {
    expect(diagnoseObject(replay('good', activities), version(current), criteria).status).toBe(status);
  });

  test('has the changes of a call that was made before the moment', () => {
    const open = [{ invocation: id(1), object, handler: 'tidy' }];
    expect(diagnoseObject(replay('good', [set(1, 'bad')], open), version('bad'), tidy).status).toBe(
      'damaged',
    );
  });
});

describe('a conditional write', () => {
  const write = edit('bad', 'good');
  test.each([
    ['restored', 'the object has the new state', [], 'good'],
    ['pending', 'the object still has the old state', [call(1, 'hold'), write], 'bad'],
    [
      'restored',
      'a call that was made after it changed the object',
      [write, call(1, 'add'), set(1, 'y')],
      'y',
    ],
    ['restored', 'a later call brought the old state back', [write, call(1, 'add'), set(1, 'bad')], 'bad'],
    ['changed', 'a call wrote first', [call(1, 'add'), set(1, 'y'), write], 'y'],
    ['changed', 'it waited behind a call that wrote', [call(1, 'add'), write, set(1, 'y')], 'y'],
    [
      'changed',
      'an unknown call may have come first',
      [write, set(1, 'x'), call(2, 'add'), set(2, 'y')],
      'y',
    ],
    ['changed', 'the log is unreadable', [], 'y'],
  ])('counts as %s if %s', (outcome, _, activities, found) => {
    const versions = { before: version('bad'), after: version('good'), found: version(found) };
    expect(judgeWrite(versions, replay('bad', activities))).toBe(outcome);
  });
});
