import { coverageOfAll, type DataObject, type Span, union, without } from '../../../core/archive.ts';
import { canonicalJson, sha256 } from '../../../core/canonical.ts';
import { DrError, type Effect, NOTHING_CHANGED } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import {
  type AcceptedLoss,
  type Chain,
  findSegment,
  lastSegment,
  type Segment,
} from '../../../core/native/chain.ts';
import { type Generation, sameGeneration } from '../../../core/native/generation.ts';
import { assertRoom, type RegisterLimit } from '../../../core/native/registerSize.ts';
import type { RestoredSegment } from '../../../core/native/restoredSegment.ts';
import { findRolledBackTail, tailAcceptingLoss, tailAnswers } from '../../../core/native/tail.ts';
import { isSealQuorum, quorumSystem } from '../../../core/quorum.ts';
import type { LogContext } from '../../../log/client/context.ts';
import { read } from '../../../log/client/read.ts';
import { reconfigure } from '../../../log/client/reconfigure/reconfigure.ts';
import { storesOf } from '../../../log/loglets/kinds.ts';
import { partialTails } from '../../../log/loglets/stores.ts';
import { ensureRepositoryIdentity, repositoryIdentity } from '../../../repository/identity.ts';
import { weighObject } from '../../../repository/native/data/dataObject.ts';
import { decodeDataManifest } from '../../../repository/native/data/format.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import { Resolver } from '../../../repository/native/resolve/resolver.ts';
import { encodeDocument } from '../../../repository/native/snapshots/format.ts';
import { readObject } from '../../../repository/repository.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { type DataBackup, logContext, requireRegister } from '../cluster.ts';
import { assertNotAlive } from '../observe/liveness.ts';
import { assertOwnRepository, readRequirements } from '../observe/ownRepository.ts';
import { changeChain } from '../registers/currentRegister.ts';
import { isStoredFor, namesDigest } from './observeLog.ts';

/** The steps of `restore LOG`. Each is idempotent, and throws if the log no longer matches the plan. */

interface LogRestore {
  readonly logId: LogId;
  readonly generation: Generation;
  readonly repository: { readonly repositoryId: string | null };
  readonly segments: readonly RestoredSegment[];
}

interface LogRestoreRun extends DataBackup {
  readonly plan: LogRestore;
}

export async function recordLoss(input: LogRestoreRun, segment: RestoredSegment): Promise<void> {
  const { logletId, end } = segment;
  await assertStillLost(input, segment);
  await change(input, 'No loss was recorded.', (chain) => {
    const last = lastSegment(chain);
    if (last.logletId !== logletId) {
      const ended = findSegment(chain, logletId);
      if (ended?.end === end) return undefined;
      throw outOfDate(input.plan, `loglet ${logletId} is no longer its last loglet`);
    }
    if (last.loss?.from === end) return undefined;
    if (last.loss !== undefined)
      throw outOfDate(input.plan, `a loss starting at ${last.loss.from} is already recorded`);
    return withSegments(chain, [{ ...last, loss: toAcceptedLoss(input.plan, logletId, end) }]);
  });
}

/**
 * Servers that have returned since planning may hold acknowledged entries beyond the planned end of the
 * loglet.
 */
async function assertStillLost(
  { cluster, plan }: LogRestoreRun,
  { logletId, end, missing }: RestoredSegment,
): Promise<void> {
  const chain = await requireRegister(cluster, plan.logId);
  const last = lastSegment(chain);
  if (last.logletId !== logletId || last.loss !== undefined) return;
  await assertNotAlive(cluster, last.nodeset);
  const responses = await storesOf(last, cluster.logServers).states();
  const { copies } = responses;
  const answering = new Set(copies.map(({ serverId }) => serverId));
  const isSealable = isSealQuorum(quorumSystem(last.durability, last.nodeset), answering);
  const answers = tailAnswers(copies);
  if (isSealable && findRolledBackTail(last, answers, end) !== undefined) {
    // A loglet that was rolled back may still take appends, and the archive would hide any that followed the
    // plan.
    const sealed = (await storesOf(last, cluster.logServers).seal(chain.generation)).copies;
    const tail = findRolledBackTail(last, tailAnswers(sealed), end);
    if (tail !== undefined && tail <= (missing.at(-1)?.from ?? end)) return;
    throw outOfDate(plan, `loglet ${logletId}, which is now sealed, has taken more entries`);
  }
  if (isSealable || tailAcceptingLoss(last, answers, partialTails(responses)) > end)
    throw outOfDate(
      plan,
      `${[...answering].join(', ')} can be reached again, so fewer entries have to be given up`,
    );
}

