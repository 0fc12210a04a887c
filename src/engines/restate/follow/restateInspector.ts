import { ignorePortError } from '../../../core/errors.ts';
import { findExtent, type History } from '../../../core/restate/restore/history.ts';
import { momentText } from '../../../core/text.ts';
import type { KnownDamage } from '../../../repository/checks/knownDamage.ts';
import type { ObjectProblem } from '../../../repository/checks/problem.ts';
import { listed } from '../../../repository/repository.ts';
import { type BaseRef, Bases } from '../../../repository/restate/bases/bases.ts';
import { ArchiveCheck, type CheckedArchive } from '../../../repository/restate/records/check.ts';
import { encodeCheckpoint } from '../../../repository/restate/records/format.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { saveListing } from '../../../repository/restate/records/savedListing.ts';
import { idOf } from '../../../repository/restate/registerSets.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';
import { ConfigWatch } from '../../common/follow/checks/configWatch.ts';
import type { Inspection, Inspector } from '../../common/follow/checks/inspection.ts';
import { PointList } from '../../common/follow/checks/pointList.ts';
import type { PointKeeper } from '../../common/follow/points.ts';
import { repairArchive } from '../archive/repairArchive.ts';
import {
  type ConfigText,
  configPrefix,
  loadRestateConfig,
  saveRestateConfig,
} from '../backup/savedConfig.ts';
import type { BackedUpRestate } from '../context.ts';
import type { DataTasks } from './dataFollower.ts';
import type { SetFollower } from './setFollower.ts';

interface RestateInspectorOptions extends BackedUpRestate {
  readonly damage: KnownDamage;
  /** The text of the configuration, which the follower saves with its first backup. */
  readonly config: ConfigText | undefined;
  readonly registers: Pick<SetFollower, 'saved' | 'saveAgain'>;
  /** Absent with `--no-data`. */
  readonly data: DataTasks | undefined;
  /** Absent if the follower creates no restore points. */
  readonly keeper: Pick<PointKeeper, 'newest' | 'request'> | undefined;
}

type BaseName = Pick<BaseRef, 'id' | 'at'>;

/** Checks the register sets, bases, archived records and restore points of a Restate cluster. */
export class RestateInspector implements Inspector {
  readonly #deps: RestateInspectorOptions;
  #inspector: ClusterInspector | undefined;

  constructor(deps: RestateInspectorOptions) {
    this.#deps = deps;
  }

  cluster(): bigint | undefined {
    return this.#deps.registers.saved?.fingerprint ?? this.#deps.expected.fingerprint;
  }

  inspect(): Promise<Inspection> {
    const fingerprint = this.cluster() ?? 0n;
    // If the configuration has no fingerprint, the follower continues with a restored cluster under its new
    // one.
    if (this.#inspector?.fingerprint !== fingerprint)
      this.#inspector = new ClusterInspector(this.#deps, fingerprint);
    return this.#inspector.inspect();
  }
}

class ClusterInspector {
  readonly fingerprint: bigint;
  readonly #deps: RestateInspectorOptions;
  readonly #archive: RecordArchive;
  readonly #bases: Bases;
  readonly #check: ArchiveCheck;
  readonly #points: PointList<BaseName>;
  readonly #config: ConfigWatch | undefined;
  /** For each history, the base at which its restorable moments began. */
  readonly #firstBases = new Map<number, BaseRef>();

