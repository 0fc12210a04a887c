import { expect, it } from 'vitest';
import type { ExtendRequest, Segment } from '../../../src/core/restate/values.ts';
import type { RestateCluster } from '../../../src/engines/restate/cluster.ts';
import { encodeChains } from '../../../src/engines/restate/format/encode.ts';
import { awaitServing } from '../../../src/lab/sandbox/restate/up.ts';
import { realClock } from '../../support/realClock.ts';
import { REPLICATION, segment } from '../../support/restate/evidence.ts';

it('a new Restate sandbox is ready only when a node that joined late has its share of the partition and the log', async () => {
  const ident = { status: 'ALIVE', node: { id: 1, generation: 1 }, metadataServer: 'MEMBER' };
  const leader = { partitionId: 0, leads: true, replay: 'active' };
  const looks = [[leader], [leader, { ...leader, leads: false, replay: 'catchingUp' }]];
  const chain = [{ ...segment(0, 0, 1n), nodeset: [1, 2] } as Segment];
  const asked: ExtendRequest[] = [];
  const chains = () => ({ version: 1, logs: new Map([[0, chain]]), defaultReplication: REPLICATION });
  const cluster = {
    observe: async () => [1, 2, 3].map(() => ({ answer: { kind: 'answered', ident } })),
    replicas: async () => looks.shift() ?? [leader, { ...leader, leads: false }],
    registers: { get: async () => ({ version: 1, bytes: encodeChains(chains()) }) },
    sealAndExtend: async (request: ExtendRequest) => {
      expect(looks).toEqual([]);
      asked.push(request);
      chain.push(segment(0, 1, 5n));
    },
  } as unknown as RestateCluster;
  await awaitServing({ clock: realClock, signal: new AbortController().signal }, cluster, {
    nodes: 3,
    partitions: 1,
  });
  expect(asked).toMatchObject([{ logId: 0, replication: REPLICATION }]);
});
