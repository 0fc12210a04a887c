import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { request as httpRequest } from 'undici';
import type { App } from '../../../commands/shared/app.ts';
import { DrError, ignorePortError, messageOf } from '../../../core/errors.ts';
import { listJoined } from '../../../core/restate/evidence.ts';
import { lastReplicated, NODES } from '../../../core/restate/values.ts';
import { plural } from '../../../core/text.ts';
import { RestateClient } from '../../../engines/restate/client/client.ts';
import type { RestateCluster } from '../../../engines/restate/cluster.ts';
import { decodedOrUndefined, decodeNodes } from '../../../engines/restate/format/decode.ts';
import { replaceFile } from '../../../system/files.ts';
import { readReplyText } from '../../../system/input.ts';
import { freePorts } from '../../../system/network.ts';
import { pollUntil } from '../../../system/retry.ts';
import { paths, type Sandbox, urlOf } from '../layout.ts';
import { METASTORES } from '../metaStores.ts';
import type { SandboxState, SandboxStatus } from '../results.ts';
import { type MadeWith, makeSandbox } from '../up.ts';
import {
  countCopies,
  nodeConfig,
  nodeConfigPath,
  nodesOf,
  restateSandbox,
  restateSandboxConfig,
} from './members.ts';
import { readChains } from './settle.ts';

interface RestateUpRequest {
  readonly dir: string;
  readonly nodes: number;
  readonly metaStore: 'builtin' | 'etcd';
  /** The number of dedicated nodes for the built-in store. If it is 0, the store runs on all nodes. */
  readonly metadataNodes: number;
  /** Each partition has one log. */
  readonly partitions: number;
  readonly repository?: string;
  readonly s3?: NonNullable<SandboxState['s3']>;
  readonly madeWith?: MadeWith;
}

const READY_MS = 60_000;

/** Creates a Restate cluster and deploys the counters on it, or restarts a stopped one. */
export async function upRestateSandbox(app: App, request: RestateUpRequest): Promise<SandboxStatus> {
  return await makeSandbox(app, request, {
    design: () => design(app, request),
    start: async (sandbox) => {
      const { dir, state } = sandbox;
      await mkdir(join(dir, 'nodes'));
      for (const { id } of nodesOf(state))
        await replaceFile(nodeConfigPath(dir, id), nodeConfig(sandbox, id));
      await replaceFile(paths.config(dir), restateSandboxConfig(sandbox));
      await startAll(app, sandbox);
    },
  });
}

async function design(app: App, request: RestateUpRequest): Promise<SandboxState> {
  const free = await freePorts(3 * request.nodes + 1 + request.metadataNodes);
  const take = () => free.shift() ?? 0;
  const named = (letter: string, length: number) =>
    Array.from({ length }, (_, index) => `${letter}${index + 1}`);
  const ids = named('n', request.nodes);
  return {
    schemaVersion: 1,
    name: 'sandbox',
    clusterId: app.random.uuid(),
    logServers: ids.map((id) => ({ id, port: take(), location: 'local/z1/r1' })),
    restate: {
      nodes: ids.map((id) => ({ id, adminPort: take(), ingressPort: take() })),
      counters: { id: 'counters', port: take() },
    },
    metaStore:
      request.metaStore === 'etcd'
        ? await METASTORES.etcd.design()
        : { kind: 'builtin', members: named('m', request.metadataNodes).map((id) => ({ id, port: take() })) },
    ...(request.repository === undefined ? {} : { repository: request.repository }),
    ...(request.s3 && { s3: request.s3 }),
    ...(request.madeWith && { madeWith: { ...request.madeWith } }),
    logs: Array.from({ length: request.partitions }, (_, index) => String(index)),
  };
}

async function startAll(app: App, sandbox: Sandbox): Promise<void> {
  const { state, dir } = sandbox;
  const access = restateSandbox(sandbox, app.clock);
  const stage = app.reporter.stage('starting the processes');
  // Start the metadata store first, because the nodes exit if it does not respond yet.
  await Promise.all(state.metaStore.members.map(({ id }) => access.start(id)));
  await Promise.all([...state.logServers.map(({ id }) => id), 'counters'].map((id) => access.start(id)));
  app.signal.throwIfAborted();
  stage.update('provisioning the cluster');
  const nodes = nodesOf(state);
  await provision(urlOf(nodes.at(-1)?.port ?? 0), state);
  const { cluster } = await app.connectRestateTo(paths.config(dir), { create: true });
  await awaitServing(app, cluster, { nodes: nodes.length, partitions: state.logs.length });
  const fingerprint = await readFingerprint(cluster);
  await replaceFile(paths.config(dir), restateSandboxConfig(sandbox, fingerprint));
  stage.update('deploying the counters');
  await deployCounters(state);
  stage.done(`${plural(nodes.length, 'node')}, ${plural(state.logs.length, 'partition')}`);
}

