import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { PortError } from '../../../../src/core/errors.ts';
import { makeLogletId } from '../../../../src/core/restate/logs/loglets.ts';
import { NODES, PARTITIONS } from '../../../../src/core/restate/values.ts';
import { decodeNodes, decodePartitionTable } from '../../../../src/engines/restate/format/decode.ts';
import { encodeStoredRecords } from '../../../../src/engines/restate/format/storedRecords.ts';
import { METADATA_DIRECTORY } from '../../../../src/engines/restate/nodes/dataLayout.ts';
import { LocalNodeControl } from '../../../../src/engines/restate/nodes/local.ts';
import { GrpcRestateCluster } from '../../../../src/engines/restate/restateCluster.ts';
import { refillLoglet } from '../../../../src/engines/restate/restore/records.ts';
import { readChains } from '../../../../src/lab/sandbox/restate/settle.ts';
import { freePorts } from '../../../../src/system/network.ts';
import { withMethods } from '../../../../src/system/ports.ts';
import { SendWindow } from '../../../../src/system/sendWindow.ts';
import { runCli } from '../../../support/cli.ts';
import { realClock } from '../../../support/realClock.ts';
import { eventually, expectContinued } from '../../../support/restate.ts';
import { sampleRecords } from '../../../support/restateRecords.ts';

/**
 * One node that provisions itself, with a data layout and features that are not the defaults. The tests build
 * on each other.
 */

const SERVICE = new URL('../../../../dist/bundle/restateService.js', import.meta.url).pathname;
const [fabric, admin, ingress, service] = (await freePorts(4)).map((port) => `http://127.0.0.1:${port}`) as [
  string,
  string,
  string,
  string,
];
const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-single-'));
const node = {
  name: 'solo',
  address: fabric,
  dataDir: join(dir, 'data'),
  configFile: join(dir, 'restate.toml'),
};
const processControl = new LocalNodeControl([node], { runDir: join(dir, 'run'), clock: realClock });
const cluster = new GrpcRestateCluster({ addresses: [fabric], requestTimeoutMs: 5_000 });
let application: ChildProcess;

function configure(worker = '') {
  const listen = (url: string) => `bind-address = "${new URL(url).host}"\nadvertised-address = "${url}/"`;
  return writeFile(
    node.configFile,
    `cluster-name = "single"
node-name = "solo"
base-dir = "${node.dataDir}"
default-num-partitions = 3
disable-controlled-idempotent-sharding = true
listen-mode = "tcp"
disable-telemetry = true
shutdown-timeout = "5s"
rocksdb-total-memory-size = "256 MiB"
${listen(fabric)}
[admin]
${listen(admin)}
[ingress]
${listen(ingress)}
[log-server]
rocksdb-wal-dir = "${join(dir, 'wal')}"
[worker]
use-multi-db-layout = true
${worker}
[worker.invoker]
tmp-dir = "${join(dir, 'tmp')}"
`,
  );
}

