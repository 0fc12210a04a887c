import { expect, test } from 'vitest';
import { PortError } from '../../../src/core/errors.ts';
import type { Call, RestateClient } from '../../../src/engines/restate/client/client.ts';
import { BuiltinStore } from '../../../src/engines/restate/registers/builtinStore.ts';
import { registersOfThree } from '../../support/restate/standingCluster.ts';

const ADDRESSES = ['n1', 'n2', 'n3'];
const IDENT = { status: 'ALIVE', cluster_name: 'c', roles: [], metadata_server_status: 'MEMBER' };

/**
 * A store whose nodes report the given statuses. It elects a leader after `electedAfter` status requests to
 * n1.
 */
function storeOf(statuses: readonly string[], electedAfter: number) {
  let looks = 0;
  const ask = async (address: string, { method }: Call) => {
    if (method.endsWith('/GetIdent')) return IDENT;
    if (address === 'n1' && method.endsWith('/Status')) looks += 1;
    const isElected = looks > electedAfter;
    if (method.endsWith('/Status')) {
      const status = statuses[ADDRESSES.indexOf(address)];
      const members = [{ key: 1 }, { key: 2 }, { key: 3 }];
      return {
        status: `MetadataServerStatus_${status}`,
        leader: isElected ? 1 : 0,
        configuration: status === 'MEMBER' ? { members } : null,
      };
    }
    if (!isElected) throw new PortError('unavailable', { subject: address, message: 'no leader' });
    return { value: { version: { value: 1 }, bytes: new Uint8Array(1) } };
  };
  return new BuiltinStore({ ask } as unknown as RestateClient, () => ADDRESSES);
}

test('waits for a majority to elect a leader, so that a restart is not reported as a loss', async () => {
  const store = storeOf(['MEMBER', 'STARTING_UP', 'AWAITING_PROVISIONING'], 3);
  const { health, members } = await store.health();
  expect(health).toBe('degraded');
  expect(members.map(({ isServing }) => isServing)).toEqual([undefined, false, false]);
});

test('reports the store as lost at once when only one member of three survives', async () => {
  const store = storeOf(['MEMBER', 'AWAITING_PROVISIONING', 'AWAITING_PROVISIONING'], 3);
  expect(await store.health()).toMatchObject({ health: 'lost' });
});

test.each([
  ['ignores an unreachable address that belongs to no member', [1, 2], 'ok'],
  ['counts an unreachable member', [1, 2, 3], 'degraded'],
  ['counts a member that was removed from the cluster', [1, 2, 4], 'degraded'],
])('the health of the store %s', async (_, ids, health) => {
  const ask = async (address: string, { method }: Call) => {
    if (address === 'http://n3') throw new PortError('unavailable', { subject: address, message: 'refused' });
    if (method.endsWith('/GetIdent')) return IDENT;
    const configuration = { members: ids.map((key) => ({ key })) };
    if (method.endsWith('/Status'))
      return { status: 'MetadataServerStatus_MEMBER', leader: 1, configuration };
    return { value: { version: { value: 7 }, bytes: registersOfThree().get('nodes_config')?.bytes } };
  };
  const addresses = ADDRESSES.map((name) => `http://${name}`);
  const store = new BuiltinStore({ ask } as unknown as RestateClient, () => addresses);
  expect(await store.health()).toMatchObject({ health });
});

test('provisions the oldest node, which every other node knows even if the oldest knows none of them', async () => {
  const provisioned: string[] = [];
  const ask = async (address: string, { method }: Call) => {
    if (method.endsWith('/Provision')) return provisioned.push(address);
    if (method.endsWith('/Status')) return { status: 'MetadataServerStatus_AWAITING_PROVISIONING' };
    if (method.endsWith('/GetIdent')) return IDENT;
    if (method.endsWith('/Put')) return {};
    throw new PortError('unavailable', { subject: address, message: 'it waits' });
  };
  const store = new BuiltinStore({ ask } as unknown as RestateClient, () => [
    'http://n3',
    'http://n2',
    'http://n1',
  ]);
  await store.fill(registersOfThree());
  expect(provisioned).toEqual(['http://n1']);
});
