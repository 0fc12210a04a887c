import { z } from 'zod';
import { positionsIn, type Span, union, within, without } from '../../../../core/archive.ts';
import {
  digestSchema,
  type Frozen,
  generationSchema,
  logIdSchema,
  spanSchema,
  versionSchema,
} from '../../../../core/codec/common.ts';
import { type NextCommand, nextCommand } from '../../../../core/commandLine.ts';
import { type AcceptedLoss, planConsents } from '../../../../core/consent.ts';
import type { ClusterId, LogId, LogletId, Position } from '../../../../core/ids.ts';
import type { Chain } from '../../../../core/native/chain.ts';
import { type RestoredSegment, restoredSegmentSchema } from '../../../../core/native/restoredSegment.ts';
import { endAfterLoss } from '../../../../core/native/tail.ts';
import { inflect, listed, listOf, plural, ranges } from '../../../../core/text.ts';
import type { SegmentInNeed } from '../../../../engines/native/restore/observeLog.ts';
import type { HeldOutsideChain } from '../../../../engines/native/restore/outsideChain.ts';
import { type Draft, planHead, plannedResult } from '../../../../plans/plan.ts';
import { unsignedAssumption } from '../../../../plans/text.ts';

/** `restore LOG`: makes the segments that no server can supply readable from the repository. */
export const restorePlanSchema = z.strictObject({
  ...planHead,
  kind: z.literal('restore'),
  logId: logIdSchema,
  /** The version of the chain that the plan is based on. */
  version: versionSchema,
  generation: generationSchema,
  /** The id is null if the repository has lost it. The restore then assigns a new one. */
  repository: z.strictObject({ url: z.string(), repositoryId: z.string().nullable() }),
  /** `whole`: all missing positions are restored. `partial`: the positions in `left` and `unrestored` stay missing. */
  verdict: z.enum(['whole', 'partial', 'nothing held']),
  segments: z.array(restoredSegmentSchema),
  /** The segments that need a restore too, but that this plan leaves as they are. */
  unrestored: z.array(restoredSegmentSchema).exactOptional(),
  /** Describes the missing entries that no restore of these segments can bring back. */
  unreadable: z.array(z.string()).exactOptional(),
  /** Positions in `left` that the repository holds in loglets which the chain lacks, and the `--to` that restores them. */
  outsideChain: z
    .strictObject({
      positions: z.array(spanSchema),
      to: z.string().exactOptional(),
      /** The positions that `to` does not restore. */
      notInCut: z.array(spanSchema).exactOptional(),
    })
    .exactOptional(),
});

export type RestorePlan = Frozen<z.infer<typeof restorePlanSchema>>;

/** The results of steps, as stored in the journal. */
export const manifestStepSchema = z.object({ digest: digestSchema });
export const restoredStepSchema = z.object({ version: versionSchema });
export const restoreResultSchema = plannedResult(restorePlanSchema.shape, {
  result: z.object({
    logId: logIdSchema,
    version: versionSchema,
    restored: z.array(spanSchema),
    lost: z.array(spanSchema),
    /** Describes the entries that the log still lacks, other than those in `lost` and `unrestored`. */
    unreadable: z.array(z.string()).exactOptional(),
    /** Whether the last loglet was ended, so that the log continues in a new one. */
    extended: z.boolean(),
  }),
});

interface RestorePlanInput {
  readonly cluster: { readonly id: ClusterId; readonly name: string };
  readonly chain: Chain;
  readonly repository: { readonly url: string; readonly repositoryId: string | null };
  readonly isSigned: boolean;
  readonly segments: readonly SegmentInNeed[];
  readonly outsideChain?: HeldOutsideChain | undefined;
  /**
   * The reason why the log cannot continue in a new loglet. It is set only if the last loglet would have to
   * be ended.
   */
  readonly noPlace: string | undefined;
  /** The loglets whose end can no longer move. */
  readonly final: ReadonlySet<LogletId>;
  /** Problems that block the restore regardless of what the repository holds. */
  readonly barred: readonly string[];
  readonly unreadable?: readonly string[];
  readonly acceptLoss: AcceptedLoss;
}

/**
 * Plans which segments will be read from the repository (protocol §9). This is safe because only determined
 * entries are ever backed up, so an object holds the same entries as its loglet. Entries are restored only
 * below an end that is final, or that this restore makes final. Pure.
 */
