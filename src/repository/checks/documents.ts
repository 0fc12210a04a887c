import { z } from 'zod';
import { digestSchema, type Frozen } from '../../core/codec/common.ts';
import { ignorePortError } from '../../core/errors.ts';
import { type TestRestore, testRestoreSchema } from '../../core/testRestore.ts';
import { createObject } from '../documents.ts';
import { decodeSigned, encodeDocument, padded, withDigest } from '../native/snapshots/format.ts';
import { listed, type Repository, readObject } from '../repository.ts';

/** The id of a native cluster, or the fingerprint of a Restate cluster. */
export type CheckedCluster = string | bigint;

const damageSchema = z.array(
  z.object({
    key: z.string(),
    problem: z.string(),
    /** The repository's timestamp of the damaged object. Another timestamp means that it was replaced. */
    storedAt: z.number().exactOptional(),
  }),
);
export type Damage = Frozen<z.output<typeof damageSchema>>;

const TIME_DIGITS = 16;
const KEPT = 20;

/** A series of immutable documents, of which the newest one counts. Calls may throw `PortError`. */
export class CheckResults<T> {
  readonly #repository: Repository;
  readonly #prefix: string;
  readonly #kind: string;
  readonly #schema: z.ZodType<{ result: T; digest: string }>;

  constructor(repository: Repository, cluster: CheckedCluster, kind: string, result: z.ZodType<T>) {
    const parent = typeof cluster === 'bigint' ? 'restate-bases' : 'clusters';
    this.#repository = repository;
    this.#prefix = `${parent}/${cluster}/checks/${kind}/`;
    this.#kind = kind;
    this.#schema = z.object({
      schemaVersion: z.literal(1),
      kind: z.literal(kind),
      result,
      digest: digestSchema,
    });
  }

  /** Returns nothing if the newest document is damaged, because an older one may be out of date. */
  async newest(): Promise<T | undefined> {
    const time = (await this.#listTimes()).at(-1);
    if (time === undefined) return undefined;
    const found = await readObject(this.#repository, this.#key(time), (bytes) =>
      decodeSigned(this.#schema, bytes),
    );
    return found?.ok ? found.value.result : undefined;
  }

  /** Old documents are deleted if the account may delete them. */
  async add(result: T, now: number): Promise<void> {
    const times = await this.#listTimes();
    // The new document must sort last, even if an earlier writer's clock was ahead.
    const key = this.#key(Math.max(now, (times.at(-1) ?? 0) + 1));
    const document = withDigest({ schemaVersion: 1, kind: this.#kind, result });
    await createObject(this.#repository, key, encodeDocument(document));
    await ignorePortError(async () => {
      for (const time of times.slice(0, 1 - KEPT)) await this.#repository.delete(this.#key(time));
    });
  }

  #listTimes(): Promise<number[]> {
    return listed(this.#repository, this.#prefix, (key) => {
      const digits = /\/(\d{16})\.json$/.exec(key)?.[1];
      return digits === undefined ? undefined : Number(digits);
    });
  }

  #key(time: number): string {
    return `${this.#prefix}${padded(time, TIME_DIGITS)}.json`;
  }
}

export function openTestRestores(repository: Repository, cluster: CheckedCluster): CheckResults<TestRestore> {
  return new CheckResults<TestRestore>(repository, cluster, 'test-restore', testRestoreSchema);
}

export function openDamageReports(repository: Repository, cluster: CheckedCluster): CheckResults<Damage> {
  return new CheckResults<Damage>(repository, cluster, 'damage', damageSchema);
}

/** The passes in which a follower has read every object. */
export function openContentPasses(
  repository: Repository,
  cluster: CheckedCluster,
): CheckResults<{ beganAt: number }> {
  return new CheckResults(repository, cluster, 'content', z.object({ beganAt: z.number() }));
}
