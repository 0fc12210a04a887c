import { readFileSync } from 'node:fs';
import { readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { connectTo } from '../../../../src/engines/restate/nodes/localEvidence.ts';
import { CliSandbox } from '../../../support/cli.ts';
import { FORCE, runWithOperator } from '../../../support/hosts/disaster.ts';
import { until } from '../../../support/hosts/host.ts';
import { describeWith } from '../../../support/programs.ts';
import { ControlPlane } from '../../../support/remote/controlPlane.ts';
import { IMAGE, PULL_SECRET, TestKubelet, TOLERATION } from '../../../support/remote/kubelet.ts';
import { output, succeeds } from '../../../support/remote/processes.ts';
import { namespaceObject } from '../../../support/remote/restateOnKubernetes.ts';

import { takeTurns } from '../../../support/rotation.ts';

const NAMESPACE = 'meta';
const PODS = ['etcd-0', 'etcd-1', 'etcd-2'];

/** The layout of etcd's own guide for Kubernetes: one command for all pods, which always says `new`. */
function statefulSet(ip: (pod: string) => string): object {
  const labels = { app: 'etcd' };
  const container = {
    name: 'etcd',
    image: IMAGE,
    command: [
      'sh',
      '-c',
      // All pods share one network, in which the kubelet gives each an address of its own.
      'exec etcd --name "$POD" --data-dir /data/etcd --wal-dir /data/wal \\\n' +
        '  --listen-client-urls http://$RESTATE_BIND_IP:2379 --advertise-client-urls http://$RESTATE_BIND_IP:2379 \\\n' +
        '  --listen-peer-urls http://$RESTATE_BIND_IP:2380 --initial-advertise-peer-urls http://$RESTATE_BIND_IP:2380',
    ],
    env: [
      { name: 'POD', valueFrom: { fieldRef: { fieldPath: 'metadata.name' } } },
      { name: 'ETCD_INITIAL_CLUSTER', value: PODS.map((pod) => `${pod}=http://${ip(pod)}:2380`).join(',') },
      { name: 'ETCD_INITIAL_CLUSTER_STATE', value: 'new' },
    ],
    volumeMounts: [{ name: 'data', mountPath: '/data' }],
  };
  const pod = { containers: [container], tolerations: [TOLERATION], imagePullSecrets: [PULL_SECRET] };
  const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
  return {
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: { name: 'etcd', namespace: NAMESPACE },
    spec: {
      replicas: PODS.length,
      serviceName: 'etcd',
      podManagementPolicy: 'Parallel',
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: pod },
      volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: claim }],
    },
  };
}

