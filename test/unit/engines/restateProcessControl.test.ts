import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import type { ProcessControl } from '../../../src/engines/config/config.ts';
import type { NodeLocation } from '../../../src/engines/restate/Cluster.ts';
import { OperatorNodeControl } from '../../../src/engines/restate/processControl.ts';
import { silentReporter } from '../../../src/system/ports.ts';
import { realClock } from '../../support/realClock.ts';
import { VirtualClock } from '../../support/virtualClock.ts';

const PLACE: NodeLocation = { name: 'restate-1', address: 'http://restate-1.restate-cluster:5122' };
const RUN = '01RUN';

/** What an operator is told from a running node to a running one, who does all of it at once. */
async function told(processControl: ProcessControl, place: NodeLocation = PLACE): Promise<string[]> {
  const said: string[] = [];
  let isUp = true;
  const reporter = { ...silentReporter, note: (text: string) => void said.push(text) };
  // Whoever is asked to stop or to start it has done so by the next look.
  const probe = async () => {
    if (said.length > 0) isUp = !isUp;
    return isUp;
  };
  const control = new OperatorNodeControl([place], { processControl, reporter, probe, clock: realClock });
  await control.stop(place);
  await control.setMetadataAside(place, RUN);
  isUp = true;
  await control.start(place);
  return said;
}

test('with systemd', async () => {
  expect(await told({ kind: 'systemd', unit: 'restate-server' })).toEqual([
    `On the host of restate-1 (http://restate-1.restate-cluster:5122):
    # stop the node, so that it is not started again:
    systemctl stop restate-server`,
    `On the host of restate-1 (http://restate-1.restate-cluster:5122):
    # while it is stopped: keep its part of the metadata store, and take it out of its place
    (cd /var/lib/restate/restate-1 && { [ ! -e replicated-metadata-server ] || [ -e replicated-metadata-server.01RUN.old ] || mv replicated-metadata-server replicated-metadata-server.01RUN.old; })`,
    `On the host of restate-1 (http://restate-1.restate-cluster:5122):
    # start it again, as it was:
    systemctl start restate-server`,
  ]);
});

test('with Docker, in the image that the node has, under the name of its container', async () => {
  const place = { ...PLACE, container: 'shop-restate-1', dataDir: '/restate data' };
  expect(await told({ kind: 'docker' }, place)).toEqual([
    `On the host of restate-1 (http://restate-1.restate-cluster:5122):
    # stop the node, so that it is not started again:
    docker stop -t 60 shop-restate-1`,
    `On the host of restate-1 (http://restate-1.restate-cluster:5122):
    # while it is stopped: keep its part of the metadata store, and take it out of its place
    docker run --rm --volumes-from shop-restate-1 --entrypoint sh "$(docker inspect --format '{{.Config.Image}}' shop-restate-1)" -c '(cd '\\''/restate data/restate-1'\\'' && { [ ! -e replicated-metadata-server ] || [ -e replicated-metadata-server.01RUN.old ] || mv replicated-metadata-server replicated-metadata-server.01RUN.old; })'`,
    `On the host of restate-1 (http://restate-1.restate-cluster:5122):
    # start it again, as it was:
    docker start shop-restate-1`,
  ]);
});

test("with Restate's operator on Kubernetes: nothing starts the pod again, and another one mounts its volume", async () => {
  const control = {
    kind: 'kubernetes',
    namespace: 'restate',
    operatorNamespace: 'restate-operator',
  } as const;
  expect(await told(control)).toEqual([
    `For pod restate-1 (http://restate-1.restate-cluster:5122):
    # stop the node, so that it is not started again:
    kubectl -n restate-operator scale deployment --all --replicas=0
    kubectl -n restate delete statefulset restate --cascade=orphan --ignore-not-found
    kubectl -n restate delete pod restate-1 --ignore-not-found`,
    `For pod restate-1 (http://restate-1.restate-cluster:5122):
    # while it is stopped: keep its part of the metadata store, and take it out of its place
    kubectl -n restate run restate-1-volume --rm -i --restart=Never --image="$(kubectl get restatecluster restate -o jsonpath='{.spec.compute.image}')" --override-type=strategic --overrides '{"spec":{"securityContext":{"runAsUser":1000,"runAsGroup":3000,"fsGroup":2000},"containers":[{"name":"restate-1-volume","volumeMounts":[{"name":"storage","mountPath":"/restate-data"}]}],"volumes":[{"name":"storage","persistentVolumeClaim":{"claimName":"storage-restate-1"}}]}}' --command -- sh -c '(cd /restate-data/restate-1 && { [ ! -e replicated-metadata-server ] || [ -e replicated-metadata-server.01RUN.old ] || mv replicated-metadata-server replicated-metadata-server.01RUN.old; })'`,
    `For pod restate-1 (http://restate-1.restate-cluster:5122):
    # start it again, as it was:
    # Restate's operator makes the StatefulSet again, which starts every pod that is missing:
    kubectl -n restate-operator scale deployment --all --replicas=1`,
  ]);
});

test('what is typed takes the directory out of its place, twice as once, and fails where the node has none', async () => {
  const dataDir = await mkdtemp(join(tmpdir(), "vlog-dr a 'node' "));
  const metadata = join(dataDir, PLACE.name, 'replicated-metadata-server');
  const place = { ...PLACE, dataDir };
  const [, aside = ''] = await told({ kind: 'systemd', unit: 'restate-server' }, place);
  const type = () => execFileSync('sh', ['-c', aside.split('\n').slice(1).join('\n')], { stdio: 'pipe' });
  expect(type).toThrow(PLACE.name);
  await mkdir(dirname(metadata));
  // Beside an etcd no node holds a part of the store.
  type();
  await mkdir(metadata);
  type();
  type();
  expect([existsSync(metadata), existsSync(`${metadata}.${RUN}.old`)]).toEqual([false, true]);
  await rm(dataDir, { recursive: true });
});

test('a node that nobody has stopped is not taken for one that is', async () => {
  const processControl = new OperatorNodeControl([PLACE], {
    processControl: { kind: 'docker' },
    reporter: silentReporter,
    probe: async () => true,
    clock: new VirtualClock(),
  });
  await expect(processControl.stop(PLACE)).rejects.toThrow('still listens');
});
