import { smallest } from '../../../core/compare.ts';
import type { History, LogExtent } from '../../../core/restate/restore/history.ts';
import { processBudget } from '../../../system/budget.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { withMethods } from '../../../system/ports.ts';
import { KnownDamage } from '../../checks/knownDamage.ts';
import { toMissing } from '../../checks/problem.ts';
import type { KeyRange } from '../../keyRange.ts';
import { type PointRef, RestorePoints } from '../../restorePoints.ts';
import { type BaseRef, Bases } from '../bases/bases.ts';
import type { ArchiveProblem } from './format.ts';
import { HistoryReader } from './historyReader.ts';
import { findHoles, type LogListing, listCompactedExtents } from './holes.ts';
import { type KnownStarts, RangeStarts } from './lastRecords.ts';
import { type LoadedHistory, loadHistory } from './load.ts';
import { findHistoryEnd, hasWriterTimes, mayBeTakenDuring } from './moments.ts';
import { type Outline, OutlineCache } from './outlines.ts';
import { findBadChunks, findBadDocuments, findBadRecords } from './readObjects.ts';
import { RecordArchive } from './recordArchive.ts';
import {
  addRange,
  continuesBase,
  findHolesAhead,
  type Hole,
  isCovered,
  type RestorableRange,
} from './restorable.ts';

/** The state of a Restate cluster's bases and records. */
export interface CheckedArchive {
  /** Oldest first. */
  readonly histories: readonly History[];
  /** The moments whose objects all exist, oldest first. */
  readonly restorable: readonly RestorableRange[];
  /** The time up to which each history is complete, by the nodes' clocks. */
  readonly ends: ReadonlyMap<number, number>;
  readonly problems: readonly ArchiveProblem[];
  /** The ranges of records that a base needs and that no chunk holds, by history. */
  readonly holes: ReadonlyMap<number, readonly Hole[]>;
  /** The newest base of the newest history. `problems` prevent a restore of the latest moment from it. */
  readonly newestBase?: { readonly ref: BaseRef; readonly problems: readonly ArchiveProblem[] };
  readonly bases: readonly BaseRef[];
  /** The bases that were read and that lack a chunk. */
  readonly incompleteBases: readonly BaseRef[];
  readonly listings: readonly (LogListing & { readonly history: number })[];
}

/**
 * Each depth includes the previous one.
 *
 * - `ranges` reads the bases that decide the ranges, and the newest one of each history.
 * - `bases` reads every base of each history.
 * - `objects` reads every document and open batch, and reports missing objects even if no moment needs them.
 * - `content` downloads every chunk. The other depths know of damaged chunks only through `KnownDamage`.
 */
type Depth = 'ranges' | 'bases' | 'objects' | 'content';

interface CheckOptions {
  /** The default is `ranges`. */
  readonly depth?: Depth;
  readonly outlines?: OutlineCache | undefined;
  /**
   * Returns the LSN below which a log's chunks may be assumed to exist. The chunks that the newest base of a
   * history needs are listed regardless.
   */
  readonly assumesUntil?: ((history: number, log: LogExtent) => bigint) | undefined;
}

const PARALLEL_REQUESTS = 8;

/** Decides which moments can be restored, for every report and for the follower. */
export class ArchiveCheck {
  readonly #archive: RecordArchive;
  readonly #bases: Bases;
  readonly #damage: KnownDamage;
  readonly #depth: Depth;
  readonly #assumesUntil: CheckOptions['assumesUntil'];
  readonly #outlines: OutlineCache;
  readonly #knownStarts: KnownStarts = new WeakMap();
  #chunks: ReadonlySet<string> = new Set();
  /** The last run that listed each key. A new set for each run would keep a new copy of every key. */
  readonly #keys = new Map<string, number>();
  #runs = 0;