describeWith(['remote', 'etcd', 'etcdctl'], 'etcd in a StatefulSet', () => {
  let plane: ControlPlane;
  let kubelet: TestKubelet;
  let sandbox: CliSandbox;
  const url = (pod: string, port: number) => `http://${kubelet.ip(NAMESPACE, pod)}:${port}`;
  const etcdctl = (pod: string, ...args: string[]) =>
    output('etcdctl', ['--endpoints', url(pod, 2379), ...args], { PATH: process.env.PATH, ETCDCTL_API: '3' });
  const untilServing = () =>
    Promise.all(PODS.map((pod) => until(`${pod} to serve`, () => succeeds(etcdctl(pod, 'get', 'x')))));
  const run = (...args: string[]) =>
    sandbox.run([...args, '--config', sandbox.file('pods.yaml')], { env: plane.env, timeoutMs: 300_000 });

  async function must(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await run(...args);
    const logs = PODS.map((pod) => readFileSync(kubelet.log(NAMESPACE, pod), 'utf8').slice(-1_000));
    expect(code, [...logs, stdout, stderr].join('\n')).toBe(0);
    return stdout;
  }

  /**
   * kubectl's own wait compares the uid only once. If the StatefulSet replaces the pod just after that, it
   * waits for the deletion of the new pod.
   */
  async function replacePods(): Promise<void> {
    const listUids = async () =>
      (await plane.kubectl('-n', NAMESPACE, 'get', 'pods', '-o', 'jsonpath={..metadata.uid}')).split(' ');
    const old = await listUids();
    await plane.kubectl('-n', NAMESPACE, 'delete', 'pod', '--wait=false', ...PODS);
    await until('new pods', async () => !(await listUids()).some((uid) => old.includes(uid)));
  }

  beforeAll(async () => {
    plane = await ControlPlane.start();
    kubelet = new TestKubelet(plane);
    await kubelet.start();
    await plane.apply(
      namespaceObject(NAMESPACE),
      statefulSet((pod) => kubelet.ip(NAMESPACE, pod)),
    );
    sandbox = await CliSandbox.up('--servers', '3');
    await sandbox.must(0, 'sandbox', 'load', '--entries', '20', '--reconfigure-every', '10');
    await sandbox.must(0, 'sandbox', 'lose-metastore', '--stay-down');
    const metaStore = {
      kind: 'etcd',
      endpoints: PODS.map((pod) => url(pod, 2379)),
      members: PODS.map((name) => ({ name, clientUrl: url(name, 2379), peerUrl: url(name, 2380) })),
      processControl: { kind: 'kubernetes', automatic: true, namespace: NAMESPACE },
    };
    await writeFile(
      sandbox.file('pods.yaml'),
      stringify({ ...parse(await sandbox.text('vlog-dr.yaml')), metaStore }),
    );
    await untilServing();
    await must('rebuild-metastore', '--from-loglets', '--old-metastore-destroyed', '--apply', '--yes');
  });

  afterAll(async () => {
    await sandbox?.down();
    await kubelet?.stop();
    await plane?.stop();
  });

  const hasTurn = takeTurns('the control of pods', 2);

  test.runIf(hasTurn())(
    'two lost volumes are recovered from the third, and the StatefulSet is not changed',
    async () => {
      const { checks } = JSON.parse((await run('doctor', '--json')).stdout);
      expect(checks.find(({ check }) => check.startsWith('Stopping'))).toMatchObject({
        state: 'ok',
        detail: expect.stringContaining('Kubernetes'),
      });
      await etcdctl('etcd-1', 'put', '/other', 'value');
      // A member records that a write is committed only together with the next one.
      await etcdctl('etcd-1', 'put', '/next', 'value');
      // The survivor restarts too, so it answers no request, and its data must be read from its volume.
      await kubelet.crash(NAMESPACE, PODS, async () => {
        for (const pod of ['etcd-0', 'etcd-2']) {
          kubelet.backingOff.add(
            await plane.kubectl('-n', NAMESPACE, 'get', 'pod', pod, '-o', 'jsonpath={.metadata.uid}'),
          );
          await rm(kubelet.volume(NAMESPACE, `data-${pod}`), { recursive: true });
        }
      });
      await until(
        'the survivor to restart',
        async () => (await connectTo(url('etcd-1', 2380))) === 'accepted',
      );
      const result = JSON.parse(await must(...FORCE));
      expect(result).toMatchObject({ hands: 'tool', start: 'survivor', first: { name: 'etcd-1' } });
      expect(await readdir(join(kubelet.volume(NAMESPACE, 'data-etcd-1'), 'etcd'))).toContain(
        `member.${result.runId}.old`,
      );

      await replacePods();
      await untilServing();
      await must('reconfigure', '1', '--apply', '--yes');
      await must('verify', '--acked', sandbox.file('acked.jsonl'));
      for (const pod of PODS)
        expect(await etcdctl(pod, 'get', '/other', '--print-value-only')).toBe('value\n');
      const { items } = JSON.parse(
        await plane.kubectl('-n', NAMESPACE, 'get', 'pods,statefulsets', '-o', 'json'),
      );
      expect(items.map(({ metadata }) => [metadata.name, metadata.finalizers])).toEqual(
        [...PODS, 'etcd'].map((name) => [name, undefined]),
      );
      expect(items.at(-1).metadata.generation).toBe(1);
    },
  );

  test.runIf(hasTurn())('pasted commands check the directories before they stop the survivor', async () => {
    const readUid = (pod: string) =>
      plane.kubectl('-n', NAMESPACE, 'get', 'pod', pod, '-o', 'jsonpath={.metadata.uid}');
    const recover = async (directories: object) => {
      const config = parse(await sandbox.text('pods.yaml'));
      config.metaStore.processControl.automatic = false;
      for (const member of config.metaStore.members) Object.assign(member, directories);
      await writeFile(sandbox.file('pasted.yaml'), stringify(config));
      return await runWithOperator(
        [...FORCE, '--set-aside', 'etcd-1', '--config', sandbox.file('pasted.yaml')],
        plane.env,
        (_, block) => output('bash', ['-c', block], plane.env),
      );
    };
    await etcdctl('etcd-1', 'put', '/pasted', 'value');
    const lost = ['etcd-0', 'etcd-2'];
    await kubelet.crash(NAMESPACE, lost, async () => {
      for (const pod of lost) {
        kubelet.backingOff.add(await readUid(pod));
        await rm(kubelet.volume(NAMESPACE, `data-${pod}`), { recursive: true });
      }
    });

    await expect(recover({ dataDir: '/data/etcd' })).rejects.toThrow('etcd uses /data/wal; set the walDir');
    const { items } = JSON.parse(await plane.kubectl('-n', NAMESPACE, 'get', 'pods', '-o', 'json'));
    expect(items.map(({ metadata }) => [metadata.name, metadata.deletionTimestamp])).toEqual(
      PODS.map((name) => [name, undefined]),
    );

    const { code, stdout } = await recover({ dataDir: '/data/etcd', walDir: '/data/wal' });
    expect(code, stdout).toBe(0);
    await untilServing();
    await must('verify', '--acked', sandbox.file('acked.jsonl'));
    for (const pod of PODS)
      expect(await etcdctl(pod, 'get', '/pasted', '--print-value-only')).toBe('value\n');
  });
});
