import { expect, test } from 'vitest';
import { PortError } from '../../../../../src/core/errors.ts';
import { CHAINS, type ExtendRequest, NODES, type Segment } from '../../../../../src/core/restate/values.ts';
import type { RestateCluster } from '../../../../../src/engines/restate/cluster.ts';
import { encodeChains, encodeNodes } from '../../../../../src/engines/restate/format/encode.ts';
import { extendBehind, extendHalfSealed } from '../../../../../src/engines/restate/registers/extend.ts';
import { FINGERPRINT, node, REPLICATION, segment } from '../../../../support/restate/evidence.ts';

/**
 * Returns the extend requests for log 0 with this chain, on a three-node cluster whose third node is
 * unreachable.
 */
async function extensionsOf(chain: readonly Segment[]): Promise<ExtendRequest[]> {
  const nodes = [1, 2, 3].map((id) => node(id));
  const about = { version: 7, clusterName: 'lab', fingerprint: FINGERPRINT, features: [] };
  const registers = new Map([
    [NODES, { version: 7, bytes: encodeNodes({ ...about, nodes }, 1n) }],
    [CHAINS, { version: 7, bytes: encodeChains({ version: 7, logs: new Map([[0, chain]]) }) }],
  ]);
  const asked: ExtendRequest[] = [];
  const cluster = {
    registers: {
      get: async (key: string) => registers.get(key),
      proveWritable: async () => undefined,
      versions: async () => new Map([...registers].map(([key, { version }]) => [key, version])),
    },
    observe: async () => [
      ...[1, 2].map((id) => ({
        answer: { kind: 'answered', ident: { node: { id, generation: 1 } }, caches: registers },
      })),
      { answer: { kind: 'silent', reason: 'connection refused' } },
    ],
    sealAndExtend: async (request: ExtendRequest) => {
      asked.push(request);
    },
  };
  await extendHalfSealed(cluster as unknown as RestateCluster, 0);
  return asked;
}

const last = segment(0, 3, 100n);
const mark = { kind: 'sealed', index: 3, base: 140n } as const;
const likeTheLast = { logId: 0, replication: REPLICATION, nodeset: [1, 2], sequencer: 1 };

test('extends a log on the reachable nodes when its chain has no seal marker', async () => {
  expect(await extensionsOf([last])).toEqual([likeTheLast]);
});

test('extends a log that has a temporary seal marker from Restate', async () => {
  expect(await extensionsOf([last, { ...mark, permanent: false }])).toEqual([likeTheLast]);
});

test('does not extend a permanently sealed log', async () => {
  expect(await extensionsOf([last, { ...mark, permanent: true }])).toEqual([]);
});

/**
 * Simulates a cluster that seals the log on request, but adds its own segment on the nodeset `itsOwn` before
 * the requested segment can be added. This happens for the first `turns` requests.
 */
function quickCluster(itsOwn: readonly number[], turns: number) {
  let chain: readonly Segment[] = [last];
  let asked = 0;
  const cluster = {
    registers: {
      get: async () => ({ version: 7, bytes: encodeChains({ version: 7, logs: new Map([[0, chain]]) }) }),
    },
    sealAndExtend: async () => {
      asked += 1;
      if (asked > turns) return;
      chain = [...chain, { ...segment(0, 3 + asked, 100n + BigInt(asked)), nodeset: itsOwn } as Segment];
      const message = 'segment index found in metadata does not match expected 3!=4';
      throw new PortError('outcomeUnknown', { subject: 'restate SealAndExtendChain', message });
    },
  };
  return { cluster: cluster as unknown as RestateCluster, asked: () => asked };
}

const clock = { now: () => 0, sleep: async () => {} };
const onAll = { logId: 0, replication: REPLICATION, nodeset: [3, 1, 2], sequencer: 1 };

test('keeps a segment that Restate added first if it matches the request', async () => {
  const { cluster, asked } = quickCluster([1, 2, 3], 1);
  await extendBehind({ cluster, clock }, 3, onAll);
  expect(asked()).toBe(1);
});

test('seals and extends again if Restate added a segment on other nodes', async () => {
  const { cluster, asked } = quickCluster([1, 2], 2);
  await extendBehind({ cluster, clock }, 3, onAll);
  expect(asked()).toBe(3);
});

test('rethrows the error when the chain did not advance', async () => {
  const { cluster } = quickCluster([1, 2, 3], 1);
  await expect(extendBehind({ cluster, clock }, 4, onAll)).rejects.toThrow('does not match');
});

/** Simulates a cluster that fails the first `turns` requests and leaves the chain unchanged. */
function failingCluster(message: string, turns: number) {
  let asked = 0;
  const sealAndExtend = async () => {
    asked += 1;
    if (asked <= turns)
      throw new PortError('outcomeUnknown', { subject: 'restate SealAndExtendChain', message });
  };
  return { cluster: { ...quickCluster([], 0).cluster, sealAndExtend }, asked: () => asked };
}

const NO_TAIL = 'Insufficient nodes responded to GetLogletInfo requests, we cannot determine tail status';

test('retries if Restate could not find the tail of the sealed segment', async () => {
  const { cluster, asked } = failingCluster(NO_TAIL, 2);
  await extendBehind({ cluster, clock }, 3, onAll);
  expect(asked()).toBe(3);
});

test.each([
  ['gives up if Restate never finds the tail', NO_TAIL, 5],
  ['does not repeat a request that may still be running', 'Deadline exceeded', 1],
])('%s', async (_, message, tries) => {
  const { cluster, asked } = failingCluster(message, Infinity);
  await expect(extendBehind({ cluster, clock }, 3, onAll)).rejects.toThrow(message);
  expect(asked()).toBe(tries);
});
