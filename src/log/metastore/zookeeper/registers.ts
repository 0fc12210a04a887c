import { randomBytes } from 'node:crypto';
import { encodeRegister } from '../../../core/codec/chain.ts';
import { logIdSchema, toJson } from '../../../core/codec/common.ts';
import { PortError } from '../../../core/errors.ts';
import type { ClusterId, LogId } from '../../../core/ids.ts';
import type { Chain } from '../../../core/native/chain.ts';
import { once } from '../../../core/native/reconstruct/order.ts';
import type { Operation } from '../../zookeeper/operations.ts';
import type { ZooKeeperSession } from '../../zookeeper/session.ts';
import { RegisterCodec } from '../registerCodec.ts';

/**
 * The layout (docs/internals/formats.md, "The `zookeeper` MetaStore"). Paths are relative to the path of the
 * URL.
 */
export const PATHS = {
  cluster: '/cluster',
  restore: '/restore',
  logs: '/logs',
  register: (logId: LogId): string => `/logs/${logId}`,
  receipt: (logId: LogId, { name }: Receipt): string => `/logs/${logId}/${name}`,
} as const;

/**
 * A child of a register. Each write creates one, with a name that is never used again. A receipt has three
 * purposes:
 *
 * - While it exists, the register has not been deleted, because ZooKeeper deletes only znodes without
 *   children.
 * - It shows whether a write that got no reply was applied.
 * - Once the write is known to be committed, the receipt gets a copy of the value. These copies are the
 *   history.
 */
export interface Receipt {
  readonly name: string;
  /** The version of the register's znode after the write. */
  readonly version: number;
}

export interface StoredValue {
  readonly text: string;
  /** The version of the znode, which is unrelated to the version of the chain. */
  readonly version: number;
}

/** ZooKeeper keeps all data in memory, so the history of a register is limited in both length and size. */
const HISTORY = { values: 32, bytes: 512 * 1024 } as const;
/** Limits the size of a write. A longer history shrinks over several writes. */
const MAX_PRUNED = 8;

/** Accesses the znodes of one cluster's registers. Reads are linearizable only after `session.sync()`. */
export class ZooKeeperRegisters extends RegisterCodec<Pick<StoredValue, 'text'>> {
  readonly session: ZooKeeperSession;

  constructor(session: ZooKeeperSession, clusterId: ClusterId | undefined) {
    const { root } = session.address;
    const hint = 'Check the path in `metaStore.url`, and `cluster.id`.';
    super({ kind: 'zookeeper', logs: root + PATHS.logs, cluster: root + PATHS.cluster, hint }, clusterId);
    this.session = session;
  }

  async read(logId: LogId): Promise<StoredValue | undefined> {
    const found = await this.session.get(PATHS.register(logId));
    return found && { text: found.data.toString(), version: found.stat.version };
  }

  /** Returns the receipts of a register, oldest first. */
  async receipts(logId: LogId): Promise<Receipt[]> {
    const names = (await this.session.children(PATHS.register(logId))) ?? [];
    return names
      .filter((name) => /^\d{10}-[\da-f]+$/.test(name))
      .sort()
      .map((name) => ({ name, version: Number(name.slice(0, 10)) }));
  }

  /**
   * Returns the copy in a receipt, or `undefined` if it was not written yet, is damaged, or has been pruned.
   */
  async readCopy(logId: LogId, receipt: Receipt): Promise<Chain | undefined> {
    const found = await this.session.get(PATHS.receipt(logId, receipt));
    return this.decodeIntact(logId, found?.data.length ? { text: found.data.toString() } : undefined);
  }

  /** The caller must know that the write of this receipt is committed. */
  async writeCopy(receipt: Receipt, chain: Chain): Promise<void> {
    await this.session.set(PATHS.receipt(chain.logId, receipt), Buffer.from(encodeCopy(chain)));
  }

  /** Returns the operations that delete the receipts that a write of `chain` pushes out of the history. */
  prune(receipts: readonly Receipt[], chain: Chain): Operation[] {
    const retained = Math.min(HISTORY.values, Math.floor(HISTORY.bytes / encodeCopy(chain).length));
    // The newest receipt always stays, because its copy is the last value that is known to be committed.
    const outdated = receipts.slice(0, -Math.max(1, retained - 1)).slice(0, MAX_PRUNED);
    return outdated.map((receipt) => ({ type: 'delete', path: PATHS.receipt(chain.logId, receipt) }));
  }

  async listLogs(): Promise<LogId[]> {
    const names = (await this.session.children(PATHS.logs)) ?? [];
    return names.sort().map((name) => {
      const parsed = logIdSchema.safeParse(name);
      if (parsed.success) return parsed.data;
      throw new PortError('corrupt', {
        subject: 'zookeeper list',
        message:
          `${JSON.stringify(name)} in ${this.#describe(PATHS.logs)} is not a register, ` +
          'so another application is writing under this path',
      });
    });
  }

  protected locate(logId: LogId): string {
    return this.#describe(PATHS.register(logId));
  }

  /** Throws if the registers belong to another cluster. Returns false if they have no owner yet. */
  async checkOwner(asked?: ClusterId): Promise<boolean> {
    return this.checkCluster((await this.session.get(PATHS.cluster))?.data.toString(), asked);
  }

  /** Creates the parent of the registers, and records their owner unless they have one. It is idempotent. */
  async claim(clusterId: ClusterId): Promise<void> {
    await this.session.ensurePath(PATHS.logs);
    await this.session.create(PATHS.cluster, Buffer.from(toJson({ schemaVersion: 1, clusterId })));
  }

  #describe(path: string): string {
    return this.session.address.root + path;
  }
}

export function newReceipt(version: number): Receipt {
  return { name: `${String(version).padStart(10, '0')}-${randomBytes(12).toString('hex')}`, version };
}

/** A copy always has the compact form. */
const encodeCopy = once((chain: Chain) => encodeRegister(chain.logId, chain, 0));