/** Provisions the cluster in the same way as `restatectl provision`. */
async function provision(address: string, state: SandboxState): Promise<void> {
  const client = new RestateClient({ requestTimeoutMs: READY_MS });
  try {
    const replication = { replication_property: `{node: ${countCopies(state)}}` };
    await client.ask(address, {
      method: 'node_ctl_svc.NodeCtlSvc/ProvisionCluster',
      request: {
        dry_run: false,
        num_partitions: state.logs.length,
        partition_replication: replication,
        log_provider: 'replicated',
        log_replication: replication,
      },
      changes: true,
    });
  } finally {
    client.close();
  }
}

interface Wanted {
  readonly nodes: number;
  readonly partitions: number;
}

/**
 * Waits until the cluster can survive the loss of any node: all nodes have joined, and every partition has a
 * leader, a follower and a log on three nodes. A single node only has to lead every partition.
 */
export async function awaitServing(
  app: Pick<App, 'clock' | 'signal'>,
  cluster: RestateCluster,
  wanted: Wanted,
): Promise<void> {
  const schedule = { forMs: READY_MS, everyMs: 100, signal: app.signal };
  if (await pollUntil(app.clock, schedule, () => serves(cluster, wanted))) return;
  throw new DrError('E_UNREACHABLE', {
    message: 'The Restate nodes were started, but did not form a cluster. The sandbox holds no data.',
  });
}

async function serves(cluster: RestateCluster, { nodes, partitions }: Wanted): Promise<boolean> {
  const joined = listJoined(await cluster.observe()).filter(
    ({ ident }) => ident.status === 'ALIVE' && ident.metadataServer !== 'STANDBY',
  );
  if (joined.length < nodes) return false;
  const replicas = (await cluster.replicas())?.filter(({ replay }) => replay === 'active') ?? [];
  const retained = replicas.filter(
    (one) =>
      one.leads &&
      (nodes === 1 || replicas.some((other) => other !== one && other.partitionId === one.partitionId)),
  );
  if (new Set(retained.map(({ partitionId }) => partitionId)).size < partitions) return false;
  return nodes === 1 || (await widenLogs(cluster));
}

/** Enough nodes for two copies and one spare. */
const NODESET = 3;

/**
 * Extends every log to three nodes, and returns whether all logs already had three.
 *
 * A log that was created before the third node joined has only two nodes, and stops permanently if one of
 * them fails. Restate moves a log only if its partition has a leader, and no leader can be elected without
 * the log.
 */
async function widenLogs(cluster: RestateCluster): Promise<boolean> {
  const narrow = [...(await readChains(cluster)).logs].flatMap(([logId, segments]) => {
    const last = lastReplicated(segments);
    return last !== undefined && last.nodeset.length < NODESET ? { logId, ...last } : [];
  });
  // Restate adds nodes to the requested nodeset until it has three.
  for (const log of narrow)
    await ignorePortError(() => cluster.sealAndExtend({ ...log, sequencer: log.sequencer.id }));
  return narrow.length === 0;
}

async function readFingerprint(cluster: RestateCluster): Promise<bigint> {
  const nodes = decodedOrUndefined(await cluster.registers.get(NODES), decodeNodes);
  if (nodes !== undefined) return nodes.fingerprint;
  throw new DrError('E_CORRUPT', {
    message: `${NODES} of the new cluster cannot be read. Nothing was changed.`,
  });
}

/** Registers the first version of the application: the counters and the bank. */
async function deployCounters(state: SandboxState): Promise<void> {
  const body = JSON.stringify({ uri: urlOf(state.restate?.counters.port ?? 0), force: true });
  let last = 'no node was asked';
  for (const { adminPort } of state.restate?.nodes ?? []) {
    try {
      const response = await httpRequest(`${urlOf(adminPort)}/deployments`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body,
      });
      last = await readReplyText(response.body);
      if (response.statusCode < 300) return;
    } catch (error) {
      last = messageOf(error);
    }
  }
  throw new DrError('E_UNREACHABLE', {
    message: `The counters could not be deployed: ${last}. The cluster runs without them.`,
  });
}
