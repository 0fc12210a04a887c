import { join } from 'node:path';
import { stringify } from 'yaml';
import { serverProgram } from '../../../engines/restate/nodes/local.ts';
import { connectTo } from '../../../engines/restate/nodes/localEvidence.ts';
import { packagePath } from '../../../system/packageFiles.ts';
import type { Clock } from '../../../system/ports.ts';
import { describeEtcdMember, startEtcdMember } from '../etcd.ts';
import { metaStoreDataOf, paths, requireMember, type Sandbox, type Startable, urlOf } from '../layout.ts';
import { startProcess } from '../processes.ts';
import type { SandboxState } from '../results.ts';

/** The application's service, bundled with Restate's SDK. */
const SERVICE = packagePath('dist/bundle/restateService.js');

/** Returns a sandbox that can start its nodes, its etcd members and the application's service by id. */
export function restateSandbox(sandbox: Sandbox, clock: Clock): Startable {
  const { logServers, metaStore, restate } = sandbox.state;
  const start = async (id: string): Promise<void> => {
    const kind = requireMember(sandbox, id);
    if (kind === 'metaStore' && metaStore.kind === 'etcd')
      return await startEtcdMember({ sandbox, clock }, id);
    const port = [...logServers, ...metaStore.members, restate?.counters].find((one) => one?.id === id)?.port;
    const [path, ...args] =
      kind === 'service'
        ? [process.execPath, SERVICE, String(port)]
        : [await serverProgram(), '-c', nodeConfigPath(sandbox.dir, id), '--no-logo'];
    await startProcess({ sandbox, clock }, id, {
      args,
      program: { path, env: process.env },
      // Check only the port, because a node that waits for its metadata store listens but does not respond.
      ready: async () => (await connectTo(urlOf(port ?? 0))) === 'accepted',
    });
  };
  return { sandbox, clock, start };
}

/** Small enough for a laptop. Restate's default is 2 GiB for each node. */
const ROCKSDB_MEMORY = '96 MiB';

export const nodeConfigPath = (dir: string, id: string) => join(dir, 'nodes', `${id}.toml`);

/** A cluster keeps two copies of each record and partition, unless it has only one node. */
export function countCopies({ logServers }: SandboxState): number {
  return Math.min(2, logServers.length);
}

/**
 * Returns the Restate configuration file of one node. It sets every address, because the default ports may be
 * in use.
 */
export function nodeConfig(sandbox: Sandbox, id: string): string {
  const { state, dir } = sandbox;
  const fabric = [...state.logServers, ...state.metaStore.members].find((one) => one.id === id);
  if (fabric === undefined) throw new Error(`${id} is not a node of this sandbox`);
  const more = state.restate?.nodes.find((one) => one.id === id);
  const roles = more === undefined ? ['metadata-server'] : ['http-ingress', 'admin', 'worker', 'log-server'];
  if (more !== undefined && isInNodes(state)) roles.push('metadata-server');
  const data = more === undefined ? metaStoreDataOf(sandbox, id) : paths.logServerData(dir, id);
  return `roles = ${JSON.stringify(roles)}
cluster-name = "${state.name}"
node-name = "${id}"
auto-provision = false
default-num-partitions = 2
default-replication = ${countCopies(state)}
base-dir = "${data}"
listen-mode = "tcp"
disable-telemetry = true
rocksdb-total-memory-size = "${ROCKSDB_MEMORY}"
${listen(fabric.port)}
[metadata-client]
${metadataClient(state)}
[bifrost]
default-provider = "replicated"
${countCopies(state) === 1 ? KEEPS_LOGS : ''}${more === undefined ? '' : worker(more, join(dir, 'tmp', id))}`;
}

/** By default, a single node trims its logs without waiting for snapshots, which rules out restore points. */
const KEEPS_LOGS = '[worker]\ndurability-mode = "balanced"\n';

/**
 * Sets `tmp-dir`, because by default a node leaves a directory behind in the system's temporary directory at
 * every start.
 */
function worker(ports: { readonly adminPort: number; readonly ingressPort: number }, tmpDir: string): string {
  return (
    `[admin]\n${listen(ports.adminPort)}\n[ingress]\n` +
    `${listen(ports.ingressPort)}\n[worker.invoker]\ntmp-dir = "${tmpDir}"\n`
  );
}

/** Whether the sandbox uses Restate's built-in metadata store without dedicated metadata nodes. */
function isInNodes({ metaStore: { kind, members } }: SandboxState): boolean {
  return kind === 'builtin' && members.length === 0;
}

function listen(port: number): string {
  return `bind-address = "127.0.0.1:${port}"\nadvertised-address = "${urlOf(port)}/"`;
}

function metadataClient(state: SandboxState): string {
  const { metaStore, logServers } = state;
  const holders = isInNodes(state) ? logServers : metaStore.members;
  const addresses = holders.map(({ port }) =>
    metaStore.kind === 'etcd' ? `127.0.0.1:${port}` : `${urlOf(port)}/`,
  );
  return (
    `type = "${metaStore.kind === 'etcd' ? 'etcd' : 'replicated'}"\naddresses = ` +
    `${JSON.stringify(addresses)}`
  );
}

/** Every process that is a Restate node. */
export function nodesOf({ logServers, metaStore }: SandboxState) {
  return [...logServers, ...(metaStore.kind === 'builtin' ? metaStore.members : [])];
}

/**
 * Returns the contents of `DIR/vlog-dr.yaml`. The fingerprint is known only after the cluster is provisioned.
 */
export function restateSandboxConfig(sandbox: Sandbox, fingerprint?: bigint): string {
  const { state, dir } = sandbox;
  const { metaStore } = state;
  const nodes = nodesOf(state);
  return stringify({
    driver: 'restate',
    cluster: { name: state.name, fingerprint: fingerprint?.toString() },
    addresses: nodes.map(({ port }) => urlOf(port)),
    metaStore:
      metaStore.kind === 'etcd'
        ? {
            kind: 'etcd',
            endpoints: metaStore.members.map(({ port }) => urlOf(port)),
            members: metaStore.members.map(describeEtcdMember),
            localRunDir: 'run',
          }
        : { kind: 'builtin' },
    nodes: nodes.map(({ id, port }) => ({
      name: id,
      address: urlOf(port),
      dataDir: metaStore.members.some((member) => member.id === id)
        ? join('metastore', id)
        : join('data', id),
      configFile: nodeConfigPath(dir, id),
    })),
    localRunDir: 'run',
    ...(state.repository === undefined ? {} : { repository: { url: state.repository, ...state.s3 } }),
    timeouts: { requestMs: 5_000 },
    stateDir: 'state',
  });
}
