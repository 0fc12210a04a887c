import { attempt, DrError, ignorePortError, isPortError, PortError } from '../../../core/errors.ts';
import type { RegisterValue } from '../../../core/registerSet.ts';
import { listAnswered, type NodeEvidence } from '../../../core/restate/evidence.ts';
import type { RebuiltRegister } from '../../../core/restate/rebuild/setEvidence.ts';
import type { Placement } from '../../../core/restate/restore/newCluster.ts';
import { PROVISIONING_ADVICE } from '../../../core/restate/restore/target.ts';
import { type FoundSet, guessedVersion, versionAbove } from '../../../core/restate/sets.ts';
import {
  CHAINS,
  type ClusterNode,
  EPOCH_PREFIX,
  NODES,
  type NodesConfiguration,
  PARTITIONS,
  RULES,
  SCHEMA,
} from '../../../core/restate/values.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { pollUntil, retry } from '../../../system/retry.ts';
import type { RestateContext } from '../context.ts';
import { decodedOrUndefined, decodeNodes, decodePartitionTable } from '../format/decode.ts';
import { encodeEpoch, patchFeatures, registerValue } from '../format/encode.ts';
import { identAt, pollNodes } from '../nodes/nodeControl.ts';
import { mayPassWhileFilling, patchRegister } from '../registers/patch.ts';
import { claimCluster } from './claim.ts';

/** Turns empty nodes into a cluster with the partitions of an old one. Every function here is idempotent. */

const RETRYING = { forMs: 120_000, everyMs: 100 };
const EPOCHS_AT_A_TIME = 16;
/** Any replication that the restored cluster will not have. See `announce`. */
const PLACEHOLDER = { node: 99 };

async function readNodes({ cluster }: RestateContext): Promise<NodesConfiguration> {
  const nodes = decodedOrUndefined(await cluster.registers.get(NODES), decodeNodes);
  if (nodes !== undefined) return nodes;
  throw new PortError('unavailable', {
    subject: `restate ${NODES}`,
    message: 'the cluster is not provisioned',
  });
}

interface Provisioning {
  readonly address: string;
  readonly old: FoundSet;
  readonly plannedAt: number;
  /** See `claimCluster`. */
  readonly claim: string | undefined;
}

/**
 * Provisions a cluster without partitions, gives it the old features and deployments, and returns its new
 * fingerprint. The features decide which partition owns an idempotency key.
 */
export async function provisionEmpty(
  context: RestateContext,
  { address, old, plannedAt, claim }: Provisioning,
): Promise<bigint> {
  const { cluster, clock } = context;
  await retry(clock, RETRYING, () => cluster.provision(address, PLACEHOLDER), mayPassWhileFilling);
  // If something else provisions the nodes at the same moment, its partition table may not be written yet.
  const readTable = () => retry(clock, RETRYING, () => cluster.registers.get(PARTITIONS));
  const table = await pollUntil(clock, RETRYING, readTable);
  if ((decodedOrUndefined(table, decodePartitionTable)?.partitions.length ?? 0) > 0)
    throw new DrError('E_PLAN_OUT_OF_DATE', {
      message:
        'Something else has provisioned the new nodes, with partitions of their own. No data was restored.',
      hint: `${PROVISIONING_ADVICE} Then start the nodes with empty data directories, and plan again.`,
    });
  if (claim !== undefined) await claimCluster(context, claim);
  // A node fetches the deployments when it joins, and only every ten seconds after that, so they are written
  // first.
  await writeServices(context, old, plannedAt);
  const { features, fingerprint } = await retry(clock, RETRYING, () => readNodes(context));
  const wanted = old.nodes?.features ?? features;
  if (features.toSorted().join() !== wanted.toSorted().join())
    await patchRegister(context, NODES, (bytes, version) => patchFeatures(bytes, version, wanted));
  return fingerprint;
}

/**
 * The nodes may have been emptied and restored again since a run was interrupted. That run must then not
 * write its logs and snapshots over those of the other cluster.
 */
export async function assertProvisionedAs(context: RestateContext, fingerprint: bigint): Promise<void> {
  const { cluster, clock } = context;
  const readFingerprint = async (): Promise<bigint | undefined> => {
    const stored = await attempt(() => cluster.registers.get(NODES));
    if (!isPortError(stored)) return decodedOrUndefined(stored, decodeNodes)?.fingerprint;
    // The built-in store of emptied nodes cannot be read.
    const stores = listAnswered(await cluster.observe()).flatMap(({ ident }) => ident.metadataServer ?? []);
    if (stores.length > 0 && stores.every((state) => state === 'AWAITING_PROVISIONING')) return undefined;
    throw stored;
  };
  if ((await retry(clock, RETRYING, readFingerprint)) === fingerprint) return;
  throw new DrError('E_PLAN_OUT_OF_DATE', {
    message: `The nodes no longer belong to cluster ${fingerprint}, which this run provisioned.`,
    hint: 'Run `vlog-dr assess`. If the nodes are empty, plan the restore again.',
  });
}

/** Writes the deployments and the rules of the old cluster. */
export async function writeServices(
  context: RestateContext,
  old: Pick<FoundSet, 'name' | 'registers'>,
  plannedAt: number,
): Promise<void> {
  for (const key of [SCHEMA, RULES]) {
    const value = old.registers.get(key);
    if (value === undefined) continue;
    // A partition may have seen a later version than the backup has, and would ignore new deployments up to
    // that version.
    const version = versionAbove(value.version, guessedVersion(plannedAt));
    const lifted = registerValue({ key, version, content: { kind: 'lifted', value }, from: old.name });
    await raise(context, key, key === SCHEMA ? lifted : value);
  }
}

