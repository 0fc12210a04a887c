import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import type { RestateClient } from '../../../src/engines/restate/client/client.ts';
import { askTables, readReplicas } from '../../../src/engines/restate/client/sql.ts';

/** The reply of a Restate 1.7 node to `SELECT * FROM partition_state`, for two partitions on three nodes. */
const RECORDED = readFileSync(new URL('../../support/restate/partitionState.arrow', import.meta.url));

test('decodes a recorded table, with 64-bit numbers as bigints and missing values omitted', async () => {
  const client = {
    ask: async () => ({ status: 'ALIVE', cluster_name: 'c', roles: [], metadata_server_status: 'MEMBER' }),
    // A single stream, split in the middle of a message.
    askAll: async () => [{ encoded: RECORDED.subarray(0, 1_000) }, { encoded: RECORDED.subarray(1_000) }],
  } as unknown as RestateClient;
  const looks = await readReplicas((text) => askTables(client, ['http://n1'], text));
  expect(looks?.map(({ partitionId, node }) => [partitionId, node.id])).toEqual([
    [0, 1],
    [0, 3],
    [1, 1],
    [1, 2],
  ]);
  expect(looks?.[0]).toEqual({
    partitionId: 0,
    node: { id: 1, generation: 2 },
    leads: true,
    replay: 'active',
    appliedLsn: 69n,
    durableLsn: 0n,
    leaderEpoch: 2n,
    schemaVersion: 1,
  });
});
