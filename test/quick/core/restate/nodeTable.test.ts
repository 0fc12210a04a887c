import { describe, expect, test } from 'vitest';
import type { NodeIdent } from '../../../../src/core/restate/evidence.ts';
import {
  generationsAfter,
  identify,
  makeNodeTable,
  type ObservedNode,
} from '../../../../src/core/restate/nodes/nodeTable.ts';
import { evidence, FINGERPRINT, found, live, node, waiting } from '../../../support/restate/evidence.ts';

function saying({ ident, ...look }: ObservedNode, said: Partial<NodeIdent>): ObservedNode {
  return { ...look, ...(ident && { ident: { ...ident, ...said } }) };
}

describe('nodes that no configuration lists', () => {
  test('are listed by id, with a much higher generation and the roles that they report', () => {
    const worker = saying(waiting(1), { roles: ['worker'] });
    expect(makeNodeTable([waiting(3), worker, waiting(2)])).toEqual({
      nodes: [
        { ...node(1, 1_000), roles: ['worker'], storageState: 'provisioning', metadataState: 'standby' },
        node(2, 1_000),
        node(3, 1_000),
      ],
      problems: [],
    });
  });

  test.each([
    [waiting(2, false), 'The node id of n2 (http://n2/), which answers, is unknown'],
    [{ address: 'http://n2/' }, 'The node id of http://n2/ is unknown'],
  ])('are not given an id if no source reports one (%#)', (look, words) => {
    expect(makeNodeTable([look])).toMatchObject({
      nodes: [],
      problems: [{ weighs: 'contradiction', message: expect.stringContaining(words) }],
    });
  });

  test('can be given their id by the operator', () => {
    const { problems } = makeNodeTable([{ address: 'http://n2/', name: 'n2' }]);
    expect(problems).toMatchObject([{ input: { flag: '--node', subject: 'n2' } }]);
  });
});

test('in a configuration from a backup, a live node keeps its generation and the others get a much higher one', () => {
  const nodes = [node(1, 2), node(2, 2)];
  const backup = { version: 7, clusterName: 'lab', fingerprint: FINGERPRINT, features: [], nodes };
  const looks = [waiting(1), saying(live(2, {}), { node: { id: 2, generation: 5 } })];
  expect(Object.fromEntries(generationsAfter(backup, looks))).toEqual({ 1: 1_002, 2: 5 });
});

describe('evidence from another cluster', () => {
  const configured = { name: 'lab', fingerprint: 1n };

  test('is detected in a directory by the cluster name alone', () => {
    const markers = [{ place: 'the directory of n1', marker: { clusterName: 'shop' } }];
    expect(identify({ configured, sets: [], markers }).problems).toEqual([
      {
        weighs: 'contradiction',
        message:
          'the directory of n1 belongs to another cluster: name shop, ' +
          'not lab as recorded by the configuration.',
      },
    ]);
  });

  test('is described as a newly provisioned cluster only if it comes from the store', () => {
    const sets = [found('backup', 'backup B'), found('store', 'the store')];
    const { problems } = identify(evidence({ configured, sets, markers: [] }));
    expect(problems.map(({ message }) => message.includes('newly provisioned'))).toEqual([false, true]);
  });
});
