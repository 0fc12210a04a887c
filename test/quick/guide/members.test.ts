import { expect, test } from 'vitest';
import { assess } from '../../../src/commands/assess/native.ts';
import { fitting, NO_ANSWERS } from '../../../src/guide/choose.ts';
import { holds } from '../../../src/guide/conditions.ts';
import type { MetaStoreHealth } from '../../../src/log/metaStore.ts';
import { TestCluster } from '../../support/cluster.ts';
import { shippedPlaybooks } from '../../support/playbooks.ts';
import { operationsOn } from '../../support/recovery.ts';

const playbooks = [...shippedPlaybooks().values()];
const MEMBER_LOST = 'metastore-member-lost';

type Member = MetaStoreHealth['members'][number];

// A member that etcd does not list may have the data of an old cluster, so the operator must not start it.
test.each<[string, string, Partial<Member>, string | undefined, string | undefined]>([
  ['etcd', 'is down', { state: 'unreachable' }, MEMBER_LOST, 'member'],
  ['etcd', 'is not listed', { state: 'unreachable', isMember: false }, MEMBER_LOST, 'add'],
  ['etcd', 'has never started', { id: '', state: 'unreachable' }, MEMBER_LOST, 'add'],
  ['etcd', 'is a learner', { isVoter: false }, MEMBER_LOST, 'add'],
  ['etcd', 'is in another cluster', { clusterId: '2' }, 'metastore-split', 'force'],
  ['zookeeper', 'is down', { state: 'unreachable' }, MEMBER_LOST, 'member'],
  ['zookeeper', 'is an observer', { isVoter: false }, undefined, undefined],
])('assess and guide agree on the remedy if a member of %s %s', async (kind, _, changed, playbook, step) => {
  const cluster = await TestCluster.start();
  const member = (id: string): Member => ({ id, endpoint: id, state: 'ok', clusterId: '1' });
  const members = [member('m1'), member('m2'), { ...member('m3'), ...changed }];
  const metaStore = Object.assign(cluster.metaStore, {
    description: { kind, endpoints: [] },
    health: async () => ({ health: 'degraded', members }),
  });
  const assessment = await assess(operationsOn(cluster, { metaStore }));
  const [proposed] = fitting(playbooks, assessment).filter(({ severity }) => severity !== 'planned');
  expect([assessment.next?.playbook, proposed?.id]).toEqual([playbook, playbook]);
  const first = proposed?.steps.find(({ when }) => !when || holds(when, { assessment, ...NO_ANSWERS }));
  expect(first?.id).toBe(step);
});
