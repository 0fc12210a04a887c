import { attempt, causeOf, DrError, ignoreDrError, isPortError } from '../../../core/errors.ts';
import {
  type Chain,
  chainDigest,
  identityOf,
  registerState,
  versionsBehind,
} from '../../../core/native/chain.ts';
import { compareMoments, describeGeneration } from '../../../core/native/generation.ts';
import type { SnapshotDocument } from '../../../repository/native/snapshots/format.ts';
import { describeRef } from '../../../repository/native/snapshots/read.ts';
import type { Snapshots } from '../../../repository/native/snapshots/snapshots.ts';
import type { Ensured } from '../../../repository/native/snapshots/write.ts';
import { originOf } from '../../../system/origin.ts';
import type { Alarms } from '../../common/follow/alarms.ts';
import { type LogStatus, mayHeal } from '../../common/follow/status.ts';
import { PastVersions, saveBeside, versionsInHistory } from '../backup/versions.ts';
import { cachedChain, THIS_MACHINE } from '../observe/observe.ts';
import type { FollowerSetup } from './setup.ts';

/** The number of consecutive failures that raises an alarm. Fewer are normal on a network. */
const ALARMING = 3;
/** While a log keeps changing, its register is compared with the repository and the cache only this often. */
const COMPARE_EVERY_MS = 2_000;

/**
 * Follows one log. Each check compares the register with the repository, and writes every later version in
 * order. The repository determines where to resume, so a killed follower loses nothing. A value that does not
 * continue the repository's history is saved separately, and never counts as a backup.
 */
export class LogFollower {
  readonly status: LogStatus;
  readonly #deps: FollowerSetup;
  readonly #alarms: Alarms;
  /**
   * True if the repository does not enforce create-if-absent, so that it must be checked for second writers.
   */
  readonly #isUnsafe: boolean;
  /**
   * True if this follower wrote the last version, which suggests that no client in `required` mode writes
   * them first. It is unknown before the first write.
   */
  #isFirst: boolean | undefined;
  #isResumed = false;
  #failures = 0;
  /** When a comparison last found nothing wrong, unless anything has failed since. */
  #comparedAt: number | undefined;
  #hasSkippedComparison = false;

  constructor(deps: FollowerSetup, options: { status: LogStatus; alarms: Alarms; isUnsafe: boolean }) {
    this.#deps = deps;
    this.status = options.status;
    this.#alarms = options.alarms;
    this.#isUnsafe = options.isUnsafe;
  }

  /** Whether the log needs a check even if its register has not changed. */
  get isDue(): boolean {
    return this.#hasSkippedComparison && !this.#isRecentlyCompared();
  }

  /**
   * Returns whether the check succeeded. The next check retries whatever failed. Ends early if it is told to
   * stop. `hasMoved` means that the register has changed since the last check.
   */
  async check(signal: AbortSignal, { hasMoved = false } = {}): Promise<boolean> {
    const { logId } = this.status;
    try {
      this.#hasSkippedComparison = hasMoved && this.#isRecentlyCompared() && (await this.#continue(signal));
      if (!this.#hasSkippedComparison) await this.#follow(signal);
      this.#failures = 0;
      this.#alarms.clear(logId, 'repositoryFailing', 'metaStoreFailing');
      return true;
    } catch (error) {
      if (!mayHeal(error)) throw error;
      this.#comparedAt = undefined;
      this.status.failures += 1;
      this.#failures += 1;
      const isOfMetaStore = isPortError(error) && originOf(error) === 'metaStore';
      const kind = isOfMetaStore ? 'metaStoreFailing' : 'repositoryFailing';
      const message = `Cannot back up log ${logId} at the moment: ${causeOf(error)} Retrying.`;
      if (this.#failures >= ALARMING) this.#alarms.raise(kind, logId, message);
      return false;
    }
  }

  #isRecentlyCompared(): boolean {
    const age = this.#deps.cluster.clock.now() - (this.#comparedAt ?? Number.NEGATIVE_INFINITY);
    return age >= 0 && age < COMPARE_EVERY_MS;
  }

  /** Writes the versions after the newest snapshot. Returns false unless there are some, and all continue it. */
  async #continue(signal: AbortSignal): Promise<boolean> {
    const { status } = this;
    const before = status.held?.chain;
    if (before === undefined) return false;
    for await (const chain of this.#deps.cluster.metaStore.history(status.logId, identityOf(before))) {
      if (registerState(chain, status.held?.chain) !== 'newer') return false;
      this.#count(chain);
      await this.#keep(chain);
      if (signal.aborted) return true;
      if (registerState(chain, status.held?.chain) !== 'same') return false;
    }
    return status.held?.chain !== before;
  }

