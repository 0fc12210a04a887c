import type { Span } from '../../../src/core/archive.ts';
import { without } from '../../../src/core/archive.ts';
import { largest } from '../../../src/core/compare.ts';
import type { LogId } from '../../../src/core/ids.ts';
import type { StoreFailure } from '../../../src/repository/backends/bucketFailures.ts';
import type { Attempt } from '../../../src/repository/backends/progress.ts';
import { Retries, USUAL_PAUSES } from '../../../src/repository/backends/retries.ts';
import { download } from '../../../src/repository/backends/unreadable.ts';
import { ensureRepositoryIdentity } from '../../../src/repository/identity.ts';
import { isInRange } from '../../../src/repository/keyRange.ts';
import { objectOfKey } from '../../../src/repository/native/data/format.ts';
import { withInheritance } from '../../../src/repository/native/inheritance/view.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import { failure } from '../sim/network.ts';
import type { SimProcess } from '../sim/simProcess.ts';
import type { BackupWorld } from './world.ts';

/** A `rotten` object is returned with wrong bytes. Every download of an `aborted` one fails. */
export type DamageKind = 'deleted' | 'rotten' | 'aborted';

export interface Damage extends Span {
  readonly kind: DamageKind;
  readonly logId: LogId;
  /** When a backup could first know of the damage without downloading the object. */
  knownAt: number;
}

type Send = <T>(what: string, run: () => T) => Promise<T>;

const NAME = 'repository';

/** An object store whose data objects can be damaged. Writing an object again heals it. */
export class Bucket {
  readonly repositoryId: string;
  readonly damage = new Map<string, Damage>();
  /** The longest time that the upload of a data object takes. */
  uploadMs = 0;
  /** Whether the next object with only known positions is stored with wrong bytes. That excuses no missing entry. */
  rotsMerges = false;
  /** The share of a process's requests that the store refuses, once it has served one of that connection. */
  failureRate = 0;
  /** When a data object was last deleted. */
  entriesDeletedAt = 0;
  readonly #world: BackupWorld;
  readonly #objects = new Map<string, { readonly bytes: Uint8Array; readonly storedAt: number }>();

  private constructor(world: BackupWorld, repositoryId: string) {
    this.#world = world;
    this.repositoryId = repositoryId;
  }

  static async create(world: BackupWorld): Promise<Bucket> {
    const repositoryId = world.process('bucket').random.uuid();
    const bucket = new Bucket(world, repositoryId);
    await ensureRepositoryIdentity(bucket.open(), { repositoryId, now: world.scheduler.now });
    return bucket;
  }

