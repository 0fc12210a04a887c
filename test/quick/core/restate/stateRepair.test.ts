import { describe, expect, test } from 'vitest';
import {
  formatDeploymentId,
  formatInvocationId,
  parseDeploymentTime,
} from '../../../../src/core/restate/application/invocationId.ts';
import type { Activity, Call } from '../../../../src/core/restate/objects/objectCalls.ts';
import { StateReplay, withoutChanges } from '../../../../src/core/restate/objects/objectHistory.ts';
import {
  hashState,
  labelObject,
  parseLabel,
  toObjectId,
} from '../../../../src/core/restate/objects/objectState.ts';
import { diagnoseObject, judgeWrite } from '../../../../src/core/restate/objects/stateRepair.ts';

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

const start = (number: number, deployment: string): Activity => ({
  kind: 'start',
  invocation: id(number),
  deployment,
});
const event = (kind: 'pause' | 'kill' | 'end' | 'due' | 'opaque', number: number): Activity => ({
  kind,
  invocation: id(number),
});

/** Each record's time is its position in the list. The state was read after `applied` records. */
function replay(
  first: string,
  activities: readonly Activity[],
  earlierCalls: readonly Call[] = [],
  applied = activities.length,
) {
  const replaying = new StateReplay({
    service: 'cart',
    states: new Map([['alice', { id: object, state: state(first) }]]),
    earlierCalls,
    readAt: [{ logId: 0, next: BigInt(applied + 1) }],
    retainsStateBefore: () => true,
  });
  for (const [at, activity] of activities.entries())
    replaying.add(activity, { logId: 0, lsn: BigInt(at + 1), at });
  return replaying.finish().get('alice') ?? withoutChanges(object, state(first));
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

test('a label needs no quotes in a shell, is never a flag, and can be parsed', () => {
  for (const id of [
    { key: "-o'brien (*)!~" },
    { key: 'all' },
    { key: 'a/b', scope: '-s' },
    { key: '', scope: 's' },
  ]) {
    expect(labelObject(id)).toMatch(/^(?!-)[\w%/.-]+$/);
    expect(parseLabel(labelObject(id))).toEqual(id);
  }
  expect(['100%', 'a/b/c'].map(parseLabel)).toEqual([undefined, undefined]);
});

test('the id of a deployment contains the time of its registration', () => {
  expect(parseDeploymentTime(formatDeploymentId((1_700_000_000_000n << 16n) | 9n, 255n))).toBe(
    1_700_000_000_000,
  );
  expect(parseDeploymentTime('bad')).toBeUndefined();
});

describe('the deployment of a write', () => {
  const begun = [call(1, 'pay'), start(1, 'bad')];
  const resume = (fields: object): Activity => ({ kind: 'resume', invocation: id(1), ...fields });
  const [paused, toFixed] = [event('pause', 1), resume({ deployment: 'fixed' })];
  const restart = { kind: 'restart', invocation: id(2), original: id(1) } as const;

  test.each([
    [['fixed'], 'the call was resumed on another one', [paused, toFixed, set(1, 'x')]],
    [['bad', 'fixed'], 'the call wrote on both', [set(1, 'x'), paused, toFixed, set(1, 'y')]],
    [['bad'], 'the call was resumed on the same one', [paused, resume({}), set(1, 'x')]],
    [
      ['new'],
      'the log shows the latest one',
      [paused, resume({ latest: new Map([['cart', 'new']]) }), set(1, 'x')],
    ],
    [
      [undefined],
      'the log does not show the latest one',
      [paused, resume({ latest: new Map() }), set(1, 'x')],
    ],
    [[undefined], 'Restate may have refused the move', [toFixed, set(1, 'x')]],
    [['bad'], 'a client retried the call', [call(1, 'pay'), set(1, 'x')]],
    [['fixed'], 'a purged call ran again', [event('end', 1), call(1, 'pay'), start(1, 'fixed'), set(1, 'x')]],
    [[], 'the call had been killed', [event('kill', 1), call(1, 'pay'), set(1, 'x')]],
    [['bad'], 'the call was restarted', [event('end', 1), restart, set(2, 'x')]],
    [['fixed'], 'the restart names one', [event('end', 1), { ...restart, deployment: 'fixed' }, set(2, 'x')]],
  ])('is %j if %s', (deployments, _, activities) => {
    const { changes } = replay('good', [...begun, ...activities]);
    expect(changes.map((change) => change.call?.deployment)).toEqual(deployments);
  });

  test('needs a consent if it is unknown', () => {
    const replayed = replay('good', [...begun, toFixed, set(1, 'x')]);
    expect(diagnoseObject(replayed, version('x'), { handlers: [], deployments: ['bad'] }).status).toBe(
      'unexplained',
    );
  });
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
      'damaged',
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
    ['unexplained', 'a record is not understood', [...damage, event('opaque', 1)], 'bad', tidy],
    ['changed again', 'its repair is still queued', [...damage, edit('bad', 'good')], 'bad', tidy],
    ['unexplained', 'no record is readable', [], 'bad', none],
  ])('is %s if %s', (status, _, activities, current, criteria) => {
    expect(diagnoseObject(replay('good', activities), version(current), criteria).status).toBe(status);
  });

  test('returns to its state just before its own damage', () => {
    const replayed = replay('good', [call(2, 'add'), set(2, 'better'), ...damage]);
    expect(diagnoseObject(replayed, version('bad'), tidy).damage[0]?.before).toEqual(state('better'));
  });

  test('has no damage after a repair, and has it again after the undo', () => {
    const repaired = [...damage, edit('bad', 'good')];
    expect(diagnoseObject(replay('good', repaired), version('good'), tidy).damage).toEqual([]);
    const undone = replay('good', [...repaired, edit('good', 'bad')]);
    expect(diagnoseObject(undone, version('bad'), tidy).damage).toHaveLength(1);
  });

  test('is explained by an earlier version only if a query can have seen that version', () => {
    const busy = [call(1, 'add'), set(1, 'a'), call(2, 'add'), set(2, 'b')];
    const statuses = [2, 4].map(
      (applied) => diagnoseObject(replay('good', busy, [], applied), version('a'), tidy).status,
    );
    expect(statuses).toEqual(['changed again', 'unexplained']);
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
    ['changed', 'calls have led back to the old state', [call(1, 'add'), set(1, 'y'), set(1, 'bad')], 'bad'],
    ['changed', 'it was undone', [write, edit('good', 'bad')], 'bad'],
    [
      'restored',
      'a delayed call became due after it',
      [{ ...call(1, 'add'), runAt: 9 }, write, event('due', 1), set(1, 'y')],
      'y',
    ],
    [
      'restored',
      'a running workflow wrote after it',
      [{ ...call(1, 'run'), isWorkflow: true }, write, set(1, 'y')],
      'y',
    ],
    ['changed', 'the log is unreadable', [], 'y'],
  ])('counts as %s if %s', (outcome, _, activities, found) => {
    const versions = { before: version('bad'), after: version('good'), found: version(found) };
    expect(judgeWrite(versions, replay('bad', activities))).toBe(outcome);
  });
});
