import { expect, test } from 'vitest';
import { SCHEMA } from '../../../../src/core/restate/values.ts';
import type { RestateClient } from '../../../../src/engines/restate/client/client.ts';
import { readCaches } from '../../../../src/engines/restate/client/nodes.ts';

/**
 * A node whose schema is in an unknown encoding. Each request sees the next of `versions`, and the last one
 * stays.
 */
function nodeWithSchema(versions: number[]): RestateClient {
  const ask = async (_: string, { method, request }: { method: string; request?: { kind: string } }) => {
    if (request !== undefined && request.kind !== 'SCHEMA') return { encoded: new Uint8Array() };
    const version = versions.length > 1 ? versions.shift() : versions[0];
    return method.endsWith('GetIdent')
      ? { metadata_server_status: 'MEMBER', schema_version: version }
      : { encoded: Uint8Array.of(0x7f, version ?? 0) };
  };
  return { ask } as unknown as RestateClient;
}

test.each([
  ['is kept with the version that the node reports', [7], 7],
  ['is read again if it changes during the read', [7, 7, 8], 8],
])('a cached schema in an unknown encoding %s', async (_, versions, version) => {
  const caches = await readCaches(nodeWithSchema(versions), 'http://n1');
  expect(caches.get(SCHEMA)).toEqual({ version, bytes: Uint8Array.of(0x7f, version) });
});

test('a node that never had a schema reports none', async () => {
  expect((await readCaches(nodeWithSchema([0]), 'http://n1')).size).toBe(0);
});
