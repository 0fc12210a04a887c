import { expect, test } from 'vitest';
import { NO_DIFFERENCES } from '../../../src/engines/clusters/compareConfig.ts';
import { judgeMembers } from '../../../src/engines/doctor/recoveries.ts';

test.each([
  [[1], { state: 'ok' }],
  [[1, 2, 3], { state: 'failed', detail: expect.stringMatching(/server\.2.* and server\.3/) }],
])('compares the configuration with the servers %j in the settings of ZooKeeper', async (ids, check) => {
  const metaStore = { kind: 'zookeeper', url: 'zookeeper://z1:2181/vlog-dr' };
  const voters = ids.map((id) => ({ name: `server.${id}`, address: `z${id}` }));
  const admin = { kind: 'zookeeper', members: [{ name: 'm1' }], inspectHosts: async () => [{ voters }] };
  expect(await judgeMembers({ metaStore }, NO_DIFFERENCES, admin)).toMatchObject(check);
});
