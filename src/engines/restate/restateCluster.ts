import { normalAddress } from '../../config/restateAddresses.ts';
import { PortError } from '../../core/errors.ts';
import type { RegisterValue } from '../../core/registerSet.ts';
import type {
  DigestRange,
  NodeEvidence,
  NodeIdent,
  NodeSettings,
  PartitionAnswer,
  PartitionStatus,
  ReplicaStatus,
  ScatteredCopy,
  SequencerStatus,
} from '../../core/restate/evidence.ts';
import type { SignOfLife } from '../../core/restate/nodes/signsOfLife.ts';
import type { StoreInUse } from '../../core/restate/nodes/storeInUse.ts';
import { type ExtendRequest, formatReplication } from '../../core/restate/values.ts';
import type { RegisterStore } from '../../log/registerStore.ts';
import { TaskPool } from '../../system/concurrency.ts';
import { systemClock } from '../../system/machine.ts';
import { adminAddresses, checkAdmins, queryAdmin, readSubscription } from './client/adminApi.ts';
import { readApplicationSettings } from './client/applicationSettings.ts';
import { CONTROLLER, RestateClient, type RestateClientOptions } from './client/client.ts';
import { Fabric } from './client/fabric/fabric.ts';
import { readCopy, readDigest } from './client/logServerCalls.ts';
import { NodeObserver } from './client/nodeObserver.ts';
import {
  addressesIn,
  askDefaultFeatures,
  askFirstAble,
  observeNode,
  onceEach,
  readCapabilities,
  readIdent,
  withoutFormerAddresses,
} from './client/nodes.ts';
import {
  askTables,
  listAliveNodes,
  nodeSettings,
  type Query,
  readNodeTime,
  readPartitions,
  readReplicas,
  readSequencers,
  snapshotDestinations,
  snapshotRepository,
} from './client/sql.ts';
import type { AdminStatus, RestateCluster } from './cluster.ts';
import type { AddressBook } from './nodes/addressBook.ts';
import { provisionWithoutPartitions } from './nodes/provision.ts';
import { KnownAddresses } from './observe/knownAddresses.ts';
import { findSignsOfLife, type LivenessProbe } from './observe/liveness.ts';
import { type ConfiguredStore, StoreLocator } from './observe/locateStore.ts';
import { BuiltinStore } from './registers/builtinStore.ts';
import { askAsClient, type ClientView } from './registers/clientView.ts';

interface RestateClusterOptions extends RestateClientOptions, ConfiguredStore {
  readonly addresses: readonly string[];
  /** The nodes that the configuration names. */
  readonly nodes?: readonly { readonly name: string; readonly address: string }[];
  readonly addressBook?: AddressBook;
}

/** A seal waits for log-servers that may be dead, and for a write to the metadata store. */
const CONTROL_TIMEOUT_MS = 30_000;
/** Flushing or snapshotting a large partition takes a long time. */
const FLUSH_TIMEOUT_MS = 10 * 60_000;
/**
 * The limit per node. A call's timeout runs from its start, so with thousands of concurrent calls most would
 * time out, and the node would be reported as unreachable.
 */
const CALLS_AT_A_TIME = 64;

export class GrpcRestateCluster implements RestateCluster {
  readonly kind = 'restate';
  readonly records: Fabric;
  /** The connections to the nodes. They are closed with the cluster. */
  readonly client: RestateClient;
  readonly #known: KnownAddresses;
  readonly #names: ReadonlyMap<string, string>;
  readonly #requestTimeoutMs: number;
  readonly #addressBook: AddressBook | undefined;
  readonly #query: Query = (text) => askTables(this.client, this.#known.distinct(), text);
  readonly #stores: StoreLocator;
  readonly #observer: NodeObserver;
  #view: Promise<ClientView> | undefined;

  constructor(options: RestateClusterOptions) {
    this.client = new RestateClient(options);
    this.records = new Fabric(this.client, CONTROL_TIMEOUT_MS);
    this.#requestTimeoutMs = options.requestTimeoutMs;
    this.#addressBook = options.addressBook;
    const ask = (address: string): Promise<NodeEvidence> => observeNode(this.client, address);
    this.#observer = new NodeObserver(ask, systemClock, options.requestTimeoutMs);
    this.#known = new KnownAddresses(options.addresses.map(normalAddress));
    this.#names = new Map(options.nodes?.map(({ name, address }) => [normalAddress(address), name]));
    this.#stores = new StoreLocator(this.client, () => this.#known.distinct(), options);
  }

  get registers(): RegisterStore {
    return this.#stores.current;
  }

  /** The chains register as it was last read, by any caller. */
  get lastChains(): RegisterValue | undefined {
    return this.#stores.lastChains;
  }

  locateStore(): Promise<StoreInUse> {
    return this.#stores.locate(this);
  }

