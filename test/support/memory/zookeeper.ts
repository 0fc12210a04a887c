import { PortError } from '../../../src/core/errors.ts';
import type { Session } from '../../../src/log/loglets/zookeeper/chunks.ts';
import type { Operation, Rejection, WriteOutcome, ZnodeStat } from '../../../src/log/zookeeper/operations.ts';

interface Znode {
  readonly data: Buffer;
  readonly version: number;
}

const parentOf = (path: string): string => path.slice(0, path.lastIndexOf('/'));

/** The znodes of an ensemble in memory. Only the version of a znode's metadata is maintained. */
export class MemoryZooKeeper implements Session {
  /** While this is set, every call fails as if the ensemble had no quorum. */
  isDown = false;
  /** While this is set, every call throws it. */
  failure: PortError | undefined;
  #znodes = new Map<string, Znode>();

  wipe(): void {
    this.#znodes = new Map();
  }

  /** Copies the data, and returns a function that puts the copy back. */
  takeCopy(): () => void {
    const copy = new Map(this.#znodes);
    return () => {
      this.#znodes = new Map(copy);
    };
  }

  async get(path: string): ReturnType<Session['get']> {
    await this.sync();
    const znode = this.#znodes.get(path);
    return znode && { data: znode.data, stat: toStat(znode) };
  }

  async stat(path: string): ReturnType<Session['stat']> {
    return (await this.get(path))?.stat;
  }

  async children(path: string): ReturnType<Session['children']> {
    await this.sync();
    if (!this.#znodes.has(path)) return undefined;
    return [...this.#znodes.keys()].flatMap((one) =>
      parentOf(one) === path ? one.slice(path.length + 1) : [],
    );
  }

  async sync(): Promise<void> {
    if (this.failure) throw this.failure;
    if (this.isDown)
      throw new PortError('unavailable', { subject: 'zookeeper', message: 'there is no quorum' });
  }

  async multi(operations: readonly Operation[]): Promise<WriteOutcome> {
    await this.sync();
    const next = new Map(this.#znodes);
    const stats: (ZnodeStat | undefined)[] = [];
    for (const [index, operation] of operations.entries()) {
      const reason = apply(next, operation);
      if (reason !== undefined) return { ok: false, reason, index };
      const written = operation.type === 'set' ? next.get(operation.path) : undefined;
      stats.push(written && toStat(written));
    }
    this.#znodes = next;
    return { ok: true, stats };
  }

  async ensurePath(): Promise<void> {}

  async close(): Promise<void> {}
}

function apply(znodes: Map<string, Znode>, operation: Operation): Rejection | undefined {
  const { path } = operation;
  const znode = znodes.get(path);
  if (operation.type === 'create') {
    if (znode !== undefined) return 'nodeExists';
    if (parentOf(path) !== '' && !znodes.has(parentOf(path))) return 'noNode';
    znodes.set(path, { data: Buffer.from(operation.data ?? []), version: 0 });
    return undefined;
  }
  if (znode === undefined) return 'noNode';
  if ((operation.version ?? znode.version) !== znode.version) return 'badVersion';
  if (operation.type === 'set')
    znodes.set(path, { data: Buffer.from(operation.data), version: znode.version + 1 });
  if (operation.type !== 'delete') return undefined;
  if ([...znodes.keys()].some((one) => parentOf(one) === path)) return 'notEmpty';
  znodes.delete(path);
  return undefined;
}

function toStat({ data, version }: Znode): ZnodeStat {
  return {
    version,
    dataLength: data.length,
    mzxid: 0n,
    pzxid: 0n,
    mtime: 0,
  };
}
