import type { Span } from '../../core/archive.ts';
import { omitUndefined } from '../../core/compare.ts';
import type { ClusterId, LogletId, StoreId } from '../../core/ids.ts';
import type { Entry } from '../../core/native/chain.ts';
import type { Descriptor } from '../../core/native/descriptor.ts';
import type { Generation } from '../../core/native/generation.ts';
import type { ServerStatus } from '../../core/native/logletState.ts';
import type { Answer, RepairOptions } from '../logServer.ts';
import type { CommandKind, Commands, Replies } from './machine/commands.ts';
import type { ServerRecord } from './store.ts';

/**
 * The calls of a store that each run one command of the state machine, wherever the store keeps its records.
 */
export abstract class MachineServer {
  /** Resolves once the command's writes are durable. */
  protected abstract run<Kind extends CommandKind>(
    kind: Kind,
    command: Commands[Kind],
  ): Promise<Replies[Kind]>;

  protected abstract toStatus(server: ServerRecord): ServerStatus;

  adopt(generation: Generation): Promise<Answer<ServerStatus>> {
    return this.#withStatus(this.run('adopt', { generation }));
  }

  admit(generation: Generation, storeId: StoreId, clusterId?: ClusterId): Promise<Answer<ServerStatus>> {
    return this.#withStatus(this.run('admit', { generation, storeId, ...(clusterId && { clusterId }) }));
  }

  pledge(generation: Generation): Promise<Answer<ServerStatus>> {
    return this.#withStatus(this.run('pledge', { generation }));
  }

  retire(generation: Generation, storeId: StoreId, pledged?: number): Promise<Answer<ServerStatus>> {
    return this.#withStatus(this.run('retire', { generation, storeId, ...omitUndefined({ pledged }) }));
  }

  provision(
    generation: Generation,
    descriptor: Descriptor,
    lost?: readonly Span[],
  ): Promise<Replies['provision']> {
    return this.run('provision', { generation, descriptor, ...(lost && { lost: [...lost] }) });
  }

  activate(generation: Generation, logletId: LogletId, chainVersion: number): Promise<Replies['activate']> {
    return this.run('activate', { generation, logletId, chainVersion });
  }

  repair(
    generation: Generation,
    logletId: LogletId,
    entries: readonly Entry[],
    { isVerified = false }: RepairOptions & Pick<Commands['repair'], 'isVerified'> = {},
  ): Promise<Replies['repair']> {
    return this.run('repair', { generation, logletId, entries, isVerified });
  }

  async #withStatus(reply: Promise<Answer<ServerRecord>>): Promise<Answer<ServerStatus>> {
    const answer = await reply;
    return answer.ok ? { ok: true, value: this.toStatus(answer.value) } : answer;
  }
}