  async observe(further: readonly string[] = []): Promise<readonly NodeEvidence[]> {
    this.#known.add(further.map(normalAddress));
    const seen = new Map<string, NodeEvidence>();
    const found = new Set(this.#known.all());
    let asked = [...found];
    while (asked.length > 0) {
      for (const one of await Promise.all(asked.map((address) => this.#observer.observe(address)))) {
        seen.set(one.address, one);
        if (one.answer.kind === 'answered')
          for (const address of addressesIn(one.answer.caches)) found.add(address);
      }
      // The remembered nodes may have been down when this process started.
      if ([...seen.values()].every(({ answer }) => answer.kind !== 'answered'))
        for (const address of (await this.#addressBook?.findMembers(this.client, found)) ?? [])
          found.add(address);
      asked = [...found].filter((address) => !seen.has(address));
    }
    const nodes = withoutFormerAddresses(onceEach([...seen.values()]), this.#names);
    this.#known.learn(seen, nodes);
    await this.#addressBook?.update(nodes, this.#known.configured);
    return nodes;
  }

  /** Looks for the cluster at the addresses that earlier commands discovered, if no configured one answers. */
  async recallAddresses(): Promise<void> {
    const recalled = (await this.#addressBook?.recall(this.client, this.#known.configured)) ?? [];
    this.#known.add(recalled);
  }

  async listRemembered(): Promise<readonly string[]> {
    return (await this.#addressBook?.list()) ?? [];
  }

  identify(address: string): Promise<NodeIdent> {
    return readIdent(this.client, normalAddress(address));
  }

  readTime(address: string): Promise<number | undefined> {
    return readNodeTime(this.client, normalAddress(address));
  }

  readDate(address: string): Promise<number | undefined> {
    return this.client.readDate(normalAddress(address));
  }

  observeNode(address: string): Promise<NodeEvidence> {
    return observeNode(this.client, normalAddress(address));
  }

  signsOfLife(observed: readonly NodeEvidence[]): Promise<readonly SignOfLife[]> {
    const deps: LivenessProbe = {
      aliveAccordingTo: (address) => listAliveNodes(this.client, address),
      copies: (address, logletIds) => this.copies(address, logletIds),
      settings: () => this.settings(),
      clock: systemClock,
    };
    return findSignsOfLife(deps, observed);
  }

  async copies(address: string, logletIds: readonly bigint[]): Promise<readonly ScatteredCopy[]> {
    return await TaskPool.each(logletIds, CALLS_AT_A_TIME, (logletId) =>
      readCopy(this.client, address, logletId),
    );
  }

  digest(...[address, asked]: Parameters<RestateCluster['digest']>): Promise<readonly DigestRange[]> {
    return readDigest(this.client, address, asked);
  }

  partitions(): Promise<readonly PartitionStatus[] | undefined> {
    return readPartitions(this.#query);
  }

  replicas(): Promise<readonly ReplicaStatus[] | undefined> {
    return readReplicas(this.#query);
  }

  async answers(partitionId: number): Promise<PartitionAnswer> {
    // Hundreds of partitions are called concurrently. They share one query, because a query for each would
    // overload the nodes.
    this.#view ??= this.#viewOfClients().finally(() => {
      this.#view = undefined;
    });
    return await askAsClient(await this.#view, { partitionId, timeoutMs: this.#requestTimeoutMs });
  }

  async admins(): Promise<readonly AdminStatus[]> {
    const addresses = await adminAddresses(this.client, this.#known.distinct());
    return await checkAdmins(this.client.dialer, addresses, this.#requestTimeoutMs);
  }

  settings(): Promise<readonly NodeSettings[]> {
    return nodeSettings(this.#query);
  }

  applicationSettings(): ReturnType<RestateCluster['applicationSettings']> {
    return readApplicationSettings(this.#query);
  }

  snapshotRepository(): Promise<'configured' | 'none' | 'unknown'> {
    return snapshotRepository(this.#query);
  }

  snapshotDestinations(): Promise<readonly (string | null)[]> {
    return snapshotDestinations(this.#query);
  }

  capabilities(address: string): ReturnType<RestateCluster['capabilities']> {
    return readCapabilities((name) => this.client.listEnum(normalAddress(address), name));
  }

  defaultFeatures(): Promise<readonly string[] | undefined> {
    return askDefaultFeatures(this.client, this.#known.distinct());
  }

  sequencers(): Promise<readonly SequencerStatus[] | undefined> {
    return readSequencers(this.#query);
  }

  async queryApplication(query: string): ReturnType<RestateCluster['queryApplication']> {
    return await queryAdmin(this.client.dialer, await this.admins(), query);
  }

  async describeSubscription(id: string): ReturnType<RestateCluster['describeSubscription']> {
    return await readSubscription(this.client.dialer, await this.admins(), id);
  }

  requestAdmin(
    ...request: Parameters<RestateCluster['requestAdmin']>
  ): ReturnType<RestateCluster['requestAdmin']> {
    return this.client.dialer.request(...request);
  }

  async findTail(logId: number): Promise<{ readonly state: 'open' | 'sealed'; readonly lsn: bigint }> {
    const { tail_state, tail_lsn } = await this.#control<{ tail_state: string; tail_lsn: string }>(
      'FindTail',
      { log_id: logId },
    );
    return { state: tail_state === 'SEALED' ? 'sealed' : 'open', lsn: BigInt(tail_lsn) };
  }

  async seal({ logId, tail, reason }: Parameters<RestateCluster['seal']>[0]) {
    const { tail_offset } = await this.#control<{ tail_offset: string }>(
      'SealChain',
      {
        log_id: logId,
        // With descriptors that come from reflection, a map is sent as a list of pairs.
        context: [{ key: 'reason', value: reason }],
        ...(tail === undefined ? {} : { tail_lsn: tail.toString() }),
      },
      true,
    );
    return { lsn: BigInt(tail_offset) };
  }

  async sealAndExtend({ logId, replication, nodeset, sequencer }: ExtendRequest): Promise<void> {
    await this.#control(
      'SealAndExtendChain',
      {
        log_id: logId,
        min_version: { value: 0 },
        extension: {
          provider: 'replicated',
          replication: { replication_property: formatReplication(replication) },
          nodeset: nodeset.map((id) => ({ id })),
          sequencer: { id: sequencer },
        },
      },
      true,
    );
  }

  async setReplication(wanted: Parameters<RestateCluster['setReplication']>[0]): Promise<void> {
    const { cluster_configuration: current } = await this.#control<{ cluster_configuration: object }>(
      'GetClusterConfiguration',
      {},
    );
    await this.#control(
      'SetClusterConfiguration',
      {
        cluster_configuration: {
          ...current,
          ...(wanted.partition && {
            partition_replication: { replication_property: formatReplication(wanted.partition) },
          }),
          bifrost_provider: {
            ...('bifrost_provider' in current ? (current.bifrost_provider as object) : {}),
            replication_property: { replication_property: formatReplication(wanted.log) },
          },
        },
      },
      true,
    );
  }

  async rereadEpochs(): Promise<void> {
    const call = {
      method: `${CONTROLLER}/SyncEpochMetadata`,
      request: {},
      timeoutMs: this.#requestTimeoutMs,
    };
    // Only the leading controller accepts the call, and the others do not forward it.
    await Promise.any(this.#known.distinct().map((address) => this.client.ask(address, call))).catch(
      ({ errors }: AggregateError) => Promise.reject(errors[0]),
    );
  }

  async flushPartitions(address: string): Promise<void> {
    const { results } = await this.client.ask<{ results: readonly CompactionResult[] }>(address, {
      method: 'node_ctl_svc.NodeCtlSvc/TriggerCompaction',
      request: { databases: ['DATABASE_KIND_PARTITION_STORE'] },
      timeoutMs: FLUSH_TIMEOUT_MS,
    });
    const failed = results.find(({ success }) => !success);
    if (failed !== undefined)
      throw new PortError('unavailable', {
        subject: `restate TriggerCompaction at ${address}`,
        message: `the partition store was not flushed to disk: ${failed.error}`,
      });
  }

  async snapshotPartition(partitionId: number, minLsn?: bigint): Promise<void> {
    const request = {
      partition_id: partitionId,
      ...(minLsn !== undefined && { min_target_lsn: minLsn.toString() }),
    };
    await this.#control('CreatePartitionSnapshot', request, true, FLUSH_TIMEOUT_MS);
  }

  snapshotReplica(address: string, partitionId: number): Promise<bigint> {
    return this.records.createSnapshot(address, partitionId, FLUSH_TIMEOUT_MS);
  }

  provision(...[address, replication]: Parameters<RestateCluster['provision']>): Promise<void> {
    return provisionWithoutPartitions(this.client, address, replication);
  }

  async trim(logId: number, upTo: bigint): Promise<void> {
    await this.#control('TrimLog', { log_id: logId, trim_point: upTo.toString() }, true);
  }

  async removeFromStore(nodeId: number): Promise<void> {
    if (this.registers instanceof BuiltinStore) await this.registers.removeMember(nodeId);
  }

  async close(): Promise<void> {
    await this.#stores.configured.close();
    await this.records.close();
    this.client.close();
  }

  /**
   * Calls the cluster controller through the first capable node, which must have joined and have the admin
   * role.
   */
  async #control<Reply extends object>(
    verb: string,
    request: object,
    changes = false,
    timeoutMs = CONTROL_TIMEOUT_MS,
  ): Promise<Reply> {
    const call = { method: `${CONTROLLER}/${verb}`, request, timeoutMs, changes };
    return await askFirstAble<Reply>(this.client, this.#known.distinct(), [call]);
  }

  async #viewOfClients(): Promise<ClientView> {
    const [partitions, admins] = await Promise.all([this.#query('SELECT * FROM partitions'), this.admins()]);
    return { dialer: this.client.dialer, partitions, admins };
  }
}

interface CompactionResult {
  readonly success: boolean;
  readonly error?: string;
}