export async function continueLog({ cluster, plan }: LogRestoreRun, { logletId, end }: RestoredSegment) {
  const { chain } = await reconfigure(logContext(cluster, plan.logId), {
    suspect: logletId,
    isEndDecided: true,
  });
  const ended = findSegment(chain, logletId);
  if (ended?.end !== end)
    throw outOfDate(plan, `loglet ${logletId} was ended at ${ended?.end ?? 'another position'}`);
  const { logletId: successor, start } = lastSegment(chain);
  return { logletId: successor, start };
}

export async function writeManifest(
  { archive, plan }: LogRestoreRun,
  segment: RestoredSegment,
): Promise<{ digest: string }> {
  const { logId } = plan;
  const { held } = segment;
  const { used } = coverageOfAll(await storeHeld(archive, plan, segment), held);
  const manifest = await archive.putManifest(logId, segment, { spans: held, objects: used });
  // A backup may have written the same manifest, and that copy may have been damaged since.
  const key = archive.manifestKeyAt(logId, segment, { manifest: manifest.digest, spans: held });
  const stored = await readObject(archive.repository, key, decodeDataManifest);
  if (stored?.ok === false) await archive.repository.put(key, encodeDocument(manifest));
  return manifest;
}

/**
 * Returns objects of the segment's own loglet that hold the planned positions. Entries that the resolver finds elsewhere
 * are uploaded, so that the log does not depend on the backups of another cluster.
 */
async function storeHeld(
  archive: LogArchive,
  plan: LogRestore,
  { logletId, damaged, held, index, objectsRead }: RestoredSegment,
): Promise<DataObject[]> {
  const { logId } = plan;
  const resolver = new Resolver(archive);
  for (const key of damaged) resolver.avoid(key);
  const needs = await TaskPool.each(held, 1, (span) => resolver.toCurrentNeed({ logId, logletId, ...span }));
  const listed = await TaskPool.each(needs, 1, (need) => resolver.resolve(need));
  const isChecked =
    namesDigest(listed.flatMap(({ pieces }) => pieces.map(({ object }) => object))) === objectsRead;
  const objects: DataObject[] = [];
  for (const need of needs) {
    const { pieces, holes } = await resolver.verify(need, () => !isChecked);
    if (holes.length > 0)
      throw outOfDate(plan, `objects of segment ${index} that were read for the plan are missing or damaged`);
    for (const piece of pieces) {
      const upload = async () => await archive.putObject(logId, logletId, await resolver.read(need, piece));
      objects.push(
        isStoredFor(resolver, piece)
          ? piece.object
          : await archive.budget.take(weighObject(piece.object), upload),
      );
    }
  }
  return objects;
}

/** `digests` has the digest of each segment's manifest, by loglet. Returns the new version of the chain. */
export async function installArchives(
  input: LogRestoreRun,
  digests: ReadonlyMap<string, string>,
): Promise<{ version: number }> {
  const effect = 'The repository is unchanged, and the segments are read as before.';
  const { plan } = input;
  const repositoryId = plan.repository.repositoryId ?? (await assignRepositoryId(input, effect));
  const { version } = await change(input, effect, (held) =>
    withArchives(plan, held, { repositoryId, digests }),
  );
  return { version };
}

/** A log may have come to require the lost id since the plan was made. */
async function assignRepositoryId(
  { cluster, archive: { repository } }: DataBackup,
  effect: Effect,
): Promise<string> {
  const found = await repositoryIdentity(repository);
  assertOwnRepository(repository, found, await readRequirements(cluster), effect);
  return await ensureRepositoryIdentity(repository, {
    repositoryId: cluster.random.uuid(),
    now: cluster.clock.now(),
  });
}

interface StoredArchives {
  readonly repositoryId: string;
  readonly digests: ReadonlyMap<string, string>;
}

/** Returns the chain with the planned archives, or `undefined` if it already has them. */
function withArchives(plan: LogRestore, chain: Chain, stored: StoredArchives): Chain | undefined {
  const changed = plan.segments.flatMap((planned) => archived(plan, chain, planned, stored) ?? []);
  return changed.length === 0 ? undefined : withSegments(chain, changed);
}

/**
 * Throws if the restored chain would leave no room in the MetaStore. Every archive adds a digest to the
 * chain.
 */
