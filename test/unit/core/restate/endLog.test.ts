import { expect, test } from 'vitest';
import { serverId } from '../../../../src/core/ids.ts';
import { endOfLog, mostCopies } from '../../../../src/core/restate/endLog.ts';
import { node, segment } from '../../../support/restate/evidence.ts';

const loglet = segment(0, 3, 101n);
if (loglet.kind !== 'replicated') throw new Error('the case is about a loglet');
const nodes = [node(1), node(2), node(3)];

const end = (answering: readonly number[], given = nodes) =>
  endOfLog(loglet, { nodes: given, answering: new Set(answering.map((id) => serverId(`N${id}`))) });

test('two of three are an f-majority of {node: 2}', () => {
  expect(end([1, 2])).toMatchObject({ majority: 'yes', silent: ['N3'] });
});

test('one of three is none; either of the others would settle it', () => {
  expect(end([1])).toMatchObject({ majority: 'no', silent: ['N2', 'N3'], wouldSettle: [['N2'], ['N3']] });
});

test('nodes that were declared lost are asked for no more', () => {
  const disabled = nodes.map((one) => (one.id === 1 ? one : { ...one, storageState: 'disabled' as const }));
  expect(end([1], disabled)).toMatchObject({ majority: 'yes', silent: [] });
});

test('a node that lost its data counts, and is said to', () => {
  const lossy = nodes.map((one) => (one.id === 2 ? { ...one, storageState: 'data-loss' as const } : one));
  expect(end([1, 2], lossy).majority).toBe('with risk');
});

test('of as many copies as before, the settings of now count: they may name other domains', () => {
  const logs = new Map([[0, [loglet]]]);
  expect(mostCopies({ version: 1, logs, defaultReplication: { zone: 2 } })).toEqual({ zone: 2 });
});
