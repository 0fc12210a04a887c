import { expect, test } from 'vitest';
import { readObservers } from '../../../../src/engines/metastore/zookeeper/observers.ts';

const SERVERS = `server.1=zk1:2888:3888:participant;2181
server.2=zk2:2888:3888
# server.3=old:2888:3888:observer
server.4=zk4:2888:3888:observer;0.0.0.0:2181
server.5=[fd00::5]:2888:3888:observer
`;
const OBSERVERS = [
  { myid: 4, host: 'zk4' },
  { myid: 5, host: 'fd00::5' },
];

test('finds the observers in a static and in a dynamic configuration', async () => {
  expect(await readObservers(SERVERS, async () => undefined)).toEqual(OBSERVERS);
  const read = async (path) => (path === '/conf/zoo.cfg.dynamic.1' ? SERVERS : undefined);
  expect(await readObservers('dynamicConfigFile=/conf/zoo.cfg.dynamic.1\n', read)).toEqual(OBSERVERS);
});
