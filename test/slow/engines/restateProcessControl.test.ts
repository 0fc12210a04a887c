import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import type { ProcessControl } from '../../../src/config/config.ts';
import type { NodeLocation } from '../../../src/engines/restate/cluster.ts';
import type { NodeWatch } from '../../../src/engines/restate/nodes/nodeWatch.ts';
import { OperatorNodeControl } from '../../../src/engines/restate/nodes/processControl.ts';
import { silentReporter } from '../../../src/system/ports.ts';
import { realClock } from '../../support/realClock.ts';
import { VirtualClock } from '../../support/virtualClock.ts';

const PLACE: NodeLocation = { name: 'restate-1', address: 'http://restate-1.restate-cluster:5122' };
const RUN = '01RUN';

/**
 * Returns the instructions to stop a node, set its metadata aside and start it. The simulated operator
 * follows each instruction immediately.
 */
async function told(processControl: ProcessControl, place: NodeLocation = PLACE): Promise<string[]> {
  const said: string[] = [];
  const reporter = { ...silentReporter, note: (text: string) => void said.push(text) };
  const watch: NodeWatch = {
    ensureStopped: async (_, stop) => await stop(),
    // The node answers once the third instruction, which starts it, has been given.
    answers: async () => said.length === 3,
  };
  const control = new OperatorNodeControl([place], { processControl, reporter, watch, clock: realClock });
  await control.stop(place);
  await control.setMetadataAside(place, RUN);
  await control.start(place);
  return said;
}

test('prints the commands for systemd', async () => {
  expect(await told({ kind: 'systemd', unit: 'restate-server' })).toEqual([
    `On the host of restate-1 (http://restate-1.restate-cluster:5122):
    # stop the node and prevent it from restarting:
    systemctl stop restate-server`,
    `On the host of restate-1 (http://restate-1.restate-cluster:5122):
    # while the node is stopped, move its copy of the metadata store aside:
    (cd /var/lib/restate/restate-1 && { [ ! -e replicated-metadata-server ] || [ -e replicated-metadata-server.01RUN.old ] || mv replicated-metadata-server replicated-metadata-server.01RUN.old; })`,
    `On the host of restate-1 (http://restate-1.restate-cluster:5122):
    # start the node again with the same settings:
    systemctl start restate-server`,
  ]);
});

test('prints the commands for Docker, with the image and the container name of the node', async () => {
  const place = { ...PLACE, container: 'shop-restate-1', dataDir: '/restate data' };
  expect(await told({ kind: 'docker' }, place)).toEqual([
    `On the host of restate-1 (http://restate-1.restate-cluster:5122):
    # stop the node and prevent it from restarting:
    if [ "$(docker inspect --format '{{.HostConfig.AutoRemove}}' shop-restate-1)" = true ]; then echo 'Not stopped: a container that was started with --rm would be deleted.'; else docker stop -t 60 shop-restate-1; fi`,
    `On the host of restate-1 (http://restate-1.restate-cluster:5122):
    # while the node is stopped, move its copy of the metadata store aside:
    docker run --rm --volumes-from shop-restate-1 --user "$(docker inspect --format '{{.Config.User}}' shop-restate-1)" --entrypoint sh "$(docker inspect --format '{{.Image}}' shop-restate-1)" -c '(cd '\\''/restate data/restate-1'\\'' && { [ ! -e replicated-metadata-server ] || [ -e replicated-metadata-server.01RUN.old ] || mv replicated-metadata-server replicated-metadata-server.01RUN.old; })'`,
    `On the host of restate-1 (http://restate-1.restate-cluster:5122):
    # start the node again with the same settings:
    docker start shop-restate-1`,
  ]);
});

// test/remote/engines/restate/kubernetes.test.ts runs these commands against a real API server.
test("prints Kubernetes commands that change only the node's pod and its helper", async () => {
  const control = { kind: 'kubernetes', namespace: 'restate', context: 'eu $(a)' } as const;
  const lines = (await told(control, { ...PLACE, pod: 'shop-1' })).join('\n').split('\n');
  const commands = lines.filter((line) => line.includes('kubectl'));
  expect(commands).toHaveLength(7);
  for (const command of commands) {
    expect(command).toContain("kubectl '--context=eu $(a)' -n restate ");
    expect(command).toContain('shop-1');
    expect(command).not.toMatch(/statefulset|deployment|restatecluster/);
  }
});

test("the printed command moves the metadata aside, is idempotent, and fails when the node's directory is missing", async () => {
  const dataDir = await mkdtemp(join(tmpdir(), "vlog-dr a 'node' "));
  const metadata = join(dataDir, PLACE.name, 'replicated-metadata-server');
  const place = { ...PLACE, dataDir };
  const [, aside = ''] = await told({ kind: 'systemd', unit: 'restate-server' }, place);
  const type = () => execFileSync('sh', ['-c', aside.split('\n').slice(1).join('\n')], { stdio: 'pipe' });
  expect(type).toThrow(PLACE.name);
  await mkdir(dirname(metadata));
  // If the metadata store is etcd, the node has no metadata directory.
  type();
  await mkdir(metadata);
  type();
  type();
  expect([existsSync(metadata), existsSync(`${metadata}.${RUN}.old`)]).toEqual([false, true]);
  await rm(dataDir, { recursive: true });
});

test('start fails when the operator has not started the node', async () => {
  const processControl = new OperatorNodeControl([PLACE], {
    processControl: { kind: 'docker' },
    reporter: silentReporter,
    watch: { ensureStopped: async () => undefined, answers: async () => false },
    clock: new VirtualClock(),
  });
  await expect(processControl.start(PLACE)).rejects.toMatchObject({ failure: 'unavailable' });
});
