import { test } from 'vitest';
import { checkRecovery, killedAfter } from '../../../support/hosts/recovery.ts';
import { describeWith } from '../../../support/programs.ts';

describeWith(['hosts', 'etcd', 'zookeeper'], 'force-new-cluster is repeated after it was killed', () => {
  const etcd = { settings: 'flags', survivor: 'runs', replacement: 'bare' } as const;
  test.each([2, 7])('etcd, at ssh call %i', async (calls) => {
    await checkRecovery('etcd', 4, killedAfter(calls, 'repeat'), etcd);
  });

  test.each([2, 6])('ZooKeeper, at ssh call %i', async (calls) => {
    await checkRecovery('zookeeper', 4, killedAfter(calls, 'repeat'), {
      survivor: 'runs',
      replacement: 'bare',
    });
  });
});