  constructor(damage: KnownDamage, fingerprint: bigint, options: CheckOptions = {}) {
    const { depth = 'ranges', outlines = new OutlineCache(), assumesUntil } = options;
    const repository =
      depth === 'bases'
        ? withMethods(damage.intact, { list: (prefix, range) => this.#list(prefix, range) })
        : damage.intact;
    this.#archive = new RecordArchive(repository, fingerprint);
    this.#bases = new Bases(repository, fingerprint);
    this.#damage = damage;
    this.#depth = depth;
    this.#assumesUntil = assumesUntil;
    this.#outlines = outlines;
  }

  /** The objects that the last run listed. They are recorded only at the depth `bases`. */
  get keys(): Iterable<string> {
    return this.#keys.keys();
  }

  hasListed(key: string): boolean {
    return this.#keys.has(key);
  }

  /**
   * A concurrent prune looks like damage for a moment, so a problem counts only if a second run finds it too.
   */
  async runTwiceIfDamaged(): Promise<CheckedArchive> {
    const first = await this.run();
    return first.problems.length === 0 ? first : await this.run();
  }

  async run(): Promise<CheckedArchive> {
    const archive = this.#archive;
    this.#runs += 1;
    const isThorough = this.#isThorough();
    // A point is written after its base, and a base after its chunks and records, so they are listed in that order.
    const points = isThorough
      ? await new RestorePoints(archive.repository).list(String(archive.fingerprint))
      : [];
    const bases = await this.#outlines.list(this.#bases);
    this.#chunks = bases.length === 0 ? new Set() : await this.#bases.storedChunks();
    const ofBases = isThorough ? await this.#verifyBases(bases, points) : [];
    const checked = await TaskPool.each(
      await archive.listNumbers(),
      isThorough ? 1 : PARALLEL_REQUESTS,
      async (number) => {
        // The summary downloads batches, which may hold large records.
        const { history, ...loaded } = await processBudget.takeForObject(Infinity, () =>
          loadHistory(archive.repository, archive.keys(number), isThorough ? 'records' : 'summary'),
        );
        const found = history && (await this.#checkHistory({ ...loaded, history }, bases));
        return { history, ...found, problems: [...loaded.problems, ...(found?.problems ?? [])] };
      },
    );
    for (const [key, run] of this.#keys) if (run < this.#runs) this.#keys.delete(key);
    const problems = [...ofBases, ...checked.flatMap((one) => one.problems), ...this.#damage.problems];
    const newestBase = checked.at(-1)?.newestBase;
    const ranges = checked.flatMap((one) => one.ranges ?? []);
    return {
      histories: checked.flatMap(({ history }) => history ?? []),
      restorable: ranges,
      ends: new Map(checked.flatMap(({ history, end }) => (history && end ? [[history.number, end]] : []))),
      // Several bases may lack the same object. A thorough check reports a lost batch once for each log.
      problems: isThorough
        ? problems
        : [...new Map(problems.map((problem) => [problem.key, problem])).values()],
      holes: new Map(
        checked.flatMap(({ history, holes = [] }) => (history ? [[history.number, holes]] : [])),
      ),
      ...(newestBase && { newestBase }),
      bases,
      listings: checked.flatMap((one) => one.listings ?? []),
      incompleteBases: bases.filter((ref) =>
        this.#outlines.get(ref)?.chunks.some((digest) => !this.#chunks.has(digest)),
      ),
    };
  }

  /** Returns the unusable objects of one base, as of the last run. It does not cover archived records. */
  async checkBase(ref: BaseRef): Promise<ArchiveProblem[]> {
    const base = await this.#read(ref);
    if ('problem' in base) return [base];
    return base.chunks
      .filter((digest) => !this.#chunks.has(digest))
      .map((digest) => toMissing(this.#bases.chunkKey(digest), `Base ${ref.id} needs it.`));
  }

  #isThorough(): boolean {
    return this.#depth === 'objects' || this.#depth === 'content';
  }

  /** Reads every base. A damaged chunk counts as missing from then on. */
  async #verifyBases(refs: readonly BaseRef[], points: readonly PointRef[]): Promise<ArchiveProblem[]> {
    const items = await TaskPool.each(refs, PARALLEL_REQUESTS, (ref) =>
      this.#outlines.read(this.#bases, ref),
    );
    const chunks = await findBadChunks(this.#bases, items, {
      stored: this.#chunks,
      readsContent: this.#depth === 'content',
    });
    this.#chunks = new Set([...this.#chunks].filter((digest) => !chunks.has(digest)));
    return [...(await findBadDocuments(this.#archive, this.#bases, items, points)), ...chunks.values()];
  }

  async #checkHistory(loaded: LoadedHistory & { readonly history: History }, all: readonly BaseRef[]) {
    const { history } = loaded;
    const { refs, end } = await this.#listBases(history, all);
    const reader = this.#isThorough()
      ? new HistoryReader(this.#archive.repository, this.#archive.keys(history.number), loaded)
      : undefined;
    const starts = new RangeStarts(
      this.#archive,
      history.number,
      reader ? { reader } : { known: this.#knownStarts },
    );
    // The follower takes no base while the newest one is usable, so that one must really belong to the history.
    while (await this.#isForeign(history, starts, refs.at(-1))) refs.pop();
    const read = reader && (await findBadRecords(this.#archive, reader, this.#depth === 'content'));
    const listings = read ? [] : await this.#listLogs(loaded, refs.at(-1));
    const holes = read?.holes ?? listings.flatMap((listing) => listing.holes);
    const ranges: RestorableRange[] = [];
    const problems: ArchiveProblem[] = [];
    const needed = new Set<Hole>();
    let newestBase: CheckedArchive['newestBase'];
    for (const ref of refs) {
      const addsNothing = isCovered(ranges, this.#outlines.get(ref)?.moment ?? ref.at, end);
      if (addsNothing && ref !== refs.at(-1) && this.#depth === 'ranges') continue;
      const base = await this.#read(ref);
      if (!('problem' in base) && !continuesBase(history, base)) continue;
      const own = await this.checkBase(ref);
      const ahead = 'problem' in base ? [] : findHolesAhead(base, holes);
      if (own.length === 0 && !('problem' in base))
        await addRange(ranges, { ...history, end, starts }, base, ahead);
      for (const hole of ahead) needed.add(hole);
      newestBase = { ref, problems: [...own, ...ahead.map(({ problem }) => problem)] };
      problems.push(...newestBase.problems);
    }
    // A thorough check has already reported the problems of all bases.
    return { ranges, end, problems: read?.problems ?? problems, holes: [...needed], newestBase, listings };
  }

  /**
   * Lists the bases that may belong to a history, oldest first. Keys of the first format may have a wrong
   * order.
   */
  async #listBases(history: History, all: readonly BaseRef[]): Promise<{ refs: BaseRef[]; end: number }> {
    const refs = all.filter((ref) => mayBeTakenDuring(ref, history));
    if (!hasWriterTimes(history, refs)) return { refs, end: findHistoryEnd(history, []) };
    const read = await TaskPool.each(refs, PARALLEL_REQUESTS, (ref) => this.#read(ref));
    const own = read.flatMap((base) => ('problem' in base || !continuesBase(history, base) ? [] : [base]));
    const moments = new Map(own.map(({ id, moment }) => [id, moment]));
    refs.sort((a, b) => (moments.get(a.id) ?? a.at) - (moments.get(b.id) ?? b.at));
    return { refs, end: findHistoryEnd(history, own) };
  }

  async #isForeign(history: History, starts: RangeStarts, ref: BaseRef | undefined): Promise<boolean> {
    const base = ref && (await this.#read(ref));
    if (base === undefined || 'problem' in base || !base.hasOwnRecords) return false;
    return !continuesBase(history, base) || (await starts.find(base)) === undefined;
  }

  async *#list(prefix: string, range?: KeyRange): AsyncIterable<string> {
    for await (const key of this.#damage.intact.list(prefix, range)) {
      this.#keys.set(key, this.#runs);
      yield key;
    }
  }

  async #read(ref: BaseRef): Promise<Outline | ArchiveProblem> {
    const known = this.#outlines.get(ref);
    if (known !== undefined) return known;
    const item = await this.#outlines.read(this.#bases, ref);
    return 'base' in item ? item.base : { key: ref.key, state: 'damaged', problem: item.problem };
  }

  async #listLogs(
    loaded: LoadedHistory & { readonly history: History },
    newest: BaseRef | undefined,
  ): Promise<CheckedArchive['listings']> {
    if (newest === undefined) return [];
    const { history } = loaded;
    const keys = this.#archive.keys(history.number);
    // If the newest base is unusable, the latest moment needs older records, so nothing is assumed.
    const base = this.#assumesUntil && (await this.#readIfUsable(history, newest));
    return await TaskPool.each(listCompactedExtents(loaded), PARALLEL_REQUESTS, async (log) => {
      const needed = base?.logs.find(({ logId }) => logId === log.logId)?.from ?? log.from;
      const start = smallest(needed, this.#assumesUntil?.(history.number, log) ?? log.from);
      return { ...(await findHoles(this.#archive.repository, keys, log, start)), history: history.number };
    });
  }

  async #readIfUsable(history: History, ref: BaseRef): Promise<Outline | undefined> {
    const base = await this.#read(ref);
    if ('problem' in base || !continuesBase(history, base)) return undefined;
    return (await this.checkBase(ref)).length === 0 ? base : undefined;
  }
}

/** Returns the newest base of a history if the latest moment can be restored from it. */
export async function findUsableBase(
  { repository, fingerprint }: RecordArchive,
  { number }: History,
): Promise<BaseRef | undefined> {
  // The records before the newest base do not affect the answer.
  const check = new ArchiveCheck(new KnownDamage(repository), fingerprint, {
    assumesUntil: (_, log) => log.next,
  });
  const { newestBase, histories } = await check.run();
  return histories.at(-1)?.number === number && newestBase?.problems.length === 0
    ? newestBase.ref
    : undefined;
}
