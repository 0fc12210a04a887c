import { expect, test } from 'vitest';
import { assessRestate } from '../../../../../src/engines/assess/restate/assess.ts';
import type { NodeControl } from '../../../../../src/engines/restate/cluster.ts';
import { exists, standingCluster } from '../../../../support/restate/standingCluster.ts';
import { VirtualClock } from '../../../../support/virtualClock.ts';

test('assess wakes an idle sealed log with a no-op call, and does not report it as stuck', async () => {
  const standing = { held: { 1: [exists(1n, 9n)], 2: [exists(1n, 9n)], 3: [exists(1n, 9n)] }, tail: 10n };
  const open = standingCluster(standing);
  const cluster = { ...standingCluster({ ...standing, state: 'sealed' }) };
  cluster.answers = async () => {
    Object.assign(cluster, open);
    return { state: 'yes' };
  };
  const processControl = { controlledBy: 'operator', locations: [] } as unknown as NodeControl;
  const { findings, logs } = await assessRestate({
    name: 'lab',
    cluster,
    processControl,
    clock: new VirtualClock(),
  });
  expect(logs).toMatchObject([{ writable: true }]);
  expect(findings.map(({ code }) => code)).not.toContain('LOG_STUCK_SEALED');
});
