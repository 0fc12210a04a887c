import { findExtent, type History } from '../../../core/restate/restore/history.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { withRoomFor } from '../../../system/largeObjects.ts';
import { withMethods } from '../../../system/ports.ts';
import { KnownDamage } from '../../checks/knownDamage.ts';
import { toMissing } from '../../checks/problem.ts';
import { type BaseRef, Bases, listChunks } from '../bases/bases.ts';
import type { ArchiveProblem } from './format.ts';
import { HistoryReader } from './historyReader.ts';
import { type LoadedHistory, loadHistory } from './load.ts';
import {
  type BaseTimes,
  findHistoryEnd,
  hasWriterTimes,
  mayBeTakenDuring,
  readBaseTimes,
} from './moments.ts';
import { RecordArchive } from './recordArchive.ts';
import {
  addRange,
  type BaseOutline,
  continuesBase,
  findHolesAhead,
  type Hole,
  type RestorableRange,
} from './restorable.ts';

/** The state of a Restate cluster's bases and records, according to their listings. */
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
}

type Outline = BaseOutline & BaseTimes & { readonly chunks: readonly string[] };

const PARALLEL_REQUESTS = 8;

/**
 * Finds the restorable moments from listings and small documents. It downloads no snapshot file and no chunk
 * of records, so it knows of damaged content only through `KnownDamage`.
 */
export class ArchiveCheck {
  readonly #archive: RecordArchive;
  readonly #bases: Bases;
  readonly #damage: KnownDamage;
  readonly #checksEveryBase: boolean;
  /** Bases are immutable, so a repeated check reads each of them only once. */
  readonly #outlines = new Map<string, Outline>();
  #chunks: ReadonlySet<string> = new Set();
  #keys = new Set<string>();

