import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, TestRunner, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { commandsFor } from '../../../../src/engines/hosts/printedCommands.ts';
import { METADATA_DIRECTORY } from '../../../../src/engines/restate/nodes/dataLayout.ts';
import { runCli } from '../../../support/cli.ts';
import { type Outside, startOutside } from '../../../support/containers/outside.ts';
import { RealCluster, TAG } from '../../../support/kubelet/node.ts';
import { KEYS, RestatePods, restrictedNamespace } from '../../../support/kubelet/restatePods.ts';
import { describeWith } from '../../../support/programs.ts';
import { output } from '../../../support/remote/processes.ts';
import { PODS } from '../../../support/remote/restateOnKubernetes.ts';

const CHART = new URL('../../../../deploy/chart', import.meta.url).pathname;
const FOLLOWER = 'deployment/shop-vlog-dr';
const SLOWLY = { interval: 2_000, timeout: 180_000 };

let cluster: RealCluster;
let outside: Outside;
let shop: RestatePods;
let workstation: string;

const all = (value: number) => KEYS.map(() => value);
const inBackups = (...args: string[]) => cluster.plane.kubectl('-n', 'backups', ...args);
const configFile = () => join(workstation, 'vlog-dr.yaml');
const readConfig = async () => parse(await readFile(configFile(), 'utf8'));
const storeEnv = () => ({
  ...outside.credentials,
  AWS_REGION: 'us-east-1',
  AWS_EC2_METADATA_DISABLED: 'true',
});

/** Exit code 3 only reports warnings. */
function parseResult({ code, stdout, stderr }: { code: number | null; stdout: string; stderr: string }) {
  expect([0, 3], stdout + stderr).toContain(code);
  return JSON.parse(stdout);
}

/** Runs a command with the administrator's kubeconfig. The nodes' names do not resolve here. */
async function onWorkstation(...args: string[]) {
  const env = { ...cluster.plane.env, ...storeEnv(), XDG_STATE_HOME: workstation };
  return parseResult(await runCli([...args, '--json'], { cwd: workstation, env }));
}

/** Runs a command in the follower's pod, with the chart's role. */
async function inFollower(...args: string[]) {
  const ended = await inBackups('exec', FOLLOWER, '--', 'vlog-dr', ...args, '--json').then(
    (stdout) => ({ code: 0, stdout, stderr: '' }),
    (error) => error,
  );
  return parseResult(ended);
}

/** Helm waits for the pod's readiness probe, which passes when everything is backed up. */
async function installChart(...values: string[]): Promise<void> {
  const common = [`image.tag=${TAG}`, 'credentialsSecret=bucket', 'filesSecret=keys'];
  await cluster.plane.helm(
    ...['upgrade', '--install', 'shop', CHART, '-n', 'backups', '--wait', '--timeout=3m'],
    ...['--set-file', `config=${configFile()}`, '--set', [...common, ...values].join()],
    ...['--set-json', 'extraArgs=["--restore-points=1h", "--retention=7d"]'],
  );
}

/** Waits until the follower has archived all calls so far. The pods have this machine's clock. */
async function awaitArchive(): Promise<void> {
  const now = Date.now();
  const readEnd = async () => (await onWorkstation('backups', 'list')).archive?.restorable.at(-1)?.until ?? 0;
  await expect.poll(readEnd, SLOWLY).toBeGreaterThan(now);
}

const listFindings = async () =>
  (await inFollower('assess')).findings.map(({ code }: { code: string }) => code);

async function expectAllRunning(): Promise<void> {
  await expect.poll(() => shop.listPods(), SLOWLY).toEqual(PODS.map((pod) => `${pod} Running`));
}

async function printClusterIfFailed(): Promise<void> {
  if (TestRunner.getCurrentTest()?.result?.state !== 'fail') return;
  const reports = await Promise.allSettled([
    cluster.plane.kubectl('get', 'pods', '--all-namespaces', '-o', 'wide'),
    cluster.plane.kubectl('events', '--all-namespaces', '--types=Warning'),
    inBackups('logs', '--tail=30', FOLLOWER),
    ...PODS.map((pod) => shop.kubectl('logs', '--tail=15', pod)),
  ]);
  for (const report of reports) console.error(report.status === 'fulfilled' ? report.value : report.reason);
}

