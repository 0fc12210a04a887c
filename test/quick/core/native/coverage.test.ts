import { expect, test } from 'vitest';
import { serverId, storeId } from '../../../../src/core/ids.ts';
import { coverage } from '../../../../src/core/native/coverage.ts';
import { World } from '../../../support/evidence.ts';

test.each([
  { stores: ['retired'], why: [] },
  { stores: ['retired', 'in service'], why: ['silent'] },
  { stores: [], why: ['silent'] },
])(
  'with unknown rules, an unreachable server is ruled out as a host only if all its known stores (at least one) are retired: $stores',
  ({ stores, why }) => {
    const world = new World(1);
    world.silence('s1');
    const { nonWitnesses, canHost } = coverage({
      servers: world.observe().servers,
      oldStores: new Set(),
      retired: new Set([storeId('retired')]),
      storesOf: new Map([[serverId('s1'), new Set(stores.map(storeId))]]),
      damagedServers: new Set(),
      locations: new Map(),
      rules: undefined,
    });
    expect(nonWitnesses.map((one) => one.why)).toEqual(why);
    expect(canHost).toBe(why.length > 0);
  },
);
