import { type ChildProcess, spawn } from 'node:child_process';
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, TestRunner, test } from 'vitest';
import { parse } from 'yaml';
import { commandsFor } from '../../../../src/engines/hosts/printedCommands.ts';
import { RestateClient } from '../../../../src/engines/restate/client/client.ts';
import { METADATA_DIRECTORY } from '../../../../src/engines/restate/nodes/dataLayout.ts';
import { HttpApi } from '../../../../src/lab/sandbox/restate/http.ts';
import { type CliOptions, type CliResult, runCli } from '../../../support/cli.ts';
import { describeWith } from '../../../support/programs.ts';
import { realClock } from '../../../support/realClock.ts';
import { ControlPlane } from '../../../support/remote/controlPlane.ts';
import { TestKubelet } from '../../../support/remote/kubelet.ts';
import { freePort, output, stopServer, succeeds } from '../../../support/remote/processes.ts';
import {
  namespaceObject,
  operatorObjects,
  PODS,
  restateObjects,
} from '../../../support/remote/restateOnKubernetes.ts';
import { eventually } from '../../../support/restate.ts';
import { takeTurns } from '../../../support/rotation.ts';

const BIN = new URL('../../../../bin/vlog-dr.js', import.meta.url).pathname;
const SERVICE = new URL('../../../../dist/bundle/restateService.js', import.meta.url).pathname;
const CHART = new URL('../../../../deploy/chart', import.meta.url).pathname;
/**
 * The survivor may seal a log at any moment, which leaves the end of a segment unproven. The counters check
 * the result.
 */
const REBUILD = [
  'rebuild-metastore',
  '--from-loglets',
  '--old-metastore-destroyed',
  '--accept-unproven',
  'all',
  'cluster',
  '--apply',
  '--yes',
  '--json',
];
const KEYS = [...'abcdef'];

let plane: ControlPlane;
let kubelet: TestKubelet;
let service: ChildProcess;
let servicePort: number;

/**
 * Three Restate pods in one namespace, with a counter service. Their host names resolve only inside the pods.
 */
class Installation {
  readonly namespace: string;
  readonly dir: string;
  /** The credentials with which vlog-dr runs. */
  kubeconfig = plane.kubeconfig;
  readonly #ingress: HttpApi;
  #turn = 0;

  constructor(namespace: string) {
    this.namespace = namespace;
    this.dir = join(plane.dir, namespace);
    this.#ingress = new HttpApi(() => PODS.map((pod) => this.#url(pod, 8080)), realClock);
  }