describeWith(['docker', 'remote', 'kubelet', 'etcd', 'minio'], 'Restate on a real Kubernetes node', () => {
  beforeAll(async () => {
    cluster = await RealCluster.start();
    outside = await startOutside(cluster.plane.dir);
    workstation = join(cluster.plane.dir, 'workstation');
    await mkdir(workstation);
    shop = new RestatePods('shop', cluster, outside);
  });

  afterEach(printClusterIfFailed);

  afterAll(async () => {
    await outside?.stop();
    await cluster?.stop();
  });

  test("the chart's follower archives the cluster to a signed repository", async () => {
    await shop.startEmpty();
    await shop.provision();
    expect(await shop.add()).toEqual(all(1));

    await onWorkstation(
      ...['init', '--kubernetes', 'shop', '--repo-endpoint', outside.store],
      ...['--repository', 's3://backups/shop', '--partition-snapshots', 's3://snapshots/shop'],
    );
    const { key, file } = await onWorkstation('keys', 'create');
    const config = await readConfig();
    expect(config.processControl).toMatchObject({ kind: 'kubernetes', automatic: true, portForward: true });
    config.repository.keys = { trusted: [key], file: basename(file) };
    await writeFile(configFile(), stringify(config));

    await cluster.plane.apply(restrictedNamespace('backups'));
    const variables = Object.entries(storeEnv()).map((pair) => `--from-literal=${pair.join('=')}`);
    await inBackups('create', 'secret', 'generic', 'bucket', ...variables);
    await inBackups(
      'create',
      'secret',
      'generic',
      'keys',
      `--from-file=${join(workstation, basename(file))}`,
    );
    await installChart('rbac.recovery=true');

    expect(await shop.add()).toEqual(all(2));
    await awaitArchive();
  });

  test("a rebuild in the follower's pod recovers from lost metadata on a majority", async () => {
    await shop.loseMetadata('restate-1', 'restate-2');
    expect(await listFindings()).toContain('METASTORE_LOST');
    // The survivor may seal a log at any moment, which leaves the end of a segment unproven. The counters
    // check the result.
    const rebuilt = await inFollower(
      ...['rebuild-metastore', '--from-loglets', '--old-metastore-destroyed'],
      ...['--accept-unproven', 'all', '--apply', '--yes'],
    );
    expect(rebuilt).toMatchObject({ applied: true, hands: 'tool' });
    expect(await readdir(shop.directory('restate-0'))).toContain(
      `${METADATA_DIRECTORY}.${rebuilt.runId}.old`,
    );

    expect(await shop.add()).toEqual(all(3));
    await shop.register('v2');
    await expectAllRunning();
  });

  test("a restore from the follower's archive recovers from the loss of every volume", async () => {
    expect(await shop.add()).toEqual(all(4));
    await awaitArchive();
    const before = (await readConfig()).cluster.fingerprint;
    await shop.loseEverything();
    await shop.startEmpty();

    expect(await onWorkstation('restore', '--to', 'latest', '--apply', '--yes')).toMatchObject({
      applied: true,
    });
    expect(await shop.add()).toEqual(all(5));
    expect((await readConfig()).cluster.fingerprint).not.toBe(before);
  });

  test('a follower that dials the nodes directly archives the restored cluster', async () => {
    const withForwards = await readFile(configFile(), 'utf8');
    await writeFile(configFile(), withForwards.replace('portForward: true', 'portForward: false'));
    await installChart();
    await writeFile(configFile(), withForwards);
    expect(await shop.kubectl('get', 'roles', '-o', 'name')).toBe('');

    expect(await shop.add()).toEqual(all(6));
    await awaitArchive();
  });

  test('the printed commands stop a pod, change its volume and start it again', async () => {
    const commands = commandsFor(
      { kind: 'kubernetes', namespace: 'shop' },
      { name: 'restate-1', address: '' },
    );
    const paste = (lines: readonly string[]) => output('sh', ['-ec', lines.join('\n')], cluster.plane.env);
    await paste(commands.stop);
    expect(await shop.listPods()).toContainEqual(
      expect.stringMatching(/^restate-1 (Succeeded|Failed) vlog-dr\/keep-stopped$/),
    );
    await paste(commands.offline('touch /restate-data/restate-1/changed'));
    expect(await readdir(shop.directory('restate-1'))).toContain('changed');
    await paste(commands.start);
    await expectAllRunning();
  });

  test("the follower's pod can get its role during a disaster, empty nodes that formed a new cluster, and restore", async () => {
    await shop.loseEverything();
    await shop.startEmpty();
    await shop.provision();
    expect(await listFindings()).toEqual(expect.arrayContaining(['CLUSTER_LOST', 'NODES_NOT_EMPTY']));

    await cluster.plane.helm(
      'upgrade',
      'shop',
      CHART,
      '-n',
      'backups',
      '--reuse-values',
      '--set',
      'rbac.recovery=true',
    );
    const tokens = 'jsonpath={range .items[*]}{.status.phase} {.spec.automountServiceAccountToken};{end}';
    await expect.poll(() => inBackups('get', 'pods', '-o', tokens), SLOWLY).toBe('Running true;');

    const setAside = PODS.flatMap((pod) => ['--set-aside', pod]);
    const { runId } = await inFollower('empty-nodes', ...setAside, '--apply', '--yes');
    for (const pod of PODS) expect(await readdir(shop.directory(pod))).toContain(`data.${runId}.old`);
    expect(await inFollower('restore', '--to', 'latest', '--apply', '--yes')).toMatchObject({
      applied: true,
    });
    expect(await shop.add()).toEqual(all(7));
    await expectAllRunning();
  });
});
