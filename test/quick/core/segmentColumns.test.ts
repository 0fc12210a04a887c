import { expect, test } from 'vitest';
import { z } from 'zod';
import { logletIdSchema, positionSchema, sequencerSchema } from '../../../src/core/codec/common.ts';
import { columnsSchema } from '../../../src/core/codec/segmentColumns.ts';
import { LIMITS } from '../../../src/core/limits.ts';

const ID = '01MB6Q4KXTS72C9GQ6NX90WKKH';
const SEQUENCER = { serverId: 's1', incarnation: '1864e300-95aa-4bf0-a269-840d5c2eee25' };
const SCALARS = [
  null,
  true,
  0,
  7,
  -1,
  0.5,
  2 ** 53,
  '',
  '0',
  '01',
  '-1',
  '1\n',
  's1',
  's 1',
  ID,
  `8${ID.slice(1)}`,
  `${ID}0`,
  SEQUENCER.incarnation,
  `${SEQUENCER.incarnation}0`,
  String(2n ** 63n - 1n),
  String(2n ** 63n),
];
const ITEMS = [
  ...SCALARS.flatMap((value) => [
    value,
    [value],
    { serverId: 's1', other: value },
    ...['serverId', 'incarnation', 'stripes', 'other'].map((key) => ({ ...SEQUENCER, [key]: value })),
  ]),
  ...[0, LIMITS.nodesetSize, LIMITS.nodesetSize + 1].map((length) => Array(length).fill(0)),
  { ...SEQUENCER, stripes: [SEQUENCER] },
  { ...SEQUENCER, incarnation: [SEQUENCER.incarnation] },
  {},
];

const { shape } = columnsSchema;
const reference = z.number().int().min(0);
const members = z.array(reference).max(LIMITS.nodesetSize);

test.each([
  ['logletIds', shape.logletIds, z.array(logletIdSchema).min(1), ID],
  ['lengths', shape.lengths, z.array(positionSchema.nullable()), '1'],
  ['nodesets', shape.nodesets, z.array(members.min(1)), [0]],
  ['copies', shape.copies, z.array(members), []],
  ['sequencers', shape.sequencers, z.array(reference.nullable()), 0],
  ['details', shape.details, z.array(reference), 0],
  ['tables.sequencers', shape.tables.shape.sequencers, z.array(sequencerSchema), SEQUENCER],
])('the column %s accepts the same values as the schema of its items', (_, column, schema, valid) => {
  const values = [undefined, ...ITEMS.flatMap((item) => [item, [valid, item], [item, item], [item, valid]])];
  const acceptedBy = (one: z.ZodType) => values.filter((value) => one.safeParse(value).success);
  expect(acceptedBy(schema).length).toBeGreaterThan(0);
  expect(acceptedBy(column)).toEqual(acceptedBy(schema));
});
