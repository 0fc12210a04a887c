import { coverageOfAll, type Span, union, without } from '../../../../core/archive.ts';
import { canonicalJson, sha256 } from '../../../../core/canonical.ts';
import {
  type AcceptedLoss,
  type Chain,
  findSegment,
  lastSegment,
  type Segment,
} from '../../../../core/chain.ts';
import { nextCommand } from '../../../../core/commandLine.ts';
import { EXIT } from '../../../../core/errorCatalogue.ts';
import { DrError, type Effect, NOTHING_CHANGED } from '../../../../core/errors.ts';
import { sameGeneration } from '../../../../core/generation.ts';
import { isSealQuorum, quorumSystem } from '../../../../core/quorum.ts';
import { assertRoom, type RegisterLimit } from '../../../../core/registerSize.ts';
import { findRolledBackTail } from '../../../../core/rollback.ts';
import { tailAcceptingLoss, tailAnswer } from '../../../../core/tail.ts';
import { listOf } from '../../../../core/text.ts';
import { logContext, requireRegister } from '../../../../engines/native/cluster.ts';
import { changeChain } from '../../../../engines/native/currentRegister.ts';
import { assertNotAlive } from '../../../../engines/native/liveness.ts';
import type { LogContext } from '../../../../log/client/context.ts';
import { read } from '../../../../log/client/read.ts';
import { reconfigure } from '../../../../log/client/reconfigure/reconfigure.ts';
import { storesOf } from '../../../../log/loglets/kinds.ts';
import { partialTails } from '../../../../log/loglets/stores.ts';
import { type Applying, type PlanKind, refuseByDecision, requireArchive } from '../../../../plans/flow.ts';
import type { Draft } from '../../../../plans/plan.ts';
import { shortRanges } from '../../../../plans/recap.ts';
import { applier, type Procedure, planner, stepResult } from '../../../../plans/steps.ts';
import { endingText, intervals, titleOf } from '../../../../plans/text.ts';
import type { LogArchive } from '../../../../repository/native/data/logArchive.ts';
import { namesDigest, readSound } from './objects.ts';
import {
  draftRestore,
  manifestStepSchema,
  type RestoredSegment,
  type RestorePlan,
  restoredStepSchema,
} from './plan.ts';

interface RestoreInput extends Applying<RestorePlan> {
  readonly archive: LogArchive;
}

/**
 * The loss of the last loglet is recorded before anything depends on its end, so that every client starts the
 * successor there. The log then continues in a new loglet, because only an ended segment can become an
 * archive. The chain names each manifest by its digest, and no other manifest is trusted. A repeated run has
 * the same result, because the chain keeps the earlier changes and each manifest has the same bytes.
 */
function restoreSteps(
  plan: Draft<RestorePlan>,
): Procedure<RestoreInput, { version: number; extended: boolean }> {
  const { logId, segments, repository } = plan;
  const last = segments.find(({ place }) => place === 'last');
  const manifests = segments.map((segment) => [segment, stepResult(manifestStepSchema)] as const);
  const installed = stepResult(restoredStepSchema);
  return {
    steps: [
      last && {
        name: 'record the loss',
        describe:
          `Record in the chain that segment ${last.index} of log ${logId} ends at ${last.end}, ` +
          'and that any entries acknowledged after that are given up.',
        run: (input) => recordLoss(input, last),
      },
      last && {
        name: 'go on in a new loglet',
        describe: `Continue in a new loglet, starting at ${last.end}.`,
        run: (input) => continueLog(input, last),
      },
      ...manifests.map(([segment, manifest]) =>
        manifest.from<RestoreInput>({
          name: `segment ${segment.index}: write the manifest`,
          describe:
            `List the ${segment.objects} objects (${segment.bytes} bytes) of segment ` +
            `${segment.index} in a manifest, unless one exists already.`,
          run: (input) => writeManifest(input, segment),
        }),
      ),
      installed.from({
        name: 'install the archive',
        describe:
          'Update the chain by compare-and-set, so that segment ' +
          `${segments.map(({ index }) => index).join(', ')} of log ${logId} is read from ${repository.url}.`,
        run: async (input) => {
          const digests = new Map(manifests.map(([{ logletId }, { value }]) => [logletId, value.digest]));
          const effect = 'The repository is unchanged, and the segments are read as before.';
          const { version } = await change(input, effect, (held) => withArchives(input.plan, held, digests));
          return { version };
        },
      }),
      {
        name: 'read back',
        describe: 'Read the first and the last restored entry of each segment through the log.',
        run: readBack,
      },
    ],
    result: () => ({ version: installed.value.version, extended: last !== undefined }),
  };
}

