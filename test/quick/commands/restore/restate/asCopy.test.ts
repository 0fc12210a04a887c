import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { Options } from '../../../../../src/cli/options.ts';
import { parseCopyRequest } from '../../../../../src/commands/restore/job.ts';
import type { FoundSet } from '../../../../../src/core/restate/sets.ts';
import { SCHEMA } from '../../../../../src/core/restate/values.ts';
import type { RestateContext } from '../../../../../src/engines/restate/context.ts';
import {
  decodeValue,
  encodeFlexbuffers,
  formatJson,
} from '../../../../../src/engines/restate/format/flexbuffers.ts';
import { resolveMapping } from '../../../../../src/engines/restate/restore/copyMapping.ts';
import { isolateRegisters } from '../../../../../src/engines/restate/restore/copySchema.ts';
import { assertOwnDestination } from '../../../../../src/engines/restate/restore/destination.ts';
import { listUsedAddresses } from '../../../../../src/engines/restate/restore/usedAddresses.ts';
import { SampleArchive } from '../../../../support/restate/sampleArchive.ts';

const http = (id: string, address: string) => ({
  id,
  ty: { Http: { address, protocol_type: 'BidiStream', http_version: 'HTTP/2.0', auth: { token: 'prod' } } },
  delivery_options: { additional_headers: { authorization: 'prod' } },
});
const ARN = 'arn:aws:lambda:eu-west-1:1:function';
const withSchema = (bytes: Uint8Array) =>
  ({ registers: new Map([[SCHEMA, { version: 5, bytes }]]) }) as unknown as FoundSet;
const ORIGINAL = withSchema(
  encodeFlexbuffers({
    version: 5n,
    deployments_v2: [
      http('dp_1', 'http://user:secret@prod-1:9080/'),
      http('dp_2', 'http://prod-2:9080/'),
      { id: 'dp_3', ty: { Lambda: { arn: `${ARN}:prod:1`, assume_role_arn: 'prod' } } },
    ],
    kafka_clusters: [
      { name: 'k', properties: { 'bootstrap.servers': 'prod:9092', 'sasl.password': 'prod' } },
    ],
    subscriptions: [
      [
        'sub_1',
        {
          id: 'sub_1',
          source: { Kafka: { cluster: 'k', topic: 'orders' } },
          metadata: { 'group.id': 'prod', 'bootstrap.servers': 'prod:9092' },
        },
      ],
    ],
    of_a_later_version: 'prod',
  }),
);

function copy(options: object, old = ORIGINAL) {
  const request = parseCopyRequest(new Options({ asCopy: true, ...options }));
  const mapping = resolveMapping(old, request ?? { deployments: [], kafkaClusters: [] });
  const decoded = decodeValue(
    isolateRegisters(old, mapping, 1).registers.get(SCHEMA)?.bytes ?? Uint8Array.of(),
  );
  return { mapping, text: decoded.ok ? formatJson(decoded.value) : '' };
}

const EMPTY = { version: 5, deployments_v2: [], subscriptions: [], kafka_clusters: [] };

test('a copy has no deployments and no subscriptions by default, and its plan shows no password', () => {
  const { mapping, text } = copy({});
  expect(JSON.parse(text)).toEqual(EMPTY);
  expect(mapping.deployments[0]).toEqual({ id: 'dp_1', from: 'http://prod-1:9080/' });
});

test('mapped entries keep no address, credential or consumer group of the original', () => {
  const { text } = copy({
    mapDeployment: ['http://prod-1:9080=http://test:1/a?b=c', `dp_3=${ARN}:test:2`],
    mapKafka: ['k=test:9092,test:9093'],
  });
  expect(text).not.toContain('prod');
  expect(JSON.parse(text)).toMatchObject({
    deployments_v2: [
      { id: 'dp_1', ty: { Http: { address: 'http://test:1/a?b=c' } } },
      { id: 'dp_3', ty: { Lambda: { arn: `${ARN}:test:2` } } },
    ],
    kafka_clusters: [{ name: 'k-copy', properties: { 'bootstrap.servers': 'test:9092,test:9093' } }],
    subscriptions: [['sub_1', { source: { Kafka: { cluster: 'k-copy', topic: 'orders' } } }]],
  });
});

test.each([
  [{ mapDeployment: ['dp_1'] }, /OLD=NEW/],
  [{ mapDeployment: ['dp_9=http://test'] }, /does not have dp_9\. It has dp_1 \(http:\/\/prod-1/],
  [{ mapDeployment: ['dp_1=http://PROD-2:9080'] }, /the original cluster uses/],
  [{ mapDeployment: ['dp_1=test:9080'] }, /begins with http/],
  [{ mapDeployment: ['dp_3=http://test'] }, /needs an ARN/],
  [{ mapDeployment: ['dp_1=http://a', 'dp_1=http://b'] }, /mapped to both/],
  [{ mapDeployment: ['dp_1=http://user:secret@test'] }, /must not contain a password/],
  [{ mapKafka: ['k=test:1,prod:9092'] }, /the original cluster uses/],
  [{ mapKafka: ['k=test'] }, /host:port/],
  [{ asCopy: false, mapKafka: ['k=test:1'] }, /only with --as-copy/],
])('rejects %j', (options, message) => {
  expect(() => copy(options)).toThrow(message);
});

test('rejects an address that only another backup of the original has', async () => {
  const backups = (await SampleArchive.filled()).sets();
  const owner = { name: 'shop', fingerprint: 99n };
  for (const address of ['http://newer:9080/', 'http://newest:9080/']) {
    const schema = encodeFlexbuffers({ version: 5n, deployments_v2: [http('dp_4', address)] });
    await backups.write(owner, withSchema(schema).registers, 'store');
  }
  const { addresses } = await listUsedAddresses(backups, Readable.from([owner]));
  const map = (to: string) =>
    resolveMapping(ORIGINAL, { deployments: [['dp_1', to]], kafkaClusters: [] }, [...addresses]);
  expect(() => map('http://newer:9080')).toThrow('or has used it');
  expect(map('http://test:9080').deployments[0]?.to).toBe('http://test:9080/');
});

test('deployments in an unknown encoding are left out, and cannot be mapped', () => {
  const unknown = withSchema(Uint8Array.of(99, 1, 2));
  expect(JSON.parse(copy({}, unknown).text)).toEqual(EMPTY);
  expect(() => copy({ mapDeployment: ['dp_1=http://test'] }, unknown)).toThrow(/cannot read/);
});

test('refuses nodes that would write their snapshots anywhere but to the destination of the copy', async () => {
  /** The two nodes report nothing at first, as nodes do that have only just joined. */
  const check = (found: (string | null)[], destination?: string) => {
    let now = 0;
    const clock = {
      now: () => now,
      sleep: async (): Promise<void> => {
        now += 10_000;
      },
    };
    const cluster = { snapshotDestinations: async () => (now === 0 ? [] : found) };
    const context = { cluster, clock } as unknown as RestateContext;
    return assertOwnDestination(context, { nodes: [1, 2], ...(destination && { destination }) });
  };
  await check(['s3://b/copy/', null], 's3://b/copy');
  await check([null, null]);
  await expect(check(['s3://b/copy', 's3://key:secret@b/prod'], 's3://b/copy')).rejects.toThrow(' b/prod,');
  await expect(check(['s3://b/prod', null])).rejects.toThrow('b/prod');
  await expect(check(['s3://b/copy'], 's3://b/copy')).rejects.toThrow('do not report');
});
