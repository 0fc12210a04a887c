import { type ServerId, serverId } from '../../../../src/core/ids.ts';
import type { Generation } from '../../../../src/core/native/generation.ts';
import { systemClock } from '../../../../src/system/machine.ts';
import { logServerContract } from '../../../support/contract/logServer.ts';
import { CLUSTER, GENERATION, random } from '../../../support/contract/logServerWorld.ts';
import { MemoryLogServer } from '../../../support/memory/logServer.ts';

logServerContract('memory', async () => {
  const servers = new Map<ServerId, MemoryLogServer>();
  const create = (name: string, generation?: Generation): MemoryLogServer => {
    const server = new MemoryLogServer({
      serverId: serverId(name),
      clusterId: CLUSTER,
      location: `region/${name}`,
      connect: (id) => servers.get(id),
      clock: systemClock,
      random,
      ...(generation && { generation }),
    });
    servers.set(server.serverId, server);
    return server;
  };
  const admitted = ['s1', 's2', 's3'].map((name) => create(name, GENERATION));
  return { servers: admitted, fresh: create('s4'), stop: async () => {} };
});