  /**
   * Without `checksEveryBase`, it reads only the bases that decide the ranges, and the newest one of each
   * history.
   */
  constructor(damage: KnownDamage, fingerprint: bigint, { checksEveryBase = false } = {}) {
    const repository = withMethods(damage.intact, { list: (prefix) => this.#list(prefix) });
    this.#archive = new RecordArchive(repository, fingerprint);
    this.#bases = new Bases(repository, fingerprint);
    this.#damage = damage;
    this.#checksEveryBase = checksEveryBase;
  }

  /** The objects that the last run listed. */
  get keys(): ReadonlySet<string> {
    return this.#keys;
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
    this.#keys = new Set();
    // A base is written after its chunks and records, so it is listed before them.
    const bases = await this.#bases.list();
    const keys = new Set(bases.map(({ key }) => key));
    for (const key of this.#outlines.keys()) if (!keys.has(key)) this.#outlines.delete(key);
    this.#chunks = bases.length === 0 ? new Set() : await this.#bases.storedChunks();
    const checked = await TaskPool.each(await archive.listNumbers(), PARALLEL_REQUESTS, async (number) => {
      // The summary downloads batches, which may hold large records.
      const { history, ...loaded } = await withRoomFor(Infinity, () =>
        loadHistory(archive.repository, archive.keys(number), 'summary'),
      );
      const found = history && (await this.#checkHistory({ ...loaded, history }, bases));
      return { history, ...found, problems: [...loaded.problems, ...(found?.problems ?? [])] };
    });
    const problems = [...checked.flatMap((one) => one.problems), ...this.#damage.problems];
    const newestBase = checked.at(-1)?.newestBase;
    const ranges = checked.flatMap((one) => one.ranges ?? []);
    return {
      histories: checked.flatMap(({ history }) => history ?? []),
      restorable: ranges,
      ends: new Map(checked.flatMap(({ history, end }) => (history && end ? [[history.number, end]] : []))),
      problems: [...new Map(problems.map((problem) => [problem.key, problem])).values()],
      holes: new Map(
        checked.flatMap(({ history, holes = [] }) => (history ? [[history.number, holes]] : [])),
      ),
      ...(newestBase && { newestBase }),
      bases,
      incompleteBases: bases.filter(({ key }) =>
        this.#outlines.get(key)?.chunks.some((digest) => !this.#chunks.has(digest)),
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

  async #checkHistory(loaded: LoadedHistory & { readonly history: History }, all: readonly BaseRef[]) {
    const { history } = loaded;
    const { refs, end } = await this.#listBases(history, all);
    const holes = refs.length === 0 ? [] : await this.#findHoles(loaded);
    const ranges: RestorableRange[] = [];
    const problems: ArchiveProblem[] = [];
    const needed = new Set<Hole>();
    let newestBase: CheckedArchive['newestBase'];
    for (const ref of refs) {
      const isCovered = ranges.at(-1)?.until === end;
      if (isCovered && ref !== refs.at(-1) && !this.#checksEveryBase) continue;
      const base = await this.#read(ref);
      if (!('problem' in base) && !continuesBase(history, base)) continue;
      const own = await this.checkBase(ref);
      const ahead = 'problem' in base ? [] : findHolesAhead(base, holes);
      if (own.length === 0 && !('problem' in base)) addRange(ranges, { ...history, end }, base, ahead);
      for (const hole of ahead) needed.add(hole);
      newestBase = { ref, problems: [...own, ...ahead.map(({ problem }) => problem)] };
      problems.push(...newestBase.problems);
    }
    return { ranges, end, problems, holes: [...needed], newestBase };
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

  async *#list(prefix: string): AsyncIterable<string> {
    for await (const key of this.#damage.intact.list(prefix)) {
      this.#keys.add(key);
      yield key;
    }
  }

  async #read(ref: BaseRef): Promise<Outline | ArchiveProblem> {
    const known = this.#outlines.get(ref.key);
    if (known !== undefined) return known;
    const item = await this.#bases.read(ref);
    if ('problem' in item) return { key: ref.key, state: 'damaged', problem: item.problem };
    const spans = item.base.logs.map(({ logId, from, end }) => ({ logId, from, end }));
    const outline = { ...readBaseTimes(item.base), logs: spans, chunks: listChunks(item.base) };
    this.#outlines.set(ref.key, outline);
    return outline;
  }

  /** Finds the compacted records that no chunk holds. Loading the history has already checked the batches. */
  async #findHoles(loaded: LoadedHistory & { readonly history: History }): Promise<Hole[]> {
    const { history, recent, compacted } = loaded;
    const logs = history.logs.map((log) => {
      const runs = recent.get(log.logId);
      const next = runs ? (runs[0]?.from ?? log.next) : (findExtent(compacted, log.logId)?.next ?? log.from);
      return { ...log, next };
    });
    const reader = new HistoryReader(this.#archive.repository, this.#archive.keys(history.number), {
      ...loaded,
      history: { ...history, logs },
    });
    const chunked = logs.filter(({ from, next }) => from < next);
    const byLog = await TaskPool.each(chunked, PARALLEL_REQUESTS, async ({ logId }) => {
      const { ranges, missing } = await reader.coverage(logId);
      return missing.flatMap((problem): Hole[] => {
        const { records } = problem;
        const before = ranges.find(({ to }) => to === records?.from);
        const intactUntil = before === undefined ? 0 : Number(before.newest / 1_000_000n) - 1;
        return records === undefined ? [] : [{ ...records, intactUntil, problem }];
      });
    });
    return byLog.flat();
  }
}

/** Returns the newest base of a history if the latest moment can be restored from it. */
export async function findUsableBase(
  { repository, fingerprint }: RecordArchive,
  { number }: History,
): Promise<BaseRef | undefined> {
  const { newestBase, histories } = await new ArchiveCheck(new KnownDamage(repository), fingerprint).run();
  return histories.at(-1)?.number === number && newestBase?.problems.length === 0
    ? newestBase.ref
    : undefined;
}
