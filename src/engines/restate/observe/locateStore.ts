import { attempt, isPortError } from '../../../core/errors.ts';
import type { RegisterValue } from '../../../core/registerSet.ts';
import type { StoreKind } from '../../../core/restate/evidence.ts';
import { compareSettings, isAnotherEtcd, type StoreInUse } from '../../../core/restate/nodes/storeInUse.ts';
import { CHAINS, NODES } from '../../../core/restate/values.ts';
import type { RegisterStore } from '../../../log/registerStore.ts';
import { classifyAccessFailure } from '../../../system/accessFailure.ts';
import { withMethods } from '../../../system/ports.ts';
import type { RestateClient } from '../client/client.ts';
import type { RestateCluster } from '../cluster.ts';
import type { ExpectedOwner } from '../context.ts';
import { detectStoreKind } from '../nodes/storeKind.ts';
import { BuiltinStore } from '../registers/builtinStore.ts';
import { NodeRegisters } from '../registers/nodeRegisters.ts';
import { cachedNodes } from './identity.ts';

export interface ConfiguredStore {
  /** The store to use if the registers are not accessed through the nodes. It is closed with the cluster. */
  readonly registers?: RegisterStore;
  /** The nodes keep the registers in an object store. */
  readonly keepsObjects?: boolean;
  /** The cluster that the configuration names. Without it, there is no configuration to compare. */
  readonly expected?: ExpectedOwner;
}

type Nodes = Pick<RestateCluster, 'settings' | 'observe'>;

/** Holds the store of one connection: the configured one, until the nodes say that they use another. */
export class StoreLocator {
  readonly configured: RegisterStore;
  current: RegisterStore;
  lastChains: RegisterValue | undefined;
  readonly #expected: ExpectedOwner | undefined;
  readonly #throughNodes: (kind: StoreKind) => RegisterStore;
  #locating: Promise<StoreInUse> | undefined;

  constructor(client: RestateClient, addresses: () => readonly string[], options: ConfiguredStore) {
    this.#expected = options.expected;
    this.#throughNodes = (kind) =>
      kind === 'builtin' ? new BuiltinStore(client, addresses) : new NodeRegisters(client, addresses, kind);
    this.configured = this.#watchChains(
      options.registers ?? this.#throughNodes(options.keepsObjects === true ? 'object-store' : 'builtin'),
    );
    this.current = this.configured;
  }

  /** Concurrent callers share one search. */
  locate(nodes: Nodes): Promise<StoreInUse> {
    this.#locating ??= this.#locate(nodes).finally(() => {
      this.#locating = undefined;
    });
    return this.#locating;
  }

  async #locate(nodes: Nodes): Promise<StoreInUse> {
    const [expected, configured] = [this.#expected, this.configured];
    if (expected === undefined) return { is: 'unknown' };
    const inUse = await findStoreInUse(nodes, {
      expected,
      configured,
      throughNodes: this.#throughNodes('etcd'),
    });
    if (inUse.is === 'configured') this.current = configured;
    if (inUse.is !== 'other') return inUse;
    // Only the nodes are sure to have the route to their etcd, and the credentials for it.
    if (this.current === configured || detectStoreKind(this.current) !== inUse.store.kind)
      this.current = this.#watchChains(this.#throughNodes(inUse.store.kind));
    return inUse;
  }

  #watchChains(registers: RegisterStore): RegisterStore {
    return withMethods(registers, {
      get: async (key) => {
        const value = await registers.get(key);
        if (key === CHAINS) this.lastChains = value;
        return value;
      },
      readAll: async () => {
        const all = await registers.readAll();
        this.lastChains = all.get(CHAINS);
        return all;
      },
    });
  }
}

interface StoreSearch {
  readonly expected: ExpectedOwner;
  /** The store that the configuration names. */
  readonly configured: RegisterStore;
  /** Whichever store the nodes use. */
  readonly throughNodes: Pick<RegisterStore, 'get'>;
}

/** Costs one query, unless the settings of the nodes differ from the configuration. Changes nothing. */
export async function findStoreInUse(
  cluster: Nodes,
  { expected, configured, throughNodes }: StoreSearch,
): Promise<StoreInUse> {
  const kind = detectStoreKind(configured);
  const { endpoints } = configured.description;
  const inUse = compareSettings({ kind, endpoints }, await cluster.settings());
  if (inUse.is === 'configured' || inUse.is === 'unknown') return inUse;
  // The settings may have come from a node of another cluster, which other checks report.
  const cached = (await cluster.observe()).flatMap((node) => cachedNodes(node) ?? []);
  const own = (kind === 'etcd' ? expected.fingerprint : undefined) ?? cached[0]?.fingerprint;
  const areOwn = cached.every((one) => one.clusterName === expected.name && one.fingerprint === own);
  if (cached.length === 0 || !areOwn) return { is: 'unknown' };
  if (kind !== 'etcd' || inUse.is !== 'other' || inUse.store.kind !== 'etcd') return inUse;
  const forwarded = await attempt(() => throughNodes.get(NODES));
  const direct = await attempt(() => configured.get(NODES));
  if (isPortError(direct) && classifyAccessFailure(direct) !== undefined) return { is: 'unknown' };
  const versionOf = (reply: typeof direct) => (isPortError(reply) ? undefined : (reply?.version ?? 0));
  const versions = {
    cached: Math.max(...cached.map(({ version }) => version)),
    throughNodes: versionOf(forwarded),
    configured: versionOf(direct),
  };
  if (isAnotherEtcd(versions)) return inUse;
  return { is: versions.throughNodes && versions.configured ? 'configured' : 'unknown' };
}