export function assertRestoreFits(plan: LogRestore, chain: Chain, limit: RegisterLimit | undefined): void {
  const ended = { ...plan, segments: plan.segments.filter(({ place }) => place === 'ended') };
  // The manifests do not exist yet. Any other random digest takes the same space.
  const digests = new Map(ended.segments.map(({ logletId }) => [logletId, sha256(logletId)]));
  const repositoryId = plan.repository.repositoryId ?? '00000000-0000-4000-8000-000000000000';
  assertRoom(withArchives(ended, chain, { repositoryId, digests }) ?? chain, limit, NOTHING_CHANGED);
}

/** Returns the segment as an archive, or `undefined` if it needs no change. */
function archived(
  plan: LogRestore,
  chain: Chain,
  planned: RestoredSegment,
  { repositoryId, digests }: StoredArchives,
): Segment | undefined {
  const segment = findSegment(chain, planned.logletId);
  // The segment has been trimmed since planning, so it needs no archive.
  if (segment === undefined && chain.trimPoint >= planned.end) return undefined;
  const manifest = digests.get(planned.logletId);
  if (segment?.end !== planned.end || manifest === undefined)
    throw outOfDate(plan, `segment ${planned.index} differs from the one in the plan`);
  const { left } = planned;
  const [first] = left;
  const { lost: lostBefore = [], ...rest } = segment;
  // Restored positions are no longer given up, so losing them again must raise a new alarm.
  const lost = union([...lostBefore.flatMap((span) => without(span, planned.held)), ...left]);
  const next: Segment = {
    ...rest,
    kind: 'archive',
    archive: { repositoryId, manifest, spans: planned.held },
    ...(first !== undefined &&
      segment.loss === undefined && { loss: toAcceptedLoss(plan, planned.logletId, first.from) }),
    ...(lost.length > 0 && { lost }),
  };
  return canonicalJson(next) === canonicalJson(segment) ? undefined : next;
}

/** Changes the chain. `next` returns `undefined` if the change is already in place. */
function change(
  { cluster, plan }: LogRestoreRun,
  effect: Effect,
  next: (chain: Chain) => Chain | undefined,
): Promise<Chain> {
  return changeChain(cluster, plan.logId, {
    effect,
    next: (chain) => {
      if (!sameGeneration(chain.generation, plan.generation))
        throw outOfDate(plan, 'a recovery has raised its generation');
      return next(chain);
    },
  });
}

function withSegments(chain: Chain, changed: readonly Segment[]): Chain {
  const byId = new Map(changed.map((segment) => [segment.logletId, segment]));
  return { ...chain, segments: chain.segments.map((segment) => byId.get(segment.logletId) ?? segment) };
}

function toAcceptedLoss(plan: LogRestore, logletId: string, from: bigint): AcceptedLoss {
  const silent = plan.segments.find((segment) => segment.logletId === logletId)?.silent ?? [];
  return { from, fencedOutside: silent, reason: 'not in the backup; loss accepted by the operator' };
}

function outOfDate(plan: LogRestore, what: string): DrError {
  return new DrError('E_PLAN_OUT_OF_DATE', {
    message:
      `Log ${plan.logId} changed after this restore was planned: ${what}. ` +
      'Completed steps remain in effect; nothing else was changed.',
    context: { logId: plan.logId },
  });
}

/**
 * Reads both ends of every span through the log, as a client would. The objects in between were checked during
 * planning.
 */
export async function readBackSpans({ cluster, plan }: LogRestoreRun): Promise<void> {
  const ctx = logContext(cluster, plan.logId);
  const { trimPoint } = await ctx.view.fromRegister();
  for (const { held } of plan.segments) {
    for (const span of held.flatMap((one) => without(one, [{ from: 0n, to: trimPoint }]))) {
      await assertReadable(ctx, { from: span.from, to: span.from + 1n });
      await assertReadable(ctx, { from: span.to - 1n, to: span.to });
    }
  }
}

async function assertReadable(ctx: LogContext, span: Span): Promise<void> {
  for await (const entry of read(ctx, span)) if (entry.position === span.from) return;
  throw new DrError('E_CONTRADICTION', {
    message:
      `Position ${span.from} of log ${ctx.logId} was restored, but cannot be read through the log. ` +
      'The chain refers to the archive; the repository is unchanged.',
    hint: 'Run `vlog-dr verify`.',
  });
}
