import { expect, test } from 'vitest';
import { listUnconfigured } from '../../../../src/engines/metastore/memberList/configured.ts';
import { placeMembers } from '../../../../src/engines/metastore/newCluster/plan.ts';

const toVoters = (hosts: string[]) =>
  hosts.map((address, index) => ({ name: `server.${index + 1}`, address }));

test.each([
  [['a', 'b', 'c'], []],
  [['a', 'b', 'c', 'd'], ['d']],
  [['a', 'b', 'd'], ['d']],
  [['0.0.0.0', 'b', 'c'], []],
  [['peer-a', 'peer-b', 'peer-c'], []],
])('among the voters %j, the configuration lacks %j', (hosts, missing) => {
  const metaStore = { kind: 'zookeeper', url: 'zk://a:2181,b:2181,c:2181/logs' };
  expect(
    listUnconfigured(metaStore as never, toVoters(hosts), { isRecorded: false }).map(
      ({ address }) => address,
    ),
  ).toEqual(missing);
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
