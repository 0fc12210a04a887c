import { expect, test } from 'vitest';
import type { Segment } from '../../../../src/core/native/chain.ts';
import { isDescribedBy, toSegment } from '../../../../src/core/native/descriptor.ts';
import { World } from '../../../support/evidence.ts';

const descriptor = new World(3).genesis('A');
const [member] = descriptor.nodeset;
if (member === undefined) throw new Error('an empty nodeset');

test('matches a segment to its descriptor, ignoring the fields that only the chain records', () => {
  const segment: Segment = {
    ...toSegment(descriptor),
    end: 9n,
    snapshotRequired: true,
    loss: { from: 7n, fencedOutside: [], reason: '' },
    lost: [{ from: 1n, to: 2n }],
    copies: [member],
    kind: 'archive',
    archive: { repositoryId: '', manifest: '', spans: [] },
  };
  expect(isDescribedBy(segment, descriptor)).toBe(true);
  const { sequencer: _, ...rebuilt } = segment;
  expect(isDescribedBy(rebuilt, descriptor)).toBe(true);
  expect(isDescribedBy({ ...segment, start: 1n }, descriptor)).toBe(false);
  expect(isDescribedBy({ ...segment, nodeset: [member] }, descriptor)).toBe(false);
});