  constructor(deps: RestateInspectorOptions, fingerprint: bigint) {
    const { intact } = deps.damage;
    this.fingerprint = fingerprint;
    this.#deps = deps;
    this.#archive = new RecordArchive(intact, fingerprint);
    this.#bases = new Bases(intact, fingerprint);
    this.#check = new ArchiveCheck(deps.damage, fingerprint, {
      depth: 'bases',
      outlines: deps.data?.bases.outlines,
    });
    const text = deps.config;
    if (text !== undefined)
      this.#config = new ConfigWatch({
        prefix: configPrefix(fingerprint),
        load: () => loadRestateConfig(intact, fingerprint),
        save: () => saveRestateConfig(intact, { fingerprint, text, now: deps.clock.now() }),
      });
    this.#points = new PointList(new RestorePoints(intact), (point) =>
      point.engine === 'restate' && point.base ? [point.base] : [],
    );
  }

  async inspect(): Promise<Inspection> {
    const { damage, registers, data, keeper } = this.#deps;
    // These are durable already, so the listings that follow must show them.
    const written = {
      set: registers.saved?.id,
      history: data?.records.status.history,
      base: data?.bases.newest,
    };
    const points = await this.#points.list(String(this.fingerprint), keeper?.newest);
    const listedAt = this.#deps.clock.now();
    const checked = await this.#check.run();
    // A failed write must not hide the result of the check. The previous listing then expires.
    if (checked.histories.length > 0)
      await ignorePortError(() => saveListing(this.#archive, checked, listedAt));
    const sets = await listed(damage.intact, `restate/${this.fingerprint}/sets/`, (key) => key);
    const ofSet = this.#checkSet(written.set, sets);
    const ofConfig = (written.set !== undefined && (await this.#config?.check())) || [];
    const ofBatches = written.history ? this.#checkProgress(written.history, checked) : [];
    const ofStart = written.history ? this.#checkStart(written.history) : [];
    const ofBase = this.#checkNewestBase(written.base, checked);
    const ofPoint = [...points.newest.problems, ...(await this.#checkBases(points.newest.needs, checked))];
    const ofOlderPoints = [
      ...points.older.problems,
      ...(await this.#checkBases(points.older.needs, checked)),
    ];
    // A point that an operator once created is superseded by the record archive.
    const isPointNewest = keeper !== undefined || data === undefined;
    return {
      newest: [
        ...ofSet,
        ...ofConfig,
        ...ofBatches,
        ...(ofBase?.problems ?? []),
        ...(isPointNewest ? ofPoint : []),
      ],
      older: [
        ...checked.problems,
        ...ofStart,
        ...ofPoint,
        ...ofOlderPoints,
        ...this.#findLostMoments(checked),
      ],
      keys: { [Symbol.iterator]: () => this.#listKeys([...sets, ...points.keys]) },
      repair: async (signal) => {
        if (ofSet.length > 0) registers.saveAgain();
        // A compaction also deletes the damaged batches and checkpoints that it has made unnecessary.
        const isState = ({ key }: ObjectProblem): boolean => this.#isBatchOrCheckpoint(key, written.history);
        if ([...ofBatches, ...checked.problems].some(isState)) data?.records.archiver.requestCompaction();
        if (written.history && ofStart.length > 0) await this.#rewriteStart(written.history);
        if (ofConfig.length > 0) await this.#config?.repair();
        let solved = new Set<string>();
        try {
          solved = await repairArchive({ ...this.#deps, signal }, this.#archive, checked);
        } finally {
          const isSolved = ({ key }: ObjectProblem): boolean => solved.has(key);
          if (!ofPoint.every(isSolved)) keeper?.request();
          if (ofBase !== undefined && !ofBase.problems.every(isSolved)) data?.bases.replace(ofBase.ref.at);
        }
      },
    };
  }

  /** The keys of the archive are too many to copy. */
  *#listKeys(others: readonly string[]): Iterator<string> {
    yield* others;
    yield* this.#check.keys;
  }

  #checkSet(id: string | undefined, sets: readonly string[]): ObjectProblem[] {
    const newest = idOf(sets.at(-1) ?? '');
    if (id === undefined || Number.parseInt(newest, 10) >= Number.parseInt(id, 10)) return [];
    const key = `restate/${this.fingerprint}/sets/${id.replace(/^\d+/, (time) => time.padStart(16, '0'))}.json`;
    return [{ key, state: 'missing', problem: 'It held the newest backup of the registers.' }];
  }

  /** If the very last batches are lost, the repository alone shows no sign of it. */
  #checkProgress(written: History, { histories, problems }: CheckedArchive): ObjectProblem[] {
    const keys = this.#archive.keys(written.number);
    const stored = histories.find(({ number }) => number === written.number);
    const isComplete =
      stored !== undefined &&
      written.logs.every(({ logId, from, next }) => next <= (findExtent(stored, logId)?.next ?? from));
    if (isComplete) return [];
    const unusable = problems.filter(({ key }) => this.#isBatchOrCheckpoint(key, written));
    return [...unusable, { key: keys.batches, state: 'missing', problem: 'It held the newest records.' }];
  }

  #isBatchOrCheckpoint(key: string, history: History | undefined): boolean {
    const keys = history && this.#archive.keys(history.number);
    return keys !== undefined && (key.startsWith(keys.batches) || key.startsWith(keys.checkpoints));
  }

  /** A history is readable without its start as soon as it has another checkpoint. */
  #checkStart({ number }: History): ObjectProblem[] {
    const key = this.#archive.keys(number).checkpoint(0);
    return this.#check.hasListed(key) ? [] : [{ key, state: 'missing', problem: 'It began the history.' }];
  }

  async #rewriteStart({ number, start, logs }: History): Promise<void> {
    const key = this.#archive.keys(number).checkpoint(0);
    const empty = logs.map(({ logId, from }) => ({ logId, from, next: from }));
    const bytes = encodeCheckpoint(key, { number, start, logs: empty });
    // Readers do without a start that cannot be overwritten, so it must not prevent the other repairs.
    await ignorePortError(() => this.#archive.repository.putIfAbsent(key, bytes), 'corrupt');
  }

  #checkNewestBase(written: BaseName | undefined, { newestBase, bases }: CheckedArchive) {
    if (written === undefined || bases.some(({ at }) => at >= written.at)) return newestBase;
    const ref = this.#bases.refOf(written);
    const problem: ObjectProblem = { key: ref.key, state: 'missing', problem: 'It was the newest base.' };
    return { ref, problems: [problem] };
  }

  async #checkBases(names: readonly BaseName[], { bases }: CheckedArchive): Promise<ObjectProblem[]> {
    const problems: ObjectProblem[] = [];
    for (const ref of names.map((name) => this.#bases.refOf(name))) {
      if (bases.some(({ key }) => key === ref.key)) problems.push(...(await this.#check.checkBase(ref)));
      else problems.push({ key: ref.key, state: 'missing', problem: `Restore point ${ref.id} needs it.` });
    }
    return problems;
  }

  /** The loss of the oldest base leaves no trace, so it is recognized by comparing with earlier checks. */
  #findLostMoments({ restorable, bases, histories }: CheckedArchive): ObjectProblem[] {
    const keepFrom = this.#deps.data?.bases.keepFrom ?? Infinity;
    const problems: ObjectProblem[] = [];
    for (const { number, completeUntil = 0 } of histories) {
      const from = restorable.find(({ history }) => history === number)?.from;
      const first = this.#firstBases.get(number);
      const isGone = first !== undefined && !bases.some(({ key }) => key === first.key);
      if (isGone && (from ?? completeUntil) > keepFrom) {
        const problem = `The moments from ${momentText(Math.max(first.at, keepFrom))} to the next base needed it.`;
        problems.push({ key: first.key, state: 'missing', problem });
        continue;
      }
      const current = bases.find(({ at }) => at === from);
      if (current !== undefined) this.#firstBases.set(number, current);
    }
    return problems;
  }
}