  async install(layout: 'operator' | 'chart'): Promise<void> {
    await mkdir(this.dir);
    await plane.apply(...restateObjects(this.namespace, layout));
    await this.awaitNodes();
    const replication = { replication_property: '{node: 2}' };
    await this.#ask('restate-0', 'ProvisionCluster', {
      num_partitions: 2,
      partition_replication: replication,
      log_provider: 'replicated',
      log_replication: replication,
    });
    const admin = new HttpApi(() => [this.#url('restate-0', 9070)], realClock);
    await admin.require({
      path: '/deployments',
      body: { uri: `http://127.0.0.1:${servicePort}`, force: true },
    });
    await admin.close();
    await this.add();
  }

  async awaitNodes(): Promise<void> {
    for (const pod of PODS)
      await eventually(pod, () => realClock.sleep(250).then(() => succeeds(this.#ask(pod, 'GetIdent'))));
  }

  /** Adds one to every counter, and returns the new values. */
  add(): Promise<number[]> {
    const idempotencyKey = String(this.#turn++);
    return Promise.all(
      KEYS.map((key) => this.#ingress.require<number>({ path: `/counter/${key}/add`, idempotencyKey })),
    );
  }

  get env(): Record<string, string> {
    return { ...plane.env, KUBECONFIG: this.kubeconfig, XDG_STATE_HOME: this.dir };
  }

  run(args: readonly string[], options: CliOptions = {}): Promise<CliResult> {
    return runCli(args, { ...options, cwd: this.dir, env: { ...this.env, ...options.env } });
  }

  async json(...args: string[]) {
    const { code, stdout, stderr } = await this.run([...args, '--json']);
    expect([0, 3], stdout + stderr).toContain(code);
    return JSON.parse(stdout);
  }

  init(): Promise<unknown> {
    return this.json('init', '--kubernetes', this.namespace, '--repository', `file://${this.dir}/repository`);
  }

  directory(pod: string): string {
    return join(kubelet.volume(this.namespace, `storage-${pod}`), pod);
  }

  async loseMetadata(...pods: string[]): Promise<void> {
    await kubelet.crash(this.namespace, pods, async () => {
      for (const pod of pods) await rm(join(this.directory(pod), METADATA_DIRECTORY), { recursive: true });
    });
    await this.awaitNodes();
  }

  /**
   * The identity and the specification of the StatefulSet and of the operator. Any write to them would show
   * here.
   */
  async workloads(): Promise<unknown> {
    const read = async (namespace: string, object: string) => {
      const { metadata, spec } = JSON.parse(
        await plane.kubectl('-n', namespace, 'get', object, '-o', 'json'),
      );
      return { metadata: { ...metadata, resourceVersion: '' }, spec };
    };
    return [
      await read(this.namespace, 'statefulset/restate'),
      await read('restate-operator', 'deployment/restate-operator'),
    ];
  }

  /** Lists each pod's name, phase and finalizers. */
  async pods(): Promise<string[]> {
    const columns =
      'jsonpath={range .items[*]}{.metadata.name} {.status.phase} {.metadata.finalizers[*]}{"\\n"}{end}';
    const lines = await plane.kubectl('-n', this.namespace, 'get', 'pods', '-o', columns);
    return lines
      .split('\n')
      .map((line) => line.trim())
      .filter(Boolean);
  }

  async expectAllRunning(): Promise<void> {
    await expect.poll(() => this.pods(), { interval: 1_000 }).toEqual(PODS.map((pod) => `${pod} Running`));
  }

  scale(replicas: number): Promise<string> {
    return plane.kubectl('-n', this.namespace, 'scale', 'statefulset/restate', `--replicas=${replicas}`);
  }

  async printLogsIfFailed(): Promise<void> {
    if (TestRunner.getCurrentTest()?.result?.state !== 'fail') return;
    for (const pod of PODS)
      console.error((await readFile(kubelet.log(this.namespace, pod), 'utf8')).slice(-3_000));
  }

  async remove(): Promise<void> {
    await this.#ingress.close();
    await this.scale(0);
  }

  #url(pod: string, port: number): string {
    return `http://${kubelet.ip(this.namespace, pod)}:${port}`;
  }

  async #ask(pod: string, method: string, request?: object): Promise<void> {
    const client = new RestateClient({ requestTimeoutMs: 60_000 });
    const call = { method: `node_ctl_svc.NodeCtlSvc/${method}`, ...(request && { request, changes: true }) };
    await client.ask(this.#url(pod, 5122), call).finally(() => client.close());
  }
}

const all = (value: number) => KEYS.map(() => value);

const hasTurn = takeTurns('the layout of the pods', 2);

describeWith(['remote', 'etcd'], 'Restate on a real Kubernetes control plane', () => {
  beforeAll(async () => {
    plane = await ControlPlane.start();
    kubelet = new TestKubelet(plane);
    await kubelet.start();
    await plane.apply(...operatorObjects(), namespaceObject('backups'));
    servicePort = await freePort();
    service = spawn(process.execPath, [SERVICE, String(servicePort)], { stdio: 'ignore' });
  });

  afterAll(async () => {
    if (service !== undefined) await stopServer(service);
    await kubelet?.stop();
    await plane?.stop();
  });

  describe.runIf(hasTurn())("in the operator's layout", () => {
    let shop: Installation;
    const installChart = (...flags: string[]) =>
      plane.helm(
        'upgrade',
        '--install',
        'shop',
        CHART,
        '-n',
        'backups',
        '--set-file',
        `config=${join(shop.dir, 'vlog-dr.yaml')}`,
        ...flags,
      );
    const controlState = async () => {
      const { checks } = JSON.parse((await shop.run(['doctor', '--json'])).stdout);
      return checks.find(({ check }: { check: string }) => check.startsWith('Stopping')).state;
    };

    beforeAll(() => {
      shop = new Installation('shop');
      return shop.install('operator');
    });
    afterEach(() => shop.printLogsIfFailed());
    afterAll(() => shop.remove());

    test('init discovers the pods and their volumes, and assess calls the partitions through port-forwards', async () => {
      expect((await shop.run(['init', '--kubernetes', 'backups'])).code).toBe(2);
      await shop.init();
      expect(parse(await readFile(join(shop.dir, 'vlog-dr.yaml'), 'utf8'))).toMatchObject({
        cluster: { name: 'shop', fingerprint: expect.any(String) },
        metaStore: { kind: 'builtin' },
        nodes: PODS.map((name) => ({
          name,
          address: `http://${name}.restate-cluster:5122`,
          dataDir: `/restate-data/${name}`,
        })),
        processControl: {
          kind: 'kubernetes',
          namespace: 'shop',
          context: 'test',
          automatic: true,
          portForward: true,
        },
      });
      const { logServers } = await shop.json('assess');
      expect(logServers.map(({ state }: { state: string }) => state)).toEqual(['ok', 'ok', 'ok']);
      expect([...kubelet.forwarded].join()).toContain(':9070');
    });

    test("the chart's role allows backups, and a recovery only if that is enabled", async () => {
      await plane.helm('lint', '--strict', CHART, '--set-file', `config=${join(shop.dir, 'vlog-dr.yaml')}`);
      await plane.kubectl('label', 'namespace', 'backups', 'pod-security.kubernetes.io/enforce=restricted');
      await installChart('--set', 'filesSecret=keys,credentialsSecret=bucket');
      await expect
        .poll(() => plane.kubectl('-n', 'backups', 'get', 'pods', '-o', 'name'), { interval: 1_000 })
        .toContain('shop-vlog-dr');
      const policy = JSON.parse(
        await plane.kubectl('-n', 'shop', 'get', 'networkpolicy/shop-vlog-dr.backups', '-o', 'json'),
      ).spec;
      const selected = (namespace: string, { matchLabels }: { matchLabels: object }) =>
        plane.kubectl(
          '-n',
          namespace,
          'get',
          'pods',
          '-o',
          'name',
          '-l',
          Object.entries(matchLabels)
            .map((pair) => pair.join('='))
            .join(),
        );
      expect(await selected('shop', policy.podSelector)).toBe(PODS.map((pod) => `pod/${pod}\n`).join(''));
      expect(await selected('backups', policy.ingress[0].from[0].podSelector)).toContain('shop-vlog-dr');

      shop.kubeconfig = await plane.kubeconfigFor('backups', 'default');
      expect(JSON.parse((await shop.run(['assess', '--json'])).stdout).error.code).toBe('E_CONFIG');
      shop.kubeconfig = await plane.kubeconfigFor('backups', 'shop-vlog-dr');
      await shop.json('backup', '--no-data');
      expect(await controlState()).toBe('failed');
      await installChart('--set', 'rbac.recovery=true');
      expect(await controlState()).toBe('ok');
    });

    test("a rebuild with the chart's role survives two kills, and changes neither the StatefulSet nor the operator", async () => {
      expect(await shop.add()).toEqual(all(2));
      const before = await shop.workloads();
      await shop.loseMetadata('restate-1', 'restate-2');

      // The first run is killed while its helper pod moves the directory.
      const first = spawn(process.execPath, [BIN, ...REBUILD], {
        cwd: shop.dir,
        env: shop.env,
        stdio: ['ignore', 'ignore', 'pipe'],
      });
      let printed = '';
      first.stderr.on('data', (data) => {
        printed += data;
      });
      kubelet.beforeExec = (pod) => void (PODS.includes(pod) || first.kill('SIGKILL'));
      await new Promise((resolve) => first.once('exit', resolve));
      kubelet.beforeExec = () => {};
      expect(first.signalCode, printed).toBe('SIGKILL');
      expect(await shop.pods()).toEqual([
        'restate-0 Failed vlog-dr/keep-stopped',
        expect.stringMatching(/^restate-0-vlog-dr-\w+ Running$/),
        'restate-1 Running',
        'restate-2 Running',
      ]);
      expect(await shop.workloads()).toEqual(before);

      const [{ runId }] = (await shop.json('runs', 'list')).runs;
      const atStart = { killAtRecord: 1, env: { TEST_AT_RECORD_LIKE: '"done","step":"start restate-0"' } };
      const second = await shop.run(['runs', 'resume', runId], atStart);
      expect(second.signal, second.stderr).toBe('SIGKILL');
      const third = await shop.run(['runs', 'resume', runId, '--json']);
      expect([0, 3], third.stdout + third.stderr).toContain(third.code);
      expect(JSON.parse(third.stdout)).toMatchObject({ applied: true, hands: 'tool' });
      expect(printed + second.stderr + third.stderr).not.toContain('kubectl');

      expect(await shop.add()).toEqual(all(3));
      expect(await readdir(shop.directory('restate-0'))).toContain(`${METADATA_DIRECTORY}.${runId}.old`);
      await shop.expectAllRunning();
      expect(await shop.workloads()).toEqual(before);
    });
  });

  describe.runIf(hasTurn())("in the Helm chart's layout", () => {
    let store: Installation;

    beforeAll(async () => {
      store = new Installation('store');
      await store.install('chart');
      await store.init();
    });
    afterEach(() => store.printLogsIfFailed());
    afterAll(() => store.remove());

    test('the follower gets no network policy, which would isolate pods that had none', async () => {
      await plane.helm(
        'install',
        'store',
        CHART,
        '-n',
        'store',
        '--set-file',
        `config=${join(store.dir, 'vlog-dr.yaml')}`,
      );
      expect(await plane.kubectl('-n', 'store', 'get', 'networkpolicies', '-o', 'name')).toBe('');
      await plane.helm('uninstall', 'store', '-n', 'store', '--no-hooks');
      // No garbage collector runs here.
      await plane.kubectl(
        '-n',
        'store',
        'delete',
        'replicasets,pods',
        '-l',
        'app.kubernetes.io/name=vlog-dr',
      );
    });

    test('a rebuild needs no pasted command', async () => {
      const before = await store.workloads();
      await store.json('backup', '--no-data');
      await store.loseMetadata('restate-0', 'restate-1');
      const { code, stdout, stderr } = await store.run(REBUILD);
      expect([0, 3], stdout + stderr).toContain(code);
      expect(stderr).not.toContain('kubectl');
      expect(await store.add()).toEqual(all(2));
      await store.expectAllRunning();
      expect(await store.workloads()).toEqual(before);
    });

    test('a restore changes the volumes of a StatefulSet that is scaled to zero, and waits for its replicas', async () => {
      await store.json('restore-point', 'create', '--name', 'p');
      expect(await store.add()).toEqual(all(3));
      await store.scale(0);
      await expect.poll(() => store.pods(), { interval: 1_000 }).toEqual([]);
      const restored = store.json('restore', '--to', 'p', '--apply', '--yes');
      const isMoved = async (pod: string) =>
        (await readdir(store.directory(pod))).every((name) => !/^db(-\d+)?$/.test(name));
      await Promise.race([
        restored,
        eventually('the moves', async () => (await Promise.all(PODS.map(isMoved))).every(Boolean)),
      ]);
      await store.scale(PODS.length);
      expect((await restored).nodes.map(({ copy }: { copy: string }) => copy)).toEqual([
        'found',
        'found',
        'found',
      ]);
      expect(await store.add()).toEqual(all(3));
      await store.expectAllRunning();
    });

    test('the printed commands stop a pod, change its volume and start it again', async () => {
      const before = await store.workloads();
      const commands = commandsFor(
        { kind: 'kubernetes', namespace: 'store' },
        { name: 'restate-1', address: '' },
      );
      const paste = (lines: readonly string[]) => output('sh', ['-ec', lines.join('\n')], plane.env);
      await paste(commands.stop);
      expect(await store.pods()).toContain('restate-1 Failed vlog-dr/keep-stopped');
      await writeFile(join(store.directory('restate-1'), 'a $(b)'), '');
      await paste(commands.offline("cd /restate-data/restate-1 && mv 'a $(b)' moved"));
      expect(await readdir(store.directory('restate-1'))).toContain('moved');
      await paste(commands.start);
      await store.expectAllRunning();
      expect(await store.workloads()).toEqual(before);
    });
  });
});
