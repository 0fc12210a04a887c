import { describe, expect, test } from 'vitest';
import type { RegisterValue } from '../../../../src/core/registerSet.ts';
import { SCHEMA } from '../../../../src/core/restate/values.ts';
import { encodeMessage } from '../../../../src/engines/restate/format/bilrost.ts';
import { integer, message } from '../../../../src/engines/restate/format/bilrostLayout.ts';
import { decodeSet } from '../../../../src/engines/restate/format/decode.ts';
import { registerValue } from '../../../../src/engines/restate/format/encode.ts';
import {
  listWithoutJsonSchemas,
  withJsonSchemas,
} from '../../../../src/engines/restate/format/jsonSchemas.ts';
import { decodeSchema, encodeSchema } from '../../../../src/engines/restate/format/schemaRegister.ts';
import {
  listSubscriptions,
  withPaused,
  withResumed,
} from '../../../../src/engines/restate/format/subscriptions.ts';
import { inflate } from '../../../../src/engines/restate/format/zstandard.ts';
import { resolveMapping } from '../../../../src/engines/restate/restore/copyMapping.ts';
import { isolateRegisters, listEndpoints } from '../../../../src/engines/restate/restore/copySchema.ts';
import { ENCODINGS, recordedSchema } from '../../../support/restate/recordedSchemas.ts';

test('the compact encoding is written exactly as Restate writes it', () => {
  const { bytes } = recordedSchema('compact', 'stored');
  expect(inflate(encodeSchema(decodeSchema(bytes)).subarray(1))).toEqual(
    Buffer.from(inflate(bytes.subarray(1))),
  );
});

test('a layout keeps the fields that it does not name, whatever their type', () => {
  const layout = message({ known: [3, integer] });
  const bytes = encodeMessage([
    [1, { fixed32: 7 }],
    [2, { fixed64: Buffer.alloc(8, 1) }],
    [3, 0],
    [9, 2],
    [9, 1],
  ]);
  expect(layout.encode(layout.decode(bytes))).toEqual(bytes);
});

const findReport = (schema) =>
  schema.deployments_v2.flatMap(({ services = [] }) => services).find(({ name }) => name === 'report');
const findTypedHandler = ({ bytes }: RegisterValue) =>
  findReport(decodeSchema(bytes)).handlers.find(({ name }) => name === 'yearly');

describe.each(ENCODINGS)('deployments in the encoding %s', (encoding) => {
  const stored = recordedSchema(encoding, 'stored');
  const logged = recordedSchema(encoding, 'logged');

  test('get a higher version, and no other change', () => {
    const content = { kind: 'lifted' as const, value: stored };
    const { version, bytes } = registerValue({ key: SCHEMA, version: 1_800_000_000, content, from: '' });
    expect(version).toBe(1_800_000_000);
    expect(decodeSchema(bytes)).toEqual({ ...decodeSchema(stored.bytes), version: 1_800_000_000n });
  });

  test('have a subscription that can be paused and resumed', () => {
    const [{ subscription }] = listSubscriptions(stored.bytes);
    expect(subscription).toMatchObject({
      id: 'sub_13ags9XuELjm1a5OfGOJkHf',
      group: 'billing',
      topic: 'orders',
    });
    const offsets = [{ partition: 1, offset: 8n }];
    const paused = withPaused(stored.bytes, [{ ...subscription, offsets }]);
    expect(listSubscriptions(paused)).toMatchObject([{ isPaused: true, subscription: { offsets } }]);
    const newId = subscription.id.replace(/.$/, '0');
    expect(listSubscriptions(withResumed(paused, [{ ...subscription, newId }]))).toMatchObject([
      { isPaused: false, subscription: { id: newId, group: subscription.group } },
    ]);
    expect(decodeSchema(withResumed(paused, [subscription]))).toEqual(decodeSchema(stored.bytes));
  });

  test('are mapped for a copy, which keeps no address and no credential of the original', () => {
    const { set } = decodeSet('backup', 'the base', new Map([[SCHEMA, stored]]));
    const arn = 'arn:aws:lambda:eu-west-1:123456789012:function';
    const mapping = resolveMapping(set, {
      deployments: [
        ['http://127.0.0.1:22090', 'http://copy.test'],
        [`${arn}:shop:1`, `${arn}:copy:1`],
      ],
      kafkaClusters: [['events', 'copy.test:9092']],
    });
    const copy = isolateRegisters(set, mapping, 1);
    const { deployments, kafkaClusters } = listEndpoints(copy);
    expect(deployments.map(({ from }) => from).sort()).toEqual([`${arn}:copy:1`, 'http://copy.test/']);
    expect(kafkaClusters).toEqual([{ id: 'events-copy', from: 'copy.test:9092' }]);
    const register = copy.registers.get(SCHEMA);
    expect(Buffer.from(register.bytes).toString()).not.toMatch(/127\.0\.0\.1|acme|role\/production/);
    expect(findTypedHandler(register)).toEqual(findTypedHandler(stored));
  });

  test.each(ENCODINGS)('get the JSON schemas that the log omits from a backup in %s', (other) => {
    expect(listWithoutJsonSchemas(logged)).toHaveLength(1);
    const completed = withJsonSchemas(logged, [undefined, logged, recordedSchema(other, 'stored')]);
    expect(listWithoutJsonSchemas(completed)).toEqual([]);
    expect(findTypedHandler(completed)).toEqual(findTypedHandler(stored));
  });

  test('do not get the JSON schemas of another revision of the service', () => {
    const other = decodeSchema(stored.bytes);
    findReport(other).revision = 2n;
    expect(withJsonSchemas(logged, [{ version: 6, bytes: encodeSchema(other) }])).toBe(logged);
  });
});
