import { expect, test } from 'vitest';
import { listUnconfigured } from '../../../../src/engines/metastore/memberList/configured.ts';
import { placeMembers } from '../../../../src/engines/metastore/newCluster/plan.ts';

const toVoters = (hosts: string[]) =>
  hosts.map((address, index) => ({ name: `server.${index + 1}`, address }));

test.each([
  [['a', 'b', 'c'], []],
  [['a', 'b', 'c', 'd'], ['d']],
  [['a', 'b', 'c', 'c'], ['c']],
  [['a', 'b', 'd'], ['d']],
  [['0.0.0.0', 'b', 'c'], []],
  [
    ['peer-a', 'peer-b', 'peer-c'],
    ['peer-a', 'peer-b', 'peer-c'],
  ],
])('among the voters %j, the configuration lacks %j', (hosts, missing) => {
  const metaStore = { kind: 'zookeeper', url: 'zk://a:2181,b:2181,c:2181/logs' };
  expect(
    listUnconfigured(metaStore as never, toVoters(hosts), { isRecorded: false }).map(
      ({ address }) => address,
    ),
  ).toEqual(missing);
});

test.each([
  [['a', 'b', 'd'], ['d']],
  [['0.0.0.0', 'b', 'c'], []],
  [['peer-a', 'peer-b', 'peer-c'], []],
  [['peer-a', 'peer-b', 'peer-d'], ['peer-d']],
])('among the voters %j with configured ids and hosts, the configuration lacks %j', (hosts, missing) => {
  const members = ['a', 'b', 'c'].map((name, at) => ({
    name,
    address: `${name}:2181`,
    host: `peer-${name}`,
    myid: at + 1,
  }));
  const metaStore = { kind: 'zookeeper', url: 'zk://a:2181,b:2181,c:2181/logs', members };
  const unconfigured = listUnconfigured(metaStore as never, toVoters(hosts), { isRecorded: false });
  expect(unconfigured.map(({ address }) => address)).toEqual(missing);
});

test('a running server whose data was not read needs a consent, even if a copy was passed', () => {
  const names = ['a', 'b', 'c', 'd', 'e'];
  const running = ['a', 'd'];
  const { hostStates } = placeMembers(
    {
      engine: 'zookeeper',
      growTo: 5,
      members: names.map((name) => ({
        name,
        clientUrl: name,
        peerUrl: name,
        peers: [],
        state: running.includes(name) ? 'alone' : 'silent',
      })),
      hosts: names.map((name) => ({ name, state: 'unchecked' })),
      serving: [],
      chosen: { origin: 'data directory', name: '/copy' },
      data: new Map(running.map((name) => [name, { kind: 'inaccessible' }])),
      digests: [],
    } as never,
    'survivor',
  );
  expect(hostStates.filter(({ risk }) => risk === 'unread').map(({ name }) => name)).toEqual(running);
});

test('a new ensemble is refused if its servers are no majority of the voters in their settings', () => {
  const names = ['a', 'b', 'c'];
  const place = (voters: string[]) => () =>
    placeMembers(
      {
        engine: 'zookeeper',
        growTo: 3,
        members: names.map((name) => ({ name, clientUrl: name, peerUrl: name, state: 'silent', peers: [] })),
        hosts: names.map((name) => ({
          name,
          state: name === 'c' ? 'down' : 'ready',
          voters: toVoters(voters),
        })),
        serving: [],
        data: new Map(),
        digests: [],
      } as never,
      'empty',
    );
  expect(place(names)).not.toThrow();
  expect(place([...names, 'd'])).toThrow('list 4 voters, so a and b would have no quorum');
});
