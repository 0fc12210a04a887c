import { chunked, grouped } from '../../../core/compare.ts';
import { isPortError } from '../../../core/errors.ts';
import type { LogletId, ServerId } from '../../../core/ids.ts';
import { type Chain, chainDigest, extendChain, type Segment } from '../../../core/native/chain.ts';
import { type Descriptor, descriptorDigest, toSegment } from '../../../core/native/descriptor.ts';
import { sameGeneration } from '../../../core/native/generation.ts';
import { askEach, valuesIn } from '../../../log/askAll.ts';
import type { LogServer } from '../../../log/logServer.ts';
import type { MetaStore } from '../../../log/metaStore.ts';
import type { Snapshots } from '../../../repository/native/snapshots/snapshots.ts';
import type { Reporter } from '../../../system/ports.ts';

/** The maximum number of loglets in one request. */
const LOGLETS_AT_ONCE = 256;

interface VersionGap {
  readonly above: Chain;
  /** Returns the newest version in the repository. Called lazily, when a reconstruction needs it. */
  readonly below: () => Promise<Chain | undefined>;
  readonly history: PastVersion;
  readonly logServers: ReadonlyMap<ServerId, LogServer>;
}

/**
 * Supplies past versions of a chain, which must be requested in ascending order. It tries the MetaStore's
 * history first. A version that is missing there is reconstructed from the descriptors on the LogServers,
 * either exactly or not at all. The LogServers are queried at most once, and only if that is needed.
 */
export class PastVersions {
  readonly reconstructed: number[] = [];
  readonly #deps: VersionGap;
  #below: Chain | undefined;
  #descriptors: Descriptor[] | undefined;

  constructor(deps: VersionGap) {
    this.#deps = deps;
  }

