import { type ClusterId, serverId } from '../../../src/core/ids.ts';
import {
  describeSplit,
  ENSEMBLE_LOCATION,
  type EnsembleMember,
  EnsembleSplit,
} from '../../../src/core/native/ensemble.ts';
import type { Generation } from '../../../src/core/native/generation.ts';
import type { Ensemble } from '../../../src/engines/native/cluster.ts';
import { ZooKeeperStore } from '../../../src/log/loglets/zookeeper/zooKeeperStore.ts';
import { MemoryZooKeeper } from '../../support/memory/zookeeper.ts';
import type { SimProcess } from './simProcess.ts';

/** A ZooKeeper ensemble for loglets: the production store of each client, on znodes in memory. */
export class SimEnsemble implements Ensemble {
  readonly serverId = serverId('zk');
  readonly location = ENSEMBLE_LOCATION;
  readonly url = 'zk://simulated/loglets';
  readonly znodes = new MemoryZooKeeper();
  readonly #clusterId: ClusterId;
  readonly #operator: SimProcess;
  #splitMembers: EnsembleMember[] | undefined;

  constructor(clusterId: ClusterId, operator: SimProcess) {
    this.#clusterId = clusterId;
    this.#operator = operator;
  }

  storeFor({ clock, random }: SimProcess): ZooKeeperStore {
    return new ZooKeeperStore({
      session: this.znodes,
      serverId: this.serverId,
      clusterId: this.#clusterId,
      location: this.location,
      software: 'memory',
      clock,
      random,
      timeoutMs: 1_000,
    });
  }

  async members(): Promise<EnsembleMember[]> {
    if (this.#splitMembers !== undefined) return this.#splitMembers;
    return [{ address: 'simulated:2181', ...(this.znodes.isDown && { problem: 'it is down' }) }];
  }

  /**
   * Restarts one member without its peers, in the given mode. Like a real session, the clients refuse every
   * call if the members' modes show a split. They reach that member until the returned function moves them to
   * the majority, which has none of its writes.
   */
  split(mode: 'standalone' | 'leader'): () => void {
    const members = [mode, 'leader', 'follower'].map((one, at) => ({ address: `zk${at}:2181`, mode: one }));
    const reason = describeSplit(members);
    this.#splitMembers = members;
    this.znodes.failure = reason === undefined ? undefined : new EnsembleSplit(reason, members);
    return this.znodes.takeCopy();
  }

  rejoin(): void {
    this.#splitMembers = undefined;
    this.znodes.failure = undefined;
  }

  async admit(generation: Generation): Promise<void> {
    if (this.znodes.isDown) return;
    const store = this.storeFor(this.#operator);
    const status = await store.status();
    if (status.generation === undefined) await store.admit(generation, status.storeId);
  }
}