export function draftRestore(input: RestorePlanInput): Draft<RestorePlan> {
  const {
    cluster,
    chain,
    repository,
    noPlace,
    final,
    barred,
    acceptLoss,
    outsideChain,
    unreadable = [],
  } = input;
  const elsewhere = outsideChain?.positions ?? [];
  const { logId } = chain;
  const segments = input.segments.map((need) => restored(chain, need));
  const canGoOn = noPlace === undefined;
  const helped = segments.filter((one) => isHelped(one) && (one.place === 'ended' || canGoOn));
  const endsLast = helped.some(({ place }) => place === 'last');
  const problems = [
    ...barred,
    ...input.segments.filter(({ differs }) => differs !== undefined).map(describeDifference),
    ...(segments.some(isHelped) || segments.length === 0 ? [] : [nothingHeld(logId, segments, elsewhere)]),
    ...(helped.length === 0 && noPlace !== undefined ? [noPlace] : []),
    ...helped
      .filter(({ place, logletId }) => place === 'ended' && !final.has(logletId) && !endsLast)
      .map(({ index }) => describeNotFinal(logId, index, segments)),
  ];
  const losing = helped.filter(({ left, place }) => left.length > 0 || place === 'last');
  const { needs, given } = planConsents(
    [problems.length === 0 && losing.length > 0 && { kind: 'accept-loss', subject: logId }],
    () => acceptLoss.has(logId),
  );
  // The ended segments are restored without waiting for a last one that cannot be restored yet.
  const deferred = !canGoOn && segments.find((one) => one.place === 'last' && isHelped(one));
  const unrestored = segments.filter((one) => !helped.includes(one));
  const isRefused = problems.length > 0 || given.length < needs.length;
  const isIntact = segments.length + unreadable.length + barred.length === 0;
  const isPartial = losing.length + unrestored.length + unreadable.length > 0;
  return {
    schemaVersion: 1,
    kind: 'restore',
    cluster,
    decision: isIntact ? 'nothing to do' : isRefused || segments.length === 0 ? 'refuse' : 'apply',
    problems: listOf(
      ...problems,
      ...unreadable,
      ...describeAcceptedLosses(chain, helped),
      ...(problems.length > 0 ? [] : losing.flatMap((one) => describeLoss(one, elsewhere))),
      helped.length > 0 && describeUnrestored(logId, { unrestored, outsideChain }),
      outsideChain && describeOutsideChain(logId, outsideChain),
      ...segments.filter(({ damaged }) => damaged.length > 0).map(describeDamage),
      deferred &&
        `The last segment, ${deferred.index}, is not restored now, ` +
          `because the log could not continue afterwards. ${noPlace}`,
    ),
    needs,
    given,
    assumptions: listAssumptions(helped, input),
    logId,
    version: chain.version,
    generation: chain.generation,
    repository,
    verdict: helped.length === 0 ? 'nothing held' : isPartial ? 'partial' : 'whole',
    segments: problems.length > 0 ? segments : helped,
    ...(problems.length === 0 && unrestored.length > 0 && { unrestored }),
    ...(unreadable.length > 0 && { unreadable }),
    ...(outsideChain && { outsideChain }),
  };
}

function describeNotFinal(logId: LogId, index: number, segments: readonly RestoredSegment[]): string {
  const reconfigure = `\`vlog-dr reconfigure ${logId}\``;
  const silent = segments.find((one) => one.place === 'last' && !isHelped(one))?.silent ?? [];
  if (silent.length === 0) return `The end of segment ${index} is not final yet: run ${reconfigure} first.`;
  return (
    `The end of segment ${index} is not final until the log continues. Bring back ${listed(silent)}, or give up the ` +
    `last segment with \`vlog-dr seal ${logId} --accept-loss ${logId}\`. Then run ${reconfigure}.`
  );
}

export const STAYS_LOST = 'were given up earlier, and stay lost.';

/** The log has continued at these positions, so no backup could show what followed them. */
function describeAcceptedLosses(
  { logId, segments, trimPoint }: Chain,
  helped: readonly RestoredSegment[],
): string[] {
  return segments.flatMap(({ index, end, loss }) =>
    loss !== undefined && loss.from === end && end > trimPoint && helped.some((one) => one.index === index)
      ? `Any entries that segment ${index} of log ${logId} had from position ${end} on ${STAYS_LOST}`
      : [],
  );
}

/** Lists the missing positions that the segments' own backups lack. */
export function listLeft(chain: Chain, segments: readonly SegmentInNeed[]): Span[] {
  return segments.flatMap((need) => restored(chain, need).left);
}

function restored(chain: Chain, need: SegmentInNeed): RestoredSegment {
  const { segment, place, from, objects, bytes, objectsRead, damaged, silent } = need;
  const end = segment.end ?? chooseEnd(chain, need);
  const wanted = { from, to: end };
  const held = from < end ? within(wanted, need.held) : [];
  // In the last loglet, the positions between the reachable servers' tail and the end of the backup are
  // missing too.
  const reached = need.reached !== undefined && need.reached > from ? need.reached : from;
  const beyond = place === 'last' && reached < end ? [{ from: reached, to: end }] : [];
  const missing = union([...need.missing, ...beyond].flatMap((gap) => within(gap, [wanted])));
  const left = missing.flatMap((gap) => without(gap, held));
  const { index, logletId, start } = segment;
  const read = { objects, bytes, objectsRead, damaged };
  return { index, logletId, start, end, place, missing, held, left, ...read, silent: silent.toSorted() };
}

