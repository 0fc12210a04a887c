import { describe, expect, test } from 'vitest';
import { doubtUnseen } from '../../../../src/core/restate/rebuild/witnesses.ts';
import { CHAINS } from '../../../../src/core/restate/values.ts';
import { copy, evidence, found, live, node, segment, waiting } from '../../../support/restate/evidence.ts';
import { CACHED, rebuilt } from './rebuilt.ts';

const BACKUP = found('backup', 'backup B');
const CACHE = found('cache', 'the cache of n1');

/** The copies of one loglet on n1 and n3. n2 is unreachable. */
function storedOn(first: string, third = first) {
  return new Map([
    ['http://n1/', [copy(0, 0, first)]],
    ['http://n3/', [copy(0, 0, third)]],
  ]);
}

function doubting(words: string) {
  return [{ weighs: 'unproven', message: expect.stringContaining(words), unreachable: ['N2'] }];
}

test.each([
  ['one node has', 'open 90/88', 'unproven'],
  ['a write quorum has', 'open 298/290', 'proven'],
])('after a restart of all nodes, a log whose acknowledged end %s', (_, second, verdict) => {
  const stored = new Map([...storedOn('open 300/298', 'open 90/88'), ['http://n2/', [copy(0, 0, second)]]]);
  expect(rebuilt({ sets: [BACKUP], stored }).verdict).toBe(verdict);
});

test('the chains in a store are not confirmed without the unreachable log-servers', () => {
  const nodes = [1, 2, 3].map((id) => node(id));
  const given = evidence({ stored: storedOn('open 9/9') });
  expect(doubtUnseen(given, nodes)?.message).toContain('the records on n2.');
  expect(doubtUnseen(given, nodes.with(1, { ...node(2), storageState: 'disabled' }))).toBeUndefined();
});

describe('while a node is unreachable, a log', () => {
  test.each([
    ['agree on its end', storedOn('open 300/300')],
    ['differ by a few records', storedOn('open 300/300', 'open 290/290')],
    ['differ by hundreds of records', storedOn('open 300/300', 'open 90/90')],
  ])('is unproven if the other nodes were restarted, and %s', (_, stored) => {
    const { verdict, logs } = rebuilt({ sets: [BACKUP], stored, observed: [waiting(1), waiting(3)] });
    expect(verdict).toBe('unproven');
    expect(logs[0].problems).toMatchObject(doubting('disks of n1 and n3'));
    expect(logs[0].problems[0].wouldSettle).toEqual([['N2']]);
  });

  test('is proven if the other nodes have kept running', () => {
    const observed = [live(1, CACHED), live(3, CACHED)];
    expect(rebuilt({ sets: [CACHE], stored: storedOn('open 9/9'), observed }).verdict).toBe('proven');
  });

  test('is unproven if only one node has kept running, because it may have been frozen', () => {
    const observed = [live(1, CACHED), waiting(3)];
    const { logs } = rebuilt({ sets: [CACHE], stored: storedOn('open 9/9'), observed });
    expect(logs[0].problems).toMatchObject(doubting('disk of n3.'));
  });

  test('is unproven if the nodes were started on a store whose chains must be completed', () => {
    const loglets = [copy(0, 0, 'sealed 9/9'), copy(0, 1, 'open 5/5')];
    const { logs } = rebuilt({
      sets: [found('store', 'the store'), CACHE],
      stored: new Map([
        ['http://n1/', loglets],
        ['http://n3/', loglets],
      ]),
      observed: [live(1, CACHED), live(3, CACHED)],
    });
    expect(logs[0].problems).toEqual(
      expect.arrayContaining([expect.objectContaining({ unreachable: ['N2'] })]),
    );
  });

  test('is unproven if the nodes have joined only the placeholders of a rebuild', () => {
    const placeholder = { version: 1, chains: new Map(), only: [CHAINS] };
    const { logs } = rebuilt({
      sets: [
        found('store', 'the store', placeholder),
        found('cache', 'the cache of n1', placeholder),
        BACKUP,
      ],
      stored: storedOn('open 9/9'),
      observed: [live(1, { [CHAINS]: 1 }), live(3, { [CHAINS]: 1 })],
    });
    expect(logs[0].problems).toMatchObject(doubting('disks of n1 and n3'));
  });

  test('is proven if the store has its whole chain, unless another node has an empty disk', () => {
    const sets = [found('store', 'the store', { chains: new Map([[0, [segment(0, 0, 1n)]]]) })];
    expect(rebuilt({ sets, stored: storedOn('open 9/9') }).verdict).toBe('proven');
    expect(rebuilt({ sets, stored: storedOn('open 9/9', 'open 1/1') }).logs[0].problems).toMatchObject(
      doubting('the emptied disk of n3'),
    );
  });

  test('is proven once that node answers', () => {
    const stored = new Map([...storedOn('open 9/9'), ['http://n2/', [copy(0, 0, 'open 9/9')]]]);
    expect(rebuilt({ sets: [BACKUP], stored }).verdict).toBe('proven');
  });
});
