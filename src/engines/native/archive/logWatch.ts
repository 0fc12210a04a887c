import { causeOf, isFailure } from '../../../core/errors.ts';
import { listLoglets } from '../../../core/evidence.ts';
import type { LogId } from '../../../core/ids.ts';
import { lastSegment, registerState } from '../../../core/native/chain.ts';
import { sameGeneration } from '../../../core/native/generation.ts';
import { logsText } from '../../../core/text.ts';
import { readRestoreState } from '../../../log/restoreState.ts';
import { readOrigin } from '../../../repository/native/lineage/origins.ts';
import type { Moment } from '../../../repository/native/moments/moment.ts';
import { loggedIds } from '../../../repository/native/snapshots/read.ts';
import { isRecreated, sharesLoglet } from '../backup/recreatedLog.ts';
import type { DataBackup } from '../cluster.ts';
import { eachLog } from '../manyLogs.ts';
import { observe } from '../observe/observe.ts';
import { assertCurrent } from '../registers/currentRegister.ts';
import { prepareRestoredBackup } from '../restore/recordRestore.ts';
import { ArchivedLog } from './archivedLog.ts';
import { TailWatch } from './tailWatch.ts';

/** Keeps the chains and the tails of all logs current. */
export class LogWatch {
  readonly logs: Map<LogId, ArchivedLog> = new Map();
  readonly tails: TailWatch;
  /** Why the last `refresh` could not confirm the chains. Entries are still read with the known ones. */
  obstacle: string | undefined = 'The registers have not been read yet.';
  readonly #deps: DataBackup;
  /** The newest moment that the repository had when this follower started. */
  readonly #previous: Moment | undefined;
  readonly #marks = new Map<LogId, string>();
  /** The logs that must have a register. A moment without one of them would hide the moments that have it. */
  #expected: ReadonlySet<LogId> | undefined;

  constructor(deps: DataBackup, previous: Moment | undefined) {
    this.#deps = deps;
    this.#previous = previous;
    this.tails = new TailWatch(deps.cluster.logServers);
  }

  /** Reads the registers that have changed, and then the tails. */
  async refresh(): Promise<void> {
    try {
      this.obstacle = await this.#readRegisters();
    } catch (error) {
      if (!isFailure(error)) throw error;
      this.obstacle = `Cannot confirm the chains: ${causeOf(error)}`;
      // A rebuilt MetaStore may repeat the marks of its predecessor.
      this.#marks.clear();
    }
    await this.pollTails();
  }

  /** Learns of a trim with a single request. Only `refresh` confirms the chain. */
  async readTrimPoint(log: ArchivedLog): Promise<void> {
    const chain = await this.#deps.cluster.metaStore.get(log.logId);
    if (chain === undefined || registerState(chain, log.chain) !== 'newer') return;
    const isSameLoglet = lastSegment(chain).logletId === log.last.logletId;
    if (isSameLoglet && sameGeneration(chain.generation, log.chain.generation)) await log.adopt(chain);
  }

  async pollTails(): Promise<void> {
    await this.tails.poll([...this.logs.values()].map(({ last }) => last));
    for (const log of this.logs.values()) {
      const bounds = this.tails.bounds(log.last);
      log.observe(bounds);
      if (bounds.isClosed) this.#marks.delete(log.logId);
    }
  }

  async #readRegisters(): Promise<string | undefined> {
    const marks = await this.#deps.cluster.metaStore.marks();
    if (marks.size === 0 || [...marks.keys()].some((logId) => !this.logs.has(logId)))
      await this.#awaitRestore();
    const moved = [...marks].filter(([logId, mark]) => mark !== this.#marks.get(logId));
    await eachLog(moved, async ([logId, mark]) => {
      this.#marks.delete(logId);
      if (await this.#readRegister(logId)) this.#marks.set(logId, mark);
    });
    this.#expected ??= await this.#listExpected();
    const known = new Set([...this.#expected, ...this.logs.keys(), ...marks.keys()]);
    const lost = [...known].filter((logId) => !marks.has(logId) || !this.#marks.has(logId));
    for (const logId of lost) this.#marks.delete(logId);
    return lost.length === 0 ? undefined : `The MetaStore has no current chain of ${logsText(lost)}.`;
  }

  /**
   * Throws while a restore is unfinished, because a moment would lack the logs that it has not opened yet. A
   * restore that finishes after the marks were read adds logs, so the moment fails its confirmation.
   */
  async #awaitRestore(): Promise<void> {
    const { cluster, archive } = this.#deps;
    await prepareRestoredBackup({ ...cluster, archive }).catch((error: unknown) => {
      // The restored logs may begin above 0, which must not look like a trim that outran the archive.
      if (this.logs.size === 0) this.#expected = undefined;
      throw error;
    });
  }

  /** Returns false if the register is empty, or does not continue the chain that was read before. */
  async #readRegister(logId: LogId): Promise<boolean> {
    const chain = await this.#deps.cluster.metaStore.get(logId);
    if (chain === undefined) return false;
    const log = this.logs.get(logId);
    const state = registerState(chain, log?.chain);
    if (log === undefined) {
      const isKnown = sharesLoglet(chain, this.#previous?.logs.get(logId)?.layout.segments ?? []);
      if (!isKnown && (await isRecreated(this.#deps.cluster, chain))) return false;
      const predatesArchive = this.#previous === undefined && this.#expected === undefined;
      // A restored log may never have had its first positions.
      const start = chain.segments.find(({ index }) => index === 0)?.start ?? 0n;
      const from = predatesArchive ? chain.trimPoint : (this.#previous?.logs.get(logId)?.end ?? start);
      this.logs.set(logId, new ArchivedLog(this.#deps, chain, from));
    } else if (state === 'newer') await log.adopt(chain);
    return state === 'newer' || state === 'same';
  }

  /** Also throws if a register was already outdated when this follower started. */
  async #listExpected(): Promise<Set<LogId>> {
    const { cluster, archive } = this.#deps;
    const expected = new Set(this.#previous?.logs.keys());
    for await (const logId of loggedIds(archive)) expected.add(logId);
    // The MetaStore has no record of a restore by an earlier release, so its end shows only in the registers.
    const origin = (await readRestoreState(cluster))
      ? undefined
      : await readOrigin(archive.repository, cluster.clusterId);
    for (const { logId } of origin?.logs ?? []) expected.add(logId);
    const seen = await observe(cluster, { useRepository: false });
    await assertCurrent(cluster, { seen });
    for (const { activatedAt, descriptor } of listLoglets(seen))
      if (activatedAt !== undefined) expected.add(descriptor.logId);
    return expected;
  }
}