/**
 * Chooses the end of the last loglet, after every entry that a reachable server or the repository holds.
 * Entries in the repository were committed, so the log must not continue below them. An end that is already
 * recorded is kept.
 */
function chooseEnd(chain: Chain, { segment, held, reached }: SegmentInNeed): Position {
  if (segment.loss !== undefined) return segment.loss.from;
  return endAfterLoss(reached ?? segment.start, chain.trimPoint, ...held.map(({ to }) => to));
}

export function isHelped({ missing, held }: RestoredSegment): boolean {
  return missing.some((gap) => within(gap, held).length > 0);
}

/** Describes the segments that stay missing because the repository has nothing for them. */
export function describeUnrestored(
  logId: LogId,
  plan: {
    readonly unrestored?: readonly RestoredSegment[];
    readonly outsideChain?: HeldOutsideChain | undefined;
  },
): string | undefined {
  const unheld = plan.unrestored?.filter((one) => !isHelped(one)) ?? [];
  return unheld.length === 0 ? undefined : nothingHeld(logId, unheld, plan.outsideChain?.positions ?? []);
}

function nothingHeld(logId: LogId, segments: readonly RestoredSegment[], elsewhere: readonly Span[]): string {
  const missing = union(segments.flatMap((segment) => segment.missing));
  const where = segments.map(({ index }) => index).join(', ');
  if (elsewhere.length > 0)
    return `This command can restore none of the missing entries of segment ${where}.`;
  const isLost = segments.every(({ place, silent }) => place === 'ended' && silent.length === 0);
  const continueLog = ` If no old disk has them either, run \`vlog-dr verify --apply --accept-loss ${logId}\`.`;
  return (
    `The repository holds none of the missing entries of segment ${where}: ` +
    `${ranges(missing) || 'their number is unknown'}.${isLost ? continueLog : ''}`
  );
}

function describeLoss(
  { index, place, left, end, silent }: RestoredSegment,
  elsewhere: readonly Span[],
): string[] {
  const absent = left.flatMap((gap) => without(gap, elsewhere));
  const gaps = absent.length > 0 ? [`positions ${ranges(absent)} (exclusive) were not backed up`] : [];
  const open =
    place === 'last'
      ? [`it is unknown which entries were acknowledged after the last backup, starting at position ${end}`]
      : [];
  const who =
    silent.length > 0
      ? ` ${silent.join(', ')} may still have them: if possible, ` +
        'bring one of these servers back instead of continuing.'
      : '';
  const losses = [...gaps, ...open];
  return losses.length === 0 ? [] : [`In segment ${index}, ${losses.join(', and ')}.${who}`];
}

export function describeOutsideChain(logId: LogId, { positions, to, notInCut }: HeldOutsideChain): string {
  const held =
    `The repository holds positions ${ranges(positions)} (exclusive), but in a loglet that the chain of log ${logId} ` +
    'lacks, so this command cannot put them back.';
  if (to === undefined)
    return `${held} No moment or restore point was found that has them. Keep the repository.`;
  const command = toRestoreAs(logId, to);
  if (notInCut === undefined) return `${held} \`${command}\` restores the log with them, under a new name.`;
  const covered = positions.flatMap((span) => without(span, notInCut));
  return (
    `${held} \`${command}\` restores the log with positions ${ranges(covered)}, under a new name. ` +
    `It does not restore positions ${ranges(notInCut)}, so keep the repository.`
  );
}

export function toRestoreAs(logId: LogId, to: string): NextCommand {
  return nextCommand('restore', logId, '--to', to, '--as', `${logId}-restored`);
}

function describeDifference({ segment, differs }: SegmentInNeed): string {
  return (
    `Two objects in the repository hold different entries at position ${differs} of ` +
    `segment ${segment.index}. One of them is forged, and vlog-dr cannot determine which. ` +
    'Bring back a server of the segment, or delete the object that was not written by a backup.'
  );
}

function describeDamage({ index, damaged }: RestoredSegment): string {
  return (
    `In segment ${index}, ${plural(damaged.length, 'object')} ${inflect(damaged.length, 'is', 'are')} damaged or missing, ` +
    `and cannot be used: ${damaged.join(', ')}.`
  );
}

function listAssumptions(
  helped: readonly RestoredSegment[],
  { repository: { url }, isSigned }: RestorePlanInput,
): string[] {
  if (helped.length === 0) return [];
  const positions = positionsIn(helped.flatMap(({ held }) => held));
  const last = helped.find(({ place }) => place === 'last');
  return listOf(
    `The ${positions} restored entries remain in ${url} until \`vlog-dr repair\` has copied them to the ` +
      'LogServers. Until then, no other copy exists.',
    ...unsignedAssumption({ isSigned }),
    last !== undefined &&
      last.silent.length > 0 &&
      `${last.silent.join(', ')} are permanently cut off. ` +
        'If one of them served clients that still have the old chain, the log would fork.',
  );
}
