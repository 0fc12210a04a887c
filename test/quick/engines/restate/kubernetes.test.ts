import type { Socket } from 'node:net';
import type { V1Pod } from '@kubernetes/client-node';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { KubernetesControl } from '../../../../src/config/config.ts';
import type { KubernetesApi } from '../../../../src/engines/hosts/kubernetes/api.ts';
import { KubernetesDriver } from '../../../../src/engines/hosts/kubernetes/driver.ts';
import { PortForwards } from '../../../../src/engines/hosts/kubernetes/portForward.ts';
import { DriverNodeControl } from '../../../../src/engines/restate/nodes/driverNodeControl.ts';
import { observeRestate } from '../../../../src/engines/restate/observe/observe.ts';
import { silentReporter } from '../../../../src/system/ports.ts';
import { findOpenListeners, HAS_OTHER_ACCOUNT } from '../../../support/otherAccount.ts';
import { standingCluster } from '../../../support/restate/standingCluster.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

const TARGET = { kind: 'kubernetes', namespace: 'shop' } as KubernetesControl;
const NODE = { name: 'n3', address: 'http://n3/', dataDir: '/restate-data/n3' };

/** Plans while the pod of n3 is not running, and while its helper pod stays as given. */
async function observeWith(helper: V1Pod) {
  const clock = new VirtualClock();
  const began = clock.now();
  const notes: string[] = [];
  const deleted: V1Pod[] = [];
  const created = { metadata: { name: 'helper' }, ...helper };
  const api = {
    pod: async (name: string) =>
      name === 'helper' ? created : { metadata: { name }, spec: { containers: [{ name: 'restate' }] } },
    createPod: async () => created,
    deletePod: async (pod: V1Pod) => void deleted.push(pod),
  } as unknown as KubernetesApi;
  const context = { clock, reporter: { ...silentReporter, note: (text: string) => void notes.push(text) } };
  const processControl = new DriverNodeControl([NODE], {
    ...context,
    driver: new KubernetesDriver({ ...context, api, target: TARGET }),
    watch: { answers: async () => false },
    defaultDataDir: () => '/restate-data',
    stopUnreachable: async () => {},
  });
  const cluster = standingCluster({ held: { 1: [], 2: [] }, tail: 1n });
  const extra = { useRepository: false, backups: [], dataDirs: [], stated: { nodes: [] } };
  const { damaged } = await observeRestate({ name: 'lab', cluster, processControl }, extra);
  expect(deleted).toEqual([created]);
  return { problems: damaged.join(' '), notes, waitedMs: clock.now() - began };
}

function unschedulable(message: string): V1Pod {
  const condition = { type: 'PodScheduled', status: 'False', reason: 'Unschedulable', message };
  return { status: { phase: 'Pending', conditions: [condition] } };
}

describe('a helper pod that stays Pending', () => {
  test.each([
    '0/3 nodes are available: 1 node(s) had untolerated taint, 2 node(s) had volume node affinity conflict',
    "0/2 nodes are available: 2 node(s) didn't match PersistentVolume's node affinity",
  ])('is given up early, and the plan says why: %s', async (message) => {
    const { problems, waitedMs } = await observeWith(unschedulable(message));
    expect(problems).toContain('Cannot read the directory of n3');
    expect(problems).toContain(message);
    expect(waitedMs).toBeLessThan(30_000);
  });

  test('is given up early if it is bound to a machine that is down', async () => {
    const pinned = { spec: { nodeName: 'worker-3', containers: [] }, status: { phase: 'Pending' } };
    const { problems, waitedMs } = await observeWith(pinned);
    expect(problems).toContain('the kubelet of worker-3 has not accepted it');
    expect(waitedMs).toBeLessThan(30_000);
  });

  test('is awaited, with a note, if an autoscaler could make room for it', async () => {
    const { notes, waitedMs } = await observeWith(unschedulable('3 Insufficient cpu'));
    expect(notes).toEqual([expect.stringContaining('Insufficient cpu')]);
    expect(waitedMs).toBeGreaterThan(120_000);
  });
});

test('forwards the configured address of a node to its pod after the pod has got another IP address', async () => {
  const pod = (name: string, ip: string) => ({ metadata: { name }, status: { podIPs: [{ ip }] } });
  const api = { isAllowed: async () => true, pods: async () => [pod('n1', '127.0.0.9')] };
  const nodes = [{ name: 'n1', address: 'http://127.0.0.2:5122' }];
  const forwards = new PortForwards(api as unknown as KubernetesApi, nodes, new VirtualClock());
  const [former, current] = await Promise.all([
    forwards.resolve('http://127.0.0.2:5122'),
    forwards.resolve('http://127.0.0.9:5122'),
  ]);
  await forwards.close();
  expect(former).toBeDefined();
  expect(former).toBe(current);
});

test.skipIf(!HAS_OTHER_ACCOUNT)(
  'forwards the connections of this user, and none of another account',
  async () => {
    let streams = 0;
    const forward = async (_pod: string, _port: number, socket: Socket) => {
      streams += 1;
      socket.on('data', () => socket.writable && socket.end('HTTP/1.0 200 OK\r\n\r\nsecret'));
      return { on: () => {}, terminate: () => {} };
    };
    const api = { isAllowed: async () => true, forward };
    const nodes = [{ name: 'n1', address: 'http://n1:5122' }];
    const forwards = new PortForwards(api as unknown as KubernetesApi, nodes, new VirtualClock());
    onTestFinished(() => forwards.close());
    const url = new URL((await forwards.resolve('http://n1:5122')) ?? '');
    expect(await findOpenListeners([url.host])).toEqual([]);
    expect(await (await fetch(url)).text()).toBe('secret');
    expect(streams).toBe(1);
  },
);