  /**
   * The repository's chain and this machine's cached chain are taken *before* the register is read. A
   * register that is older than either has then certainly gone backwards, whatever happened in between.
   */
  async #follow(signal: AbortSignal): Promise<void> {
    const { status } = this;
    const { cluster, snapshots } = this.#deps;
    this.#comparedAt = undefined;
    if (!this.#isResumed) await this.#resume();
    if (this.#isUnsafe) await detectSecondWriter(snapshots, this.#alarms, status);
    const held = status.held?.chain;
    const cached = await cachedChain(cluster, status.logId);
    const register = await cluster.metaStore.get(status.logId);
    this.#count(register);
    const repository = { who: snapshots.repository.url, known: held, state: registerState(register, held) };
    const machine = { who: THIS_MACHINE, known: cached, state: registerState(register, cached) };
    const other = [repository, machine].find(({ state }) => state !== 'same' && state !== 'newer');
    if (other === undefined) this.#alarms.clear(status.logId, 'lost', 'backwards', 'diverged');
    else if (register === undefined)
      return this.#alarms.raise('lost', status.logId, lostMessage(other.who, other.known));
    else if (other.state === 'diverged') return await this.#keepBeside(register, other.who);
    else this.#alarms.raise('backwards', status.logId, backwardsMessage(other.who, other.known, register));
    if (register === undefined) return;
    if (repository.state === 'older') return await this.#passed(register);
    // Even if the register is older than this machine's cache, the repository may lack its versions and
    // should get them.
    if (repository.state === 'newer')
      for await (const chain of cluster.metaStore.history(status.logId, held && identityOf(held))) {
        await this.#keep(chain);
        if (signal.aborted) return;
      }
    // Cache the chain, so that this machine still has it if the repository is lost too.
    if (machine.state === 'newer') await this.#remember(register);
    if (other === undefined && !this.#isUnsafe) this.#comparedAt = cluster.clock.now();
  }

  /** Resumes from the newest snapshot. Throws if it is damaged and the register has no later version. */
  async #resume(): Promise<void> {
    const { logId } = this.status;
    const { cluster, snapshots } = this.#deps;
    let newest = await snapshots.newest(logId);
    if (newest !== undefined && 'problem' in newest) {
      // The write restores the lost parts of the same version, or stores a later version.
      const register = await cluster.metaStore.get(logId);
      if (register && compareMoments(register, newest.ref) >= 0) {
        const options = { lower: versionsInHistory(cluster, register), fillGaps: true };
        const write = () => snapshots.ensureSnapshot(register, options);
        // If the chain is refused, the damage is reported below, and the next check tries again.
        await ignoreDrError(write, 'E_CONTRADICTION', 'E_FENCED', 'E_SNAPSHOT_GAP');
        newest = await snapshots.newest(logId);
      }
    }
    if (newest !== undefined)
      this.status.held = 'document' in newest ? newest.document : await snapshots.read(newest.ref);
    if (!this.#isResumed)
      this.#deps.emit({ event: 'following', logId, from: this.status.held?.chain.version ?? null });
    this.#isResumed = true;
  }

  #count(register: Chain | undefined): void {
    const { status } = this;
    status.registerVersion = register?.version;
    status.behind = register === undefined ? 0 : versionsBehind(register, status.held?.chain);
    if (status.behind === 0) status.behindSince = undefined;
    else status.behindSince ??= this.#deps.cluster.clock.now();
  }

  async #remember(chain: Chain): Promise<void> {
    const { chainCache, reporter } = this.#deps.cluster;
    const error = await attempt(async () => await chainCache?.save(chain));
    if (isPortError(error))
      reporter.warn(`The chain of log ${chain.logId} could not be cached: ${error.message}`);
  }

