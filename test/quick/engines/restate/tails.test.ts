import { expect, test } from 'vitest';
import { PortError } from '../../../../src/core/errors.ts';
import { logId } from '../../../../src/core/ids.ts';
import type { RestateCluster } from '../../../../src/engines/restate/cluster.ts';
import type { RestateContext } from '../../../../src/engines/restate/context.ts';
import { describeUnconfirmed, findTail } from '../../../../src/engines/restate/observe/tails.ts';
import { exists, standingCluster } from '../../../support/restate/standingCluster.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

async function check(changes: (clock: VirtualClock, healthy: RestateCluster) => Partial<RestateCluster>) {
  const clock = new VirtualClock();
  const healthy = standingCluster({ held: { 1: [exists(1n, 9n)], 2: [exists(1n, 9n)] }, tail: 10n });
  const deps = { cluster: { ...healthy, ...changes(clock, healthy) } } as RestateContext;
  const tail = await findTail({ ...deps, clock }, { logId: logId('0') }, 30_000);
  return { ...tail, text: describeUnconfirmed(tail, 'ACCEPTS NO RECORDS') };
}

const unreachable = new PortError('unavailable', { subject: 'restate', message: 'connection refused' });

test.each<[string, Partial<RestateCluster>]>([
  ['the admin API is unreachable', { answers: async () => ({ state: 'unknown', detail: 'no admin API' }) }],
  ['no node reports the replicas', { replicas: async () => undefined }],
  ['the controller is unreachable', { findTail: () => Promise.reject(unreachable) }],
])('does not say that a log accepts no records when %s', async (_, changes) => {
  expect(await check(() => changes)).toMatchObject({
    writable: false,
    isUnknown: true,
    text: expect.stringMatching(/^COULD NOT BE CHECKED/),
  });
});

test('says that a log accepts no records when its partition fails the call', async () => {
  const { text } = await check(() => ({ answers: async () => ({ state: 'no', detail: 'calls time out' }) }));
  expect(text).toMatch(/^ACCEPTS NO RECORDS .*calls time out/);
});

test('keeps waiting while the replicas cannot be queried', async () => {
  const { writable } = await check((clock, healthy) => {
    const readyAt = clock.now() + 25_000;
    return { replicas: async () => (clock.now() < readyAt ? undefined : await healthy.replicas()) };
  });
  expect(writable).toBe(true);
});