/** Retries until Restate accepts the request. */
async function post(url: string, body?: object, headers = {}) {
  let accepted: Response | undefined;
  await eventually(`an answer from ${url}`, async () => {
    const content = body && { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
    accepted = await fetch(url, { method: 'POST', headers, ...content }).catch(() => undefined);
    return accepted?.ok === true;
  });
  return { id: accepted?.headers.get('x-restate-id'), value: await accepted?.json() };
}

const register = () => post(`${admin}/deployments`, { uri: service, force: true });

async function run(code: number, ...args: string[]) {
  const result = await runCli([...args, '--config', join(dir, 'vlog-dr.yaml')]);
  expect(result.code, result.stdout + result.stderr).toBe(code);
  return result;
}

async function readRanges() {
  const table = decodePartitionTable((await cluster.registers.get(PARTITIONS))?.bytes ?? new Uint8Array());
  return table.ok ? table.value.partitions : table.problem;
}

async function readFeatures() {
  const nodes = decodeNodes((await cluster.registers.get(NODES))?.bytes ?? new Uint8Array());
  return nodes.ok ? nodes.value.features : nodes.problem;
}

beforeAll(async () => {
  const config = {
    driver: 'restate',
    cluster: { name: 'single' },
    addresses: [fabric],
    metaStore: { kind: 'builtin' },
    nodes: [node],
    localRunDir: 'run',
    stateDir: 'state',
    repository: { url: `file://${dir}/repository` },
  };
  await writeFile(join(dir, 'vlog-dr.yaml'), stringify(config));
  await configure();
  application = spawn(process.execPath, [SERVICE, new URL(service).port], { stdio: 'ignore' });
  await processControl.start(node);
  await register();
});

afterAll(async () => {
  application.kill();
  await processControl.stop(node, 'at once');
  await cluster.close();
  await rm(dir, { recursive: true });
});

test('a rebuild without a backup keeps the key ranges, the idempotency keys and the deployments', async () => {
  const call = (key: string) => post(`${ingress}/teller/version`, undefined, { 'idempotency-key': key });
  const keys = [...'abcdefgh'];
  const before = await Promise.all(keys.map(call));
  const ranges = await readRanges();
  const features = await readFeatures();
  await post(`${ingress}/order/o1/run/send`, { transfer: {}, waitFor: 'promise' });
  await eventually('the workflow', async () => (await post(`${ingress}/order/o1/status`)).value !== null);
  await eventually(
    'every partition',
    async () => (await cluster.replicas())?.filter(({ leads }) => leads).length === 3,
  );
  const truth = await readChains(cluster);
  await processControl.stop(node, 'at once');
  await rm(join(node.dataDir, node.name, METADATA_DIRECTORY), { recursive: true });
  await processControl.start(node);
  await eventually('the node', async () => (await cluster.observe())[0]?.answer.kind === 'answered');

  const flags = ['--replication', '1', '--accept-unproven', 'all', 'cluster', '--apply', '--yes', '--json'];
  const result = JSON.parse((await run(3, 'rebuild-metastore', ...flags)).stdout);
  expect(result).toMatchObject({
    guessedFeatures: ['controlled-idempotent-sharding'],
    // Restate 1.8 ignores the setting that disables this feature, so the guess is right there.
    features: features.includes('controlled-idempotent-sharding') ? 'confirmed' : 'corrected',
    services: [{ outcome: 'recovered' }, { outcome: 'current' }],
    stuckInvocations: [],
  });
  expectContinued(await readChains(cluster), truth);
  expect(await readRanges()).toEqual(ranges);
  expect(await readFeatures()).toEqual(features);
  // An invocation's id contains its partition key, so a call that ran again would have another id.
  expect(await Promise.all(keys.map(call))).toEqual(before);
});

test('a restore point is refused while the node trims its log without snapshots', async () => {
  const { stderr } = await run(4, 'restore-point', 'create');
  expect(stderr).toContain('worker.durability-mode');
  expect(JSON.parse((await run(0, 'restore-point', 'list', '--json')).stdout).points).toEqual([]);
});

test('a restore point is restored once the durability mode is set as advised, even with one database per partition', async () => {
  await processControl.stop(node, 'in order');
  await configure('durability-mode = "balanced"');
  await processControl.start(node);
  const onAll = async (handler: string) =>
    (await Promise.all([...'abcdef'].map((key) => post(`${ingress}/counter/${key}/${handler}`)))).map(
      ({ value }) => value,
    );
  await onAll('add');
  expect((await run(0, 'restore-point', 'create', '--name', 'p')).stdout).toContain(join(dir, 'wal'));
  expect(await onAll('add')).toEqual([2, 2, 2, 2, 2, 2]);
  expect((await run(0, 'restore-point', 'verify', 'p')).stdout).toContain('OK');
  await processControl.stop(node, 'in order');
  expect(await readdir(join(node.dataDir, node.name))).toContain('db-2');
  // The point's records are in the repository, so it can be verified while the node is down.
  expect((await run(0, 'restore-point', 'verify', 'p')).stdout).toMatch(/^OK.* bytes were read/);

  await run(0, 'restore', '--to', 'p', '--apply', '--yes');
  expect(await onAll('get')).toEqual([1, 1, 1, 1, 1, 1]);
});

test('a new loglet gets every record despite an earlier attempt, lost requests and lost replies', async () => {
  const loglet = { logletId: makeLogletId(99, 0), sequencer: { id: 1, generation: 0 } };
  const all = sampleRecords(0, 1n, 41n).map((one) => ({ ...one, keys: Buffer.of() }));
  await cluster.records.storeEncoded(fabric, loglet, {
    firstOffset: 1n,
    encoded: encodeStoredRecords(all.slice(0, 7)),
  });
  const [lostRequests, lostReplies] = [new Set([11n, 31n]), new Set([16n, 36n])];
  const lost = new PortError('outcomeUnknown', { subject: 'Store', message: 'no reply' });
  const access = withMethods(cluster.records, {
    async storeEncoded(address, _, batch) {
      if (lostRequests.delete(batch.firstOffset)) throw lost;
      await cluster.records.storeEncoded(address, loglet, batch);
      if (lostReplies.delete(batch.firstOffset)) throw lost;
    },
  });
  const records = Array.from({ length: 8 }, (_, index) => all.slice(5 * index, 5 * index + 5));
  const refill = {
    loglet,
    holders: [fabric],
    records,
    extra: { batches: [] },
    batchesAtATime: 4,
    window: new SendWindow(realClock),
    advance() {},
  };
  await refillLoglet({ access, clock: realClock }, refill);
  const read = await cluster.records.read(fabric, { logletId: loglet.logletId, from: 1n, to: 99n });
  const toText = ({ body }) => Buffer.from(body).toString();
  expect(read.records.map(toText)).toEqual(all.map(toText));
  expect([...lostRequests, ...lostReplies]).toEqual([]);
});