  async #keep(chain: Chain): Promise<void> {
    const state = registerState(chain, this.status.held?.chain);
    if (state === 'same') return;
    if (state === 'diverged') return await this.#keepBeside(chain);
    if (state === 'older') return await this.#passed(chain);
    try {
      await this.#write(chain);
    } catch (error) {
      if (!(error instanceof DrError)) throw error;
      await this.#refused(chain, error);
    }
  }

  async #write(chain: Chain): Promise<void> {
    const { cluster, snapshots, options } = this.#deps;
    const past = new PastVersions({
      above: chain,
      below: async () => this.status.held?.chain,
      history: versionsInHistory(cluster, chain),
      logServers: cluster.logServers,
    });
    this.#isFirst ??= !this.#isUnsafe && chain.snapshots.mode !== 'required';
    const ensured = await snapshots.ensureSnapshot(chain, {
      lower: past.at,
      fillGaps: true,
      readBack: options.verifyAfterUpload,
      ...(this.#isFirst && { after: this.status.held }),
    });
    this.#isFirst = ensured.outcome === 'written' && !this.#isUnsafe;
    if (ensured.outcome === 'superseded') await this.#resume();
    else this.#written(chain, ensured, past.reconstructed);
    this.#alarms.clear(this.status.logId, 'fenced', 'diverged');
  }

  #written(chain: Chain, ensured: Ensured, reconstructed: readonly number[]): void {
    const { status } = this;
    const { document, outcome, added, gaps, sizeBytes = 0 } = ensured;
    status.held = document ?? status.held;
    status.behind = Math.max(0, (status.registerVersion ?? chain.version) - chain.version);
    if (status.behind === 0) status.behindSince = undefined;
    status.snapshots += added.length + (outcome === 'written' ? 1 : 0);
    status.gaps += gaps.length;
    status.reconstructed += reconstructed.length;
    status.bytes += sizeBytes;
    this.#deps.emit({
      event: 'snapshot',
      logId: chain.logId,
      generation: chain.generation,
      version: chain.version,
      outcome: outcome === 'written' ? 'written' : 'there',
      added: [...added],
      reconstructed: reconstructed.filter((version) => added.includes(version)),
      gaps: [...gaps],
    });
    if (gaps.length > 0)
      this.#alarms.once(
        'gap',
        chain.logId,
        `Versions ${gaps.join(', ')} of log ${chain.logId} no longer exist anywhere. ` +
          'Later versions contain all of its segments that were not trimmed.',
      );
  }

  /** Handles a write that was refused for a reason that a retry would not change. */
  async #refused(chain: Chain, error: DrError): Promise<void> {
    const { logId, version, generation } = chain;
    switch (error.code) {
      case 'E_FENCED':
        return this.#alarms.raise(
          'fenced',
          logId,
          `${error.message} The register still has generation ${describeGeneration(generation)}.`,
        );
      case 'E_CONTRADICTION':
        // Reload the newest snapshot, because later values must be compared with what the repository really
        // has.
        await this.#resume();
        return await this.#keepBeside(chain);
      case 'E_SNAPSHOT_GAP':
        this.status.gaps += 1;
        return this.#alarms.once(
          'gap',
          logId,
          `Version ${version} of log ${logId} arrived too late: ${error.message}`,
        );
      case 'E_BAD_SNAPSHOT':
        // The next check resumes from the newest snapshot, so that a damaged version does not block later ones.
        this.#isResumed = false;
        throw error;
      default:
        throw error;
    }
  }

  /**
   * Handles a value that is older than the newest snapshot. Unless the repository has it, it belongs to
   * another history.
   */
  async #passed(chain: Chain): Promise<void> {
    const there = await this.#deps.snapshots.find(chain);
    const isKnown =
      there !== undefined && 'document' in there && there.document.chainDigest === chainDigest(chain);
    if (!isKnown) await this.#keepBeside(chain);
  }

  /** Both histories are kept, but only the one that reached the repository first counts as a backup. */
  async #keepBeside(chain: Chain, who?: string): Promise<void> {
    this.#alarms.raise('diverged', chain.logId, await saveBeside(this.#deps.snapshots, chain, who));
  }
}

function lostMessage(who: string, known: Chain | undefined): string {
  return (
    `The register of log ${known?.logId} is empty, but ${who} has version ${known?.version}: ` +
    'the MetaStore lost it. The snapshots are untouched. ' +
    'Do not create the log again: run `vlog-dr rebuild-metastore --from-loglets`.'
  );
}

function backwardsMessage(who: string, known: Chain | undefined, register: Chain): string {
  const place = (chain: Chain | undefined) =>
    `version ${chain?.version} of generation ${chain?.generation.number}`;
  return (
    `The MetaStore went backwards: the register of log ${register.logId} is at ${place(register)}, ` +
    `but ${who} has ${place(known)}. The snapshots are untouched, and the register's current value is ` +
    'not treated as a backup. Run `vlog-dr assess` before anything is written to this cluster.'
  );
}

/**
 * If a repository does not enforce create-if-absent, a second writer of a key is detected afterwards: the
 * document differs from the one read earlier, or the bucket has two versions of it. If the chain is the same,
 * nothing is lost, but a recovery must still know that a key can be written twice.
 */
async function detectSecondWriter(snapshots: Snapshots, alarms: Alarms, log: LogStatus): Promise<void> {
  const held = log.held;
  if (held === undefined) return;
  const there = await snapshots.find(held);
  // The snapshot has been pruned, so there is nothing to compare.
  if (there === undefined) return;
  const now = 'document' in there ? there.document : await snapshots.read(held);
  if (now.digest !== held.digest) {
    alarms.raise('twoWriters', log.logId, overwritten(held, now));
    log.held = now;
  }
  const times = (await snapshots.timesWritten(held)) ?? 1;
  if (times > 1)
    alarms.raise(
      'twoWriters',
      log.logId,
      `The snapshot of ${describeRef(held)} was written ${times} times. ${ADVICE}`,
    );
}

const ADVICE =
  'This bucket does not enforce create-if-absent, so recoveries cannot rely on its fence. ' +
  'Use a bucket that enforces it, or only one writer.';

function overwritten(held: SnapshotDocument, now: SnapshotDocument): string {
  const chains =
    now.chainDigest === held.chainDigest ? 'It holds the same chain.' : 'It holds a different chain.';
  return `The snapshot of ${describeRef(held)} was overwritten by ${now.writtenBy}. ${chains} ${ADVICE}`;
}