export const applyRestore = applier(restoreSteps);

async function recordLoss(input: RestoreInput, segment: RestoredSegment): Promise<void> {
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
  { cluster, plan }: RestoreInput,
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
  const answers = copies.map(({ serverId, state }) => tailAnswer(serverId, state));
  if (isSealable && findRolledBackTail(last, answers, end) !== undefined) {
    // A loglet that was rolled back may still take appends, and the archive would hide any that followed the
    // plan.
    const sealed = (await storesOf(last, cluster.logServers).seal(chain.generation)).copies;
    const tails = sealed.map(({ serverId, state }) => tailAnswer(serverId, state));
    const tail = findRolledBackTail(last, tails, end);
    if (tail !== undefined && tail <= (missing.at(-1)?.from ?? end)) return;
    throw outOfDate(plan, `loglet ${logletId}, which is now sealed, has taken more entries`);
  }
  if (isSealable || tailAcceptingLoss(last, answers, partialTails(responses)) > end)
    throw outOfDate(
      plan,
      `${[...answering].join(', ')} can be reached again, so fewer entries have to be given up`,
    );
}

async function continueLog({ cluster, plan }: RestoreInput, { logletId, end }: RestoredSegment) {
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

async function writeManifest(
  { archive, plan }: RestoreInput,
  segment: RestoredSegment,
): Promise<{ digest: string }> {
  const { logId } = plan;
  const { logletId, damaged, held, index } = segment;
  const objects = (await archive.objects(logId, logletId)).filter(
    (object) => !damaged.some((key) => key.includes(object.sha256)),
  );
  const { used, gaps } = coverageOfAll(objects, held);
  if (gaps.length > 0)
    throw outOfDate(plan, `objects of segment ${index} that were read for the plan no longer exist`);
  if (namesDigest(used) !== segment.objectsRead)
    for (const object of used)
      if (!(await readSound(archive, { logId, logletId, object })))
        throw outOfDate(plan, `a damaged object of segment ${index} has appeared in the repository`);
  return archive.putManifest(logId, segment, { spans: held, objects: used });
}

/** Returns the chain with the planned archives, or `undefined` if it already has them. */
function withArchives(
  plan: RestorePlan,
  chain: Chain,
  digests: ReadonlyMap<string, string>,
): Chain | undefined {
  const changed = plan.segments.flatMap((planned) => archived(plan, chain, planned, digests) ?? []);
  return changed.length === 0 ? undefined : withSegments(chain, changed);
}

/**
 * Throws if the restored chain would leave no room in the MetaStore. Every archive adds a digest to the
 * chain.
 */
export function assertRestoreFits(plan: RestorePlan, chain: Chain, limit: RegisterLimit | undefined): void {
  const ended = { ...plan, segments: plan.segments.filter(({ place }) => place === 'ended') };
  // The manifests do not exist yet. Any other random digest takes the same space.
  const digests = new Map(ended.segments.map(({ logletId }) => [logletId, sha256(logletId)]));
  assertRoom(withArchives(ended, chain, digests) ?? chain, limit, NOTHING_CHANGED);
}

/** Returns the segment as an archive, or `undefined` if it needs no change. */
function archived(
  plan: RestorePlan,
  chain: Chain,
  planned: RestoredSegment,
  digests: ReadonlyMap<string, string>,
): Segment | undefined {
  const segment = findSegment(chain, planned.logletId);
  // The segment has been trimmed since planning, so it needs no archive.
  if (segment === undefined && chain.trimPoint >= planned.end) return undefined;
  const manifest = digests.get(planned.logletId);
  if (segment?.end !== planned.end || manifest === undefined)
    throw outOfDate(plan, `segment ${planned.index} differs from the one in the plan`);
  const { left } = planned;
  const [first] = left;
  const next: Segment = {
    ...segment,
    kind: 'archive',
    archive: { repositoryId: plan.repository.repositoryId, manifest, spans: planned.held },
    ...(first !== undefined &&
      segment.loss === undefined && { loss: toAcceptedLoss(plan, planned.logletId, first.from) }),
    // Positions are not marked as lost while an unreachable server may still have them.
    ...(first !== undefined &&
      planned.silent.length === 0 && { lost: union([...(segment.lost ?? []), ...left]) }),
  };
  return canonicalJson(next) === canonicalJson(segment) ? undefined : next;
}

/** Changes the chain. `next` returns `undefined` if the change is already in place. */
function change(
  { cluster, plan }: RestoreInput,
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

function toAcceptedLoss(plan: RestorePlan, logletId: string, from: bigint): AcceptedLoss {
  const silent = plan.segments.find((segment) => segment.logletId === logletId)?.silent ?? [];
  return { from, fencedOutside: silent, reason: 'not in the backup; loss accepted by the operator' };
}

function outOfDate(plan: RestorePlan, what: string): DrError {
  return new DrError('E_PLAN_OUT_OF_DATE', {
    message:
      `Log ${plan.logId} changed after this restore was planned: ${what}. ` +
      'Completed steps remain in effect; nothing else was changed.',
    context: { logId: plan.logId },
  });
}

/**
 * Reads both ends of every span through the log, as a client would. The bytes in between were checked during
 * planning.
 */
async function readBack({ cluster, plan }: RestoreInput): Promise<void> {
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

export const restoreKind: PlanKind<RestorePlan> = {
  recap: ({ verdict, segments }) => {
    const left = segments.flatMap((segment) => segment.left);
    const last = segments.find(({ place }) => place === 'last');
    return listOf(
      `Verdict: ${VERDICTS[verdict]}`,
      left.length > 0 && `Loss: positions ${shortRanges(left)} are not restored.`,
      last !== undefined && `Loss: entries from position ${last.end} on may be missing.`,
    );
  },
  steps: restoreSteps,
  text: restoreText,
  exitCode: ({ decision, verdict }) =>
    decision === 'nothing to do' || (decision === 'apply' && verdict === 'whole')
      ? EXIT.done
      : EXIT.attention,
  refuseUnlessApplicable: (plan) =>
    refuseByDecision(plan, plan.verdict === 'nothing held' ? 'E_POSITIONS_LOST' : 'E_CONSENT_MISSING'),
  apply: async (plan, { cluster, journal }) => {
    const done = await applyRestore({ cluster, archive: requireArchive(cluster), plan, journal });
    const restored = plan.segments.flatMap(({ held }) => held);
    const lost = plan.segments.flatMap(({ left }) => left);
    const isWhole = plan.verdict === 'whole';
    return {
      results: { result: { logId: plan.logId, ...done, restored, lost } },
      text: listOf(
        `${isWhole ? 'OK' : 'WARN'}: log ${plan.logId} reads ${intervals(restored)} from ` +
          `${plan.repository.url}, since version ${done.version}.`,
        lost.length > 0 && `RECORDED: ${intervals(lost)} may be missing.`,
        done.extended && 'The log continues in a new loglet.',
      ).join('\n'),
      next: nextCommand('verify'),
      exit: isWhole ? EXIT.done : EXIT.attention,
    };
  },
};

/** Formats a restore plan for the operator to review. */
function restoreText(plan: RestorePlan): string {
  return [
    titleOf(plan, `restore log ${plan.logId} from ${plan.repository.url}`),
    ...plan.segments.flatMap(segmentText),
    plan.segments.length === 0 ? 'Every position is on a reachable server.' : VERDICTS[plan.verdict],
    ...endingText(plan),
  ].join('\n');
}

function segmentText(segment: RestoredSegment): string[] {
  const { index, logletId, start, end, place, missing, held, left, objects, bytes } = segment;
  const range = place === 'last' ? `${start} on, to be ended at ${end}` : `${start} to ${end}`;
  return listOf(
    `  ${index}  ${range}  ${logletId}`,
    `     not on any reachable server: ${intervals(missing) || 'all of its entries'}`,
    `     in the repository, every byte checked: ${intervals(held) || 'nothing'} (${objects} objects, ` +
      `${bytes} bytes)`,
    left.length > 0 && `     LOST unless an unreachable server returns: ${intervals(left)}`,
  );
}

const VERDICTS = {
  whole: 'COMPLETE: the repository holds everything that is missing.',
  partial: 'PARTIAL: the repository does not hold everything that is missing.',
  'nothing held': 'NONE of the missing entries are in the repository.',
} as const;

export const planRestore = planner(draftRestore, restoreSteps);