/** Writes a register unless it already has that version or a later one. */
export async function raise(
  { cluster, clock }: RestateContext,
  key: string,
  value: RegisterValue,
): Promise<void> {
  const { registers } = cluster;
  await retry(clock, RETRYING, async () => {
    const current = await registers.get(key);
    if ((current?.version ?? 0) >= value.version) return;
    if ((await registers.compareAndSet(key, current?.version, value)).outcome === 'installed') return;
    throw new PortError('conflict', { subject: `restate ${key}`, message: 'nodes keep changing it' });
  });
}

/** Waits until the nodes at these addresses have joined and can store records. */
export async function awaitMembers(
  context: RestateContext,
  addresses: readonly string[],
): Promise<(ClusterNode & { readonly dialled: string })[]> {
  const list = async (): Promise<(ClusterNode & { readonly dialled: string })[]> => {
    const observed = await context.cluster.observe();
    const nodes = (await ignorePortError(() => readNodes(context)))?.nodes ?? [];
    return addresses.flatMap((dialled) => {
      const ident = identAt(observed, dialled);
      const node = nodes.find(({ id }) => id === ident?.node?.id);
      const isReady = node?.storageState === 'read-write' || node?.roles.includes('log-server') === false;
      return node !== undefined && isReady ? [{ ...node, dialled }] : [];
    });
  };
  const members = await pollUntil(context.clock, RETRYING, list, ({ length }) => length === addresses.length);
  const missing = addresses.filter((address) => !members.some(({ dialled }) => dialled === address));
  if (missing.length === 0) return members;
  throw new DrError('E_UNREACHABLE', {
    message:
      `The nodes at ${missing.join(', ')} did not join the new cluster. ` +
      'It has no partitions and no data yet.',
    hint: 'Check their output and their `metadata-client.addresses`. Start any that has exited, and resume the run.',
  });
}

export interface Layout {
  readonly old: FoundSet;
  readonly placement: Placement;
  readonly addresses: readonly string[];
}

/**
 * Writes the epochs and the chains. No partition starts before `writePartitions`, so the logs stay unchanged.
 */
export async function writeChains(context: RestateContext, layout: Layout, freeze?: string): Promise<void> {
  const { old, placement } = layout;
  await TaskPool.each(placement.epochs, EPOCHS_AT_A_TIME, async (epoch) => {
    const bytes = encodeEpoch(
      { ...epoch, ...(freeze !== undefined && { freeze }) },
      BigInt(context.clock.now()),
    );
    await raise(context, `${EPOCH_PREFIX}${epoch.partitionId}`, { version: epoch.version, bytes });
  });
  const base = old.registers.get(CHAINS);
  if (base === undefined) throw new Error(`${old.name} has no ${CHAINS}`);
  const logs = new Map([...placement.loglets].map(([logId, loglet]) => [logId, [loglet]]));
  const content = {
    kind: 'chains' as const,
    base,
    chains: { version: base.version, logs },
    made: new Set(logs.keys()),
    replication: placement.logReplication,
  };
  await replaceRegister(context, { key: CHAINS, content, from: old.name });
  await announce(context, layout, [CHAINS, SCHEMA]);
}

/** Writes the partition table, upon which the nodes fetch the snapshots and apply the records. */
export async function writePartitions(context: RestateContext, layout: Layout): Promise<void> {
  const { old, placement } = layout;
  const base = old.registers.get(PARTITIONS);
  if (base === undefined || old.table === undefined) throw new Error(`${old.name} has no ${PARTITIONS}`);
  const { partitionReplication: replication } = placement;
  const content = { kind: 'table' as const, base, table: old.table, ...(replication && { replication }) };
  await replaceRegister(context, { key: PARTITIONS, content, from: old.name });
  await announce(context, layout, [PARTITIONS]);
}

function replaceRegister(context: RestateContext, register: Omit<RebuiltRegister, 'version'>): Promise<void> {
  return patchRegister(context, register.key, (_, version) => registerValue({ ...register, version }).bytes);
}

/**
 * Waits until every node has these registers. Nodes poll the store only every ten seconds, so this speeds
 * them up by asking the controller to replace the placeholder replication. The controller's cached register
 * is outdated, so the controller reloads it, finds nothing to change, and tells the other nodes.
 */
async function announce(context: RestateContext, layout: Layout, keys: readonly string[]): Promise<void> {
  const { cluster } = context;
  const { logReplication: log, partitionReplication } = layout.placement;
  const partition = keys.includes(PARTITIONS) ? partitionReplication : undefined;
  const versions = await retry(context.clock, RETRYING, () => cluster.registers.versions());
  await ignorePortError(() => cluster.setReplication({ log, ...(partition && { partition }) }));
  const findBehind = (nodes: readonly NodeEvidence[]): string[] =>
    layout.addresses.filter((address) =>
      keys.some((key) => (identAt(nodes, address)?.versions.get(key) ?? 0) < (versions.get(key) ?? 0)),
    );
  const behind = findBehind(await pollNodes(context, (nodes) => findBehind(nodes).length === 0));
  if (behind.length === 0) return;
  throw new DrError('E_UNREACHABLE', {
    message: `The nodes at ${behind.join(', ')} have not loaded ${keys.join(' and ')}.`,
    hint: 'Check their output, then resume the run.',
  });
}
