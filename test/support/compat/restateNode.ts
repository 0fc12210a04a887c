import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { LocalNodeControl } from '../../../src/engines/restate/nodes/local.ts';
import { freePorts } from '../../../src/system/network.ts';
import { realClock } from '../realClock.ts';
import type { Connection } from '../s3/gateway.ts';
import { until } from './build.ts';

/** The data that an application has in Restate. It omits completed invocations, which expire. */
export interface Contents {
  readonly state: { service_name: string; service_key: string; key: string; value_utf8: string }[];
  readonly invocations: { id: string; target: string }[];
  readonly deployments: { id: string; endpoint: string }[];
}

const QUERIES: Record<keyof Contents, string> = {
  state: 'SELECT service_name, service_key, key, value_utf8 FROM state ORDER BY 1, 2, 3',
  invocations: "SELECT id, target FROM sys_invocation_status WHERE status != 'completed' ORDER BY 1",
  deployments: 'SELECT id, endpoint FROM sys_deployment ORDER BY 1',
};

export interface RestateNode {
  readonly admin: string;
  readonly ingress: string;
  /** Returns undefined while a partition does not answer. */
  read(): Promise<Contents | undefined>;
  stop(): Promise<void>;
}

interface NodeOptions {
  readonly s3: Connection;
  readonly bucket: string;
  /** An empty node waits for a restore, instead of provisioning a cluster. */
  readonly isEmpty: boolean;
}

/** Starts a cluster of one node, and writes `vlog-dr.yaml` for it, with the repository `DIR/repository`. */
export async function startRestateNode(
  dir: string,
  { s3, bucket, isEmpty }: NodeOptions,
): Promise<RestateNode> {
  const [address, admin, ingress] = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`);
  const node = { name: 'n1', address, dataDir: join(dir, 'data'), configFile: join(dir, 'restate.toml') };
  const listen = (url: string) => `bind-address = "${new URL(url).host}"\nadvertised-address = "${url}/"`;
  const snapshots = { url: `s3://${bucket}/partitions`, endpoint: s3.endpoint, region: s3.region };
  await mkdir(dir, { recursive: true });
  await writeFile(
    node.configFile,
    `cluster-name = "bank"
node-name = "${node.name}"
auto-provision = ${!isEmpty}
base-dir = "${node.dataDir}"
default-num-partitions = 2
listen-mode = "tcp"
disable-telemetry = true
rocksdb-total-memory-size = "256 MiB"
metadata-update-interval = "500ms"
gossip-suspect-interval = "300ms"
${listen(address)}
[admin]
heartbeat-interval = "250ms"
${listen(admin)}
[ingress]
${listen(ingress)}
[worker]
durability-mode = "balanced"
[worker.invoker]
tmp-dir = "${join(dir, 'tmp')}"
[worker.snapshots]
destination = "${snapshots.url}"
aws-region = "${s3.region}"
aws-endpoint-url = "${s3.endpoint}"
aws-allow-http = true
aws-access-key-id = "${s3.accessKeyId}"
aws-secret-access-key = "${s3.secretAccessKey}"
`,
  );
  const config = {
    driver: 'restate',
    cluster: { name: 'bank' },
    addresses: [address],
    metaStore: { kind: 'builtin' },
    stateDir: 'state',
    repository: { url: `file://${dir}/repository` },
    partitionSnapshots: snapshots,
  };
  await writeFile(join(dir, 'vlog-dr.yaml'), stringify(config));
  const control = new LocalNodeControl([node], { runDir: join(dir, 'run'), clock: realClock });
  await control.start(node);
  const read = async () => {
    const tables = Object.entries(QUERIES).map(async ([name, query]) => [
      name,
      (await post(`${admin}/query`, { query })).rows,
    ]);
    return await Promise.all(tables).then(Object.fromEntries, () => undefined);
  };
  return { admin, ingress, read, stop: () => control.stop(node, 'at once') };
}

export async function post(url: string, body?: unknown) {
  const headers = {
    accept: 'application/json',
    ...(body !== undefined && { 'content-type': 'application/json' }),
  };
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) });
  const text = await response.text();
  if (!response.ok) throw new Error(`${url} answered ${response.status}: ${text}`);
  return text === '' ? undefined : JSON.parse(text);
}

/** Repeats a request until the node accepts it. */
export async function postWhenReady(url: string, body?: unknown): Promise<void> {
  await until(url, () =>
    post(url, body).then(
      () => true,
      () => false,
    ),
  );
}
