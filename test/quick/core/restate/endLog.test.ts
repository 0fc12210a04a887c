import { expect, test } from 'vitest';
import { serverId } from '../../../../src/core/ids.ts';
import { endOfLog, mostCopies } from '../../../../src/core/restate/logs/endLog.ts';
import { node, segment } from '../../../support/restate/evidence.ts';

const loglet = segment(0, 3, 101n);
if (loglet.kind !== 'replicated') throw new Error('the case is about a loglet');
const nodes = [node(1), node(2), node(3)];

const end = (answering: readonly number[], given = nodes) =>
  endOfLog(loglet, { nodes: given, answering: new Set(answering.map((id) => serverId(`N${id}`))) });

test('two of three nodes are an f-majority for {node: 2}', () => {
  expect(end([1, 2])).toMatchObject({ majority: 'yes', silent: ['N3'] });
});

test('one of three nodes is not an f-majority, and either of the others would complete one', () => {
  expect(end([1])).toMatchObject({ majority: 'no', silent: ['N2', 'N3'], wouldSettle: [['N2'], ['N3']] });
});

test('disabled nodes are not needed for an f-majority', () => {
  const disabled = nodes.map((one) => (one.id === 1 ? one : { ...one, storageState: 'disabled' as const }));
  expect(end([1], disabled)).toMatchObject({ majority: 'yes', silent: [] });
});

test('a node that lost its data counts towards an f-majority, but with a risk', () => {
  const lossy = nodes.map((one) => (one.id === 2 ? { ...one, storageState: 'data-loss' as const } : one));
  expect(end([1, 2], lossy).majority).toBe('with risk');
});

test('prefers the current replication setting if it asks for as many copies as the old one', () => {
  const logs = new Map([[0, [loglet]]]);
  expect(mostCopies({ version: 1, logs, defaultReplication: { zone: 2 } })).toEqual({ zone: 2 });
});
