import { type BaseRef, type Bases, listChunks } from '../bases/bases.ts';
import type { BaseLog } from '../bases/format.ts';
import { isPoint } from './lastRecords.ts';
import { type BaseTimes, readBaseTimes } from './moments.ts';
import type { BaseOutline } from './restorable.ts';

/** The small part of a base that checks and prunes need. */
export interface Outline extends BaseOutline, BaseTimes {
  /** `records` has only the last chunk. */
  readonly logs: readonly Pick<BaseLog, 'logId' | 'from' | 'end' | 'records'>[];
  readonly chunks: readonly string[];
  /** Whether its chunks also hold its records, as those of a restore point do. */
  readonly hasOwnRecords: boolean;
}

export type OutlineItem =
  | { readonly ref: BaseRef; readonly base: Outline }
  | { readonly ref: BaseRef; readonly problem: string };

/** Bases are immutable, so a follower remembers their outlines instead of reading all bases every hour. */
export class OutlineCache {
  readonly #known = new Map<string, { readonly fingerprint: bigint; readonly base: Outline }>();
  /** Consecutive bases share most of their chunks, so each digest is held in memory only once. */
  readonly #digests = new Map<string, string>();

  /** Lists the bases, oldest first, and forgets those that are gone. */
  async list(bases: Bases): Promise<BaseRef[]> {
    const refs = await bases.list();
    const keys = new Set(refs.map(({ key }) => key));
    const { size } = this.#known;
    for (const [key, { fingerprint }] of this.#known)
      if (fingerprint === bases.fingerprint && !keys.has(key)) this.#known.delete(key);
    if (this.#known.size < size) {
      this.#digests.clear();
      for (const { base } of this.#known.values()) for (const digest of base.chunks) this.#intern(digest);
    }
    return refs;
  }

  /** The base was intact when it was read, and may have been damaged since. */
  get({ key }: BaseRef): Outline | undefined {
    return this.#known.get(key)?.base;
  }

  /** Reads a base from the repository, even if it is known. */
  async read(bases: Bases, ref: BaseRef): Promise<OutlineItem> {
    const item = await bases.read(ref);
    if ('problem' in item) {
      this.#known.delete(ref.key);
      return item;
    }
    const base = {
      ...readBaseTimes(item.base),
      logs: item.base.logs.map(({ logId, from, end, records }) => ({
        logId,
        from,
        end,
        ...(records && { records: records.slice(-1) }),
      })),
      chunks: listChunks(item.base).map((digest) => this.#intern(digest)),
      hasOwnRecords: isPoint(item.base),
    };
    this.#known.set(ref.key, { fingerprint: bases.fingerprint, base });
    return { ref, base };
  }

  #intern(digest: string): string {
    const known = this.#digests.get(digest);
    if (known === undefined) this.#digests.set(digest, digest);
    return known ?? digest;
  }
}