  readonly at: PastVersion = async (version) => {
    const found = (await this.#deps.history(version)) ?? (await this.#reconstruct(version));
    this.#below = found ?? this.#below;
    return found;
  };

  async #reconstruct(version: number): Promise<Chain | undefined> {
    const { above, below, logServers } = this.#deps;
    this.#descriptors ??= await readDescriptors(above, logServers);
    this.#below ??= await below();
    const forgotten = { version, below: this.#below, above, descriptors: this.#descriptors };
    const found = extendedBelow(forgotten) ?? witnessed(forgotten);
    if (found !== undefined) this.reconstructed.push(version);
    return found;
  }
}

/**
 * Reads the descriptors of the chain's loglets from their nodesets. Descriptors with a wrong digest are
 * skipped.
 */
async function readDescriptors(
  chain: Chain,
  logServers: ReadonlyMap<ServerId, LogServer>,
): Promise<Descriptor[]> {
  const copies = chain.segments.flatMap(({ logletId, nodeset }) =>
    nodeset.map(({ serverId }) => ({ serverId, logletId })),
  );
  const byServer = grouped(copies, ({ serverId }) => serverId);
  const replies = await askEach(logServers, byServer.keys(), (server) =>
    heldBy(server, byServer.get(server.serverId)?.map(({ logletId }) => logletId) ?? []),
  );
  const found = valuesIn(replies).flat();
  return [...new Map(found.map((descriptor) => [descriptor.logletId, descriptor])).values()];
}

async function heldBy(server: LogServer, logletIds: readonly LogletId[]): Promise<Descriptor[]> {
  const found: Descriptor[] = [];
  for (const some of chunked(logletIds, LOGLETS_AT_ONCE))
    for (const { answer } of await server.states(some))
      if (answer.ok && descriptorDigest(answer.value.descriptor) === answer.value.descriptorDigest)
        found.push(answer.value.descriptor);
  return found;
}

type PastVersion = (version: number) => Promise<Chain | undefined>;

/**
 * Supplies past versions, which must be requested in ascending order. The MetaStore's history is read once,
 * as far as needed.
 */
export function versionsInHistory(
  { metaStore, reporter }: { readonly metaStore: MetaStore; readonly reporter: Reporter },
  { logId, generation }: Chain,
): PastVersion {
  const history = metaStore.history(logId)[Symbol.asyncIterator]();
  let past: Chain | undefined;
  let isOver = false;
  const isBelow = (version: number) =>
    past === undefined || past.version < version || !sameGeneration(past.generation, generation);
  return async (version) => {
    try {
      while (!isOver && isBelow(version)) {
        const next = await history.next();
        isOver = next.done === true;
        past = isOver ? past : next.value;
      }
    } catch (error) {
      if (!isPortError(error, 'corrupt')) throw error;
      reporter.warn(
        `The history of log ${logId} is damaged: ${error.message} The chain itself is backed up.`,
      );
      isOver = true;
    }
    const found = past?.version === version ? past : undefined;
    return found !== undefined && sameGeneration(found.generation, generation) ? found : undefined;
  };
}

/**
 * Saves a value of the register that does not continue the history in the repository (or at `who`). Both
 * histories are kept, but only the first counts as a backup. Returns the message for the operator.
 */
export async function saveBeside(
  snapshots: Snapshots,
  chain: Chain,
  who = snapshots.repository.url,
): Promise<string> {
  const key = await snapshots.keepDivergent(chain);
  return (
    `Version ${chain.version} of log ${chain.logId} in the register neither matches nor ` +
    `continues the chain that ${who} has. It was saved as ${key} in ${snapshots.repository.url}, ` +
    'but is not treated as a backup. Two control planes may be running: run `vlog-dr assess`.'
  );
}

/**
 * The input for reconstructing a version that the MetaStore no longer has, from neighbouring versions and
 * loglet descriptors. There are two methods, and each gives either the exact chain or nothing:
 *
 *   - The loglet that this version installed records the digest of the chain that it extended. Extending
 *     exactly that chain repeats the reconfiguration. The later chain proves that this loglet was installed,
 *     and not a rival.
 *   - The loglet that the *next* version installed records the digest of this version, which rules out every
 *     other candidate.
 */
interface Forgotten {
  readonly version: number;
  /** The nearest known version below it; absent before the first one. */
  readonly below: Chain | undefined;
  /** A later version of the same generation. */
  readonly above: Chain;
  /** All descriptors of this log that the LogServers returned. */
  readonly descriptors: readonly Descriptor[];
}

function extendedBelow({ version, below, above, descriptors }: Forgotten): Chain | undefined {
  const installed = descriptors.find((one) => belongsTo(one, above, version) && isIn(above, one));
  if (installed === undefined || below === undefined || !sameAs(below, above)) return undefined;
  return chainDigest(below) === installed.chainDigest
    ? extendChain(below, toSegment(installed), installed)
    : undefined;
}

function witnessed(forgotten: Forgotten): Chain | undefined {
  const { version, above, descriptors } = forgotten;
  const witnesses = new Set(
    descriptors.filter((one) => belongsTo(one, above, version + 1)).map((one) => one.chainDigest),
  );
  if (witnesses.size === 0) return undefined;
  for (const candidate of candidates(forgotten)) if (witnesses.has(chainDigest(candidate))) return candidate;
  return undefined;
}

function isIn(chain: Chain, { logletId }: Descriptor): boolean {
  return chain.segments.some((segment) => segment.logletId === logletId);
}

/**
 * Yields every chain that the version could have been, given the segments installed by then. Only one matches
 * the digest.
 */
function* candidates(forgotten: Forgotten): Generator<Chain> {
  const { version, below, above, descriptors } = forgotten;
  const installed = descriptors.find((one) => belongsTo(one, above, version) && isIn(above, one));
  const older = sameAs(below, above) ? below : undefined;
  const { frozen: _, dismissed: __, ...unmarked } = above;
  const rules = installed ?? older ?? above;
  for (const last of lastIndexes(forgotten, installed))
    for (const trimPoint of distinct([older?.trimPoint, above.trimPoint, 0n]))
      for (const retired of distinct([installed?.retired, older?.retired, above.retired]))
        for (const dismissed of distinct([older?.dismissed ?? [], above.dismissed ?? []]))
          for (const frozen of [false, true])
            yield {
              ...unmarked,
              version,
              trimPoint,
              retired,
              segments: segmentsUpTo(last, trimPoint, older, above),
              nextRules: rules.nextRules,
              snapshots: rules.snapshots,
              ...(frozen ? { frozen } : {}),
              ...(dismissed.length > 0 ? { dismissed } : {}),
            };
}

function lastIndexes({ version, below, above, descriptors }: Forgotten, installed?: Descriptor): number[] {
  if (installed !== undefined) return [installed.index];
  // This version installed no loglet (a trim, for example), so its last segment precedes the next one
  // installed.
  const later = descriptors.filter((one) => belongsTo(one, above, version + 1)).map((one) => one.index - 1);
  const held = sameAs(below, above) ? below?.segments.at(-1)?.index : undefined;
  return [...new Set([...later, ...(held === undefined ? [] : [held])])];
}

/**
 * Returns the segments that are not entirely below the trim point, as `trimChain` leaves them. The last one
 * has no end.
 */
function segmentsUpTo(
  last: number,
  trimPoint: bigint,
  below: Chain | undefined,
  above: Chain,
): readonly Segment[] {
  const known = new Map<number, Segment>();
  for (const segment of [...(below?.segments ?? []), ...above.segments])
    if (segment.index <= last) known.set(segment.index, segment);
  const ascending = [...known.values()].sort((a, b) => a.index - b.index);
  // A trim may keep segments below its trim point. A chain with the same trim point shows which ones.
  const kept = [above, below].find((chain) => chain?.trimPoint === trimPoint)?.segments[0]?.index ?? last;
  return ascending
    .map((segment, index): Segment => {
      const { end: _, loss: __, ...open } = segment;
      const next = ascending[index + 1];
      if (segment.index === last) return open;
      return next === undefined ? segment : { ...segment, end: next.start };
    })
    .filter(({ index, start, end = start }) => index >= kept || end > trimPoint || start >= trimPoint);
}

function belongsTo(descriptor: Descriptor, chain: Chain, version: number): boolean {
  return (
    descriptor.logId === chain.logId &&
    descriptor.chainVersion === version &&
    sameGeneration(descriptor.generation, chain.generation)
  );
}

function sameAs(below: Chain | undefined, above: Chain): boolean {
  return below !== undefined && sameGeneration(below.generation, above.generation);
}

function distinct<T>(values: readonly (T | undefined)[]): T[] {
  const seen = new Map<string, T>();
  for (const value of values) if (value !== undefined) seen.set(String(value), value);
  return [...seen.values()];
}
