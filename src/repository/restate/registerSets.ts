import { ignorePortError, refusal } from '../../core/errors.ts';
import { type RegisterSet, registerSetDigest } from '../../core/registerSet.ts';
import type { Clock } from '../../system/ports.ts';
import { createObject } from '../documents.ts';
import { padded } from '../native/snapshots/format.ts';
import { listed, type Repository, readObject } from '../repository.ts';
import { decodeRegisterSet, encodeRegisterSet, type RegisterSetDocument } from './registerSet.ts';

/** The cluster that the registers belong to, as the engine identifies it. */
export interface SetOwner {
  readonly name: string;
  readonly fingerprint: bigint;
}

/**
 * One backup of all registers. `setDigest` is a prefix of the digest, so backups can be compared without
 * being read.
 */
interface SetRef {
  readonly key: string;
  readonly takenAt: number;
  readonly setDigest: string;
  readonly source: RegisterSetDocument['source'];
}

type SetItem =
  | { readonly ref: SetRef; readonly document: RegisterSetDocument }
  | { readonly ref: SetRef; readonly problem: string };

const DIGEST_DIGITS = 32;
const TIME_DIGITS = 16;

/**
 * The backups of the register sets of non-native clusters: one immutable object for each set that was
 * observed. Keys sort by the time of the backup. Reads check every digest.
 */
export class SetBackups {
  readonly repository: Repository;
  readonly #clock: Clock;
  readonly writtenBy: string;
  /** The newest backup that is known to be intact, so that a follower does not read it at every check. */
  #intact: { key?: string | undefined } = {};

  constructor(deps: { readonly repository: Repository; readonly clock: Clock; readonly writtenBy: string }) {
    this.repository = deps.repository;
    this.#clock = deps.clock;
    this.writtenBy = deps.writtenBy;
  }

  /** The same backups through another view of the repository. Damage that either finds is known to both. */
  withRepository(repository: Repository): SetBackups {
    const view = new SetBackups({ repository, clock: this.#clock, writtenBy: this.writtenBy });
    view.#intact = this.#intact;
    return view;
  }

  /**
   * The backup is durable when this resolves. `there` means that the newest backup already holds exactly this
   * set.
   */
  async write(
    owner: SetOwner,
    set: RegisterSet,
    source: RegisterSetDocument['source'],
  ): Promise<{ readonly outcome: 'written' | 'there'; readonly ref: SetRef }> {
    const setDigest = registerSetDigest(set).slice(0, DIGEST_DIGITS);
    const newest = (await this.list(owner.fingerprint)).at(-1);
    if (newest?.setDigest === setDigest && newest.source === source && !(await this.#isDamaged(newest)))
      return { outcome: 'there', ref: newest };
    // Keys must sort in the order of writing, so use a time after the newest backup even if the clock is
    // behind.
    const takenAt = Math.max(this.#clock.now(), (newest?.takenAt ?? 0) + 1);
    const key = `${prefixOf(owner.fingerprint)}${padded(takenAt, TIME_DIGITS)}-${setDigest}-${source}.json`;
    const { writtenBy } = this;
    await createObject(
      this.repository,
      key,
      encodeRegisterSet({ engine: 'restate', cluster: owner, source, set, takenAt, writtenBy }),
    );
    this.#intact.key = key;
    return { outcome: 'written', ref: { key, takenAt, setDigest, source } };
  }

  async #isDamaged(ref: SetRef): Promise<boolean> {
    if (ref.key === this.#intact.key) return false;
    const item = await ignorePortError(() => this.read(ref));
    if (item === undefined) return false;
    if ('document' in item) this.#intact.key = ref.key;
    return !('document' in item);
  }

  /** Oldest first. */
  async list(fingerprint: bigint): Promise<SetRef[]> {
    return await listed(this.repository, prefixOf(fingerprint), (key): SetRef | undefined => {
      const match = /\/(\d{16})-([0-9a-f]{32})-(store|caches)\.json$/.exec(key);
      const [, takenAt = '', setDigest = '', source] = match ?? [];
      const from = source === 'caches' ? 'caches' : 'store';
      return match === null ? undefined : { key, takenAt: Number(takenAt), setDigest, source: from };
    });
  }

  /** The fingerprints of the clusters that have backups here. */
  async clusters(): Promise<bigint[]> {
    const found = new Set<string>();
    for await (const key of this.repository.list(PREFIX)) {
      const [, fingerprint] = key.split('/');
      if (fingerprint !== undefined && /^\d{1,20}$/.test(fingerprint)) found.add(fingerprint);
    }
    return [...found].map(BigInt);
  }

  async read(ref: SetRef): Promise<SetItem> {
    const found = await readObject(this.repository, ref.key, decodeRegisterSet);
    if (found?.ok !== true && ref.key === this.#intact.key) this.#intact.key = undefined;
    if (found === undefined) return { ref, problem: 'It no longer exists.' };
    return found.ok ? { ref, document: found.value } : { ref, problem: found.problem };
  }

  /**
   * Finds the newest backup, or the one whose id begins with `id`. Throws `E_BAD_SNAPSHOT` if it is damaged.
   */
  async find(
    fingerprint: bigint,
    id?: string,
  ): Promise<{ ref: SetRef; document: RegisterSetDocument } | undefined> {
    const refs = await this.list(fingerprint);
    const ref = id === undefined ? refs.at(-1) : refs.find(({ key }) => idOf(key).startsWith(id));
    if (ref === undefined) return undefined;
    const item = await this.read(ref);
    if ('document' in item) return item;
    throw refusal('E_BAD_SNAPSHOT', {
      message: `Cannot read the backup ${ref.key} in ${this.repository.url}. ${item.problem}`,
      hint: 'Run `vlog-dr backups list` to see older backups, and select one by its id.',
    });
  }
}

/** Returns the id by which operators refer to a backup. */
export function idOf(key: string): string {
  return key.replace(/^(.*\/)?0*/, '').replace(/\.json$/, '');
}

const PREFIX = 'restate/';

function prefixOf(fingerprint: bigint): string {
  return `${PREFIX}${fingerprint}/sets/`;
}