  copy(): Bucket {
    const copy = new Bucket(this.#world, this.repositoryId);
    for (const [key, object] of this.#objects) copy.#objects.set(key, object);
    for (const [key, damage] of this.damage) copy.damage.set(key, damage);
    return copy;
  }

  /** Whether the damage is known, and other objects of the loglet hold the object's entries from `from` on. */
  isReplaced(key: string, from: bigint): boolean {
    const damage = this.damage.get(key);
    if (damage === undefined || damage.knownAt === Number.POSITIVE_INFINITY) return false;
    const others = this.#list(key.slice(0, key.lastIndexOf('/'))).filter((one) => !this.damage.has(one));
    const needed = { from: largest(from, damage.from), to: damage.to };
    return (
      without(
        needed,
        others.flatMap((one) => objectOfKey(one) ?? []),
      ).length === 0
    );
  }

  damageOne(kind: DamageKind): void {
    const { rng, scheduler } = this.#world;
    const intact = this.#list('').filter((key) => objectOfKey(key) && !this.damage.has(key));
    const [key = ''] = rng.some(intact, 1);
    const object = objectOfKey(key);
    if (object === undefined) return;
    if (kind === 'deleted') this.#objects.delete(key);
    const knownAt = kind === 'deleted' ? scheduler.elapsed : Number.POSITIVE_INFINITY;
    this.damage.set(key, { ...object, kind, logId: key.split('/')[3] as LogId, knownAt });
    this.#world.note('object damaged', `${kind} ${key}`);
  }

  /** Deletes an object, or truncates one that is not a data object. Unlike `damageOne`, it excuses no missing entry. */
  spoilOne(pattern: RegExp): string {
    const { rng } = this.#world;
    const [key, object] = rng.pick([...this.#objects].filter(([name]) => pattern.test(name)));
    if (objectOfKey(key) || rng.chance(0.5)) this.#objects.delete(key);
    else this.#objects.set(key, { ...object, bytes: object.bytes.subarray(0, -1) });
    this.#world.note('archive damaged', key);
    return key;
  }

  /** The calls of a process go through the network. Without a process, they are direct. */
  open(from?: SimProcess, { isReadOnly = false } = {}): Repository {
    const deny = () => Promise.reject(failure(NAME, 'put', 'denied', 'it is read-only'));
    return withInheritance({ ...this.#connect(from), ...(isReadOnly && { put: deny, putIfAbsent: deny }) });
  }

  #connect(from?: SimProcess): Repository {
    const { network, rng } = this.#world;
    const send = async <T>(what: string, run: () => T): Promise<T> =>
      from === undefined ? run() : network.call(from, NAME, { what, timeoutMs: 1_500 }, async () => run());
    const call = from !== undefined && this.failureRate > 0 ? this.#withFailures(from, send) : send;
    const list = (prefix: string) => call(`list ${prefix}`, () => this.#list(prefix));
    return {
      url: `memory:${this.repositoryId}`,
      putIfAbsent: async (key, bytes) => {
        const sent = new Uint8Array(bytes);
        if (objectOfKey(key)) await from?.clock.sleep(rng.next() * this.uploadMs);
        return await call(`putIfAbsent ${key}`, () => {
          if (this.#objects.has(key)) return 'exists';
          this.#put(key, sent);
          return 'created';
        });
      },
      put: (key, bytes) => {
        const sent = new Uint8Array(bytes);
        return call(`put ${key}`, () => this.#put(key, sent));
      },
      get: (key) =>
        this.damage.get(key)?.kind === 'aborted'
          ? this.#download(key)
          : call(`get ${key}`, () => this.#get(key)),
      async *list(prefix, range) {
        yield* (await list(prefix)).filter((key) => isInRange(key, range));
      },
      delete: (key) => call(`delete ${key}`, () => this.#delete(key)),
      storedAt: async (key) => this.#objects.get(key)?.storedAt,
      probe: async () => ({ createIfAbsent: true, readAfterWrite: true, listAfterWrite: true, problems: [] }),
      close: async () => {},
    };
  }

  /** The refused requests are repeated by the code that all drivers share. */
  #withFailures({ clock, random }: SimProcess, send: Send): Send {
    const retries = new Retries({ clock, random, pauses: USUAL_PAUSES });
    let hasServed = false;
    return (what, run) => {
      const attempt = async () => {
        if (hasServed && this.#world.rng.chance(this.failureRate))
          throw failure(NAME, what, 'unavailable', 'internal error');
        const result = await send(what, run);
        hasServed = true;
        return result;
      };
      const access = /^(get|list) /.test(what) ? 'read' : 'write';
      return retries.send(access, attempt, (error) => ({ failure: error, mayPass: error.isTransient }));
    };
  }

  /** The drivers of real stores decide in `download` whether a failure is an outage or damage. */
  #download(key: string): Promise<Uint8Array | undefined> {
    const attempt = { signal: new AbortController().signal } as Attempt;
    const list = (prefix: string) => this.#list(prefix);
    const client = {
      describe: () => ({ name: 'Error', codes: ['ECONNRESET'] }) as unknown as StoreFailure,
      read: async (name: string) => this.#get(name),
      async *list({ prefix }) {
        yield { names: list(prefix) };
      },
    };
    return download({ client, prefix: '', requests: { read: (_, request) => request(attempt) } }, key, () =>
      client.read(key),
    );
  }

  #put(key: string, bytes: Uint8Array): void {
    const isMerged = this.#isMerged(key);
    if (isMerged) this.#world.note('objects merged', key);
    if (isMerged && this.rotsMerges) {
      bytes.fill(0xff, -2);
      this.rotsMerges = false;
    }
    this.#objects.set(key, { bytes, storedAt: this.#world.scheduler.now });
    this.damage.delete(key);
  }

  #isMerged(key: string): boolean {
    const object = objectOfKey(key);
    if (object === undefined || this.#objects.has(key)) return false;
    const others = this.#list(key.slice(0, key.lastIndexOf('/'))).flatMap(
      (other) => objectOfKey(other) ?? [],
    );
    return without(object, others).length === 0;
  }

  #delete(key: string): void {
    this.#objects.delete(key);
    if (objectOfKey(key)) this.entriesDeletedAt = this.#world.scheduler.now;
  }

  #get(key: string): Uint8Array | undefined {
    const bytes = this.#objects.get(key)?.bytes.slice();
    const kind = bytes && this.damage.get(key)?.kind;
    if (kind === 'aborted') throw failure(NAME, `get ${key}`, 'unavailable', 'the download was aborted');
    return kind === 'rotten' ? bytes?.fill(0xff, -2) : bytes;
  }

  #list(prefix: string): string[] {
    return [...this.#objects.keys()].filter((key) => key.startsWith(prefix)).sort();
  }
}
