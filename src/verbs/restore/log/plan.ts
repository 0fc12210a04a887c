import { z } from 'zod';
import { positionsIn, union, within, without } from '../../../core/archive.ts';
import type { Chain, Segment } from '../../../core/chain.ts';
import {
  digestSchema,
  type Frozen,
  generationSchema,
  logIdSchema,
  logletIdSchema,
  positionSchema,
  serverIdSchema,
  spanSchema,
  versionSchema,
} from '../../../core/codec/common.ts';
import type { ClusterId, LogId, LogletId, Position } from '../../../core/ids.ts';
import { endAfterLoss } from '../../../core/tail.ts';
import { type Draft, planHead, plannedResult } from '../../../plans/plan.ts';
import { listOf, ranges, unsignedAssumption } from '../../../plans/text.ts';

const restoredSegmentSchema = z.strictObject({
  index: z.number().int().min(0),
  logletId: logletIdSchema,
  start: positionSchema,
  /** Where it ends; of the last loglet, where it will be ended. */
  end: positionSchema,
  /** `last`: it takes the appends of the log, and is ended first. */
  place: z.enum(['ended', 'last']),
  /** Positions that no server that answers gives. */
  missing: z.array(spanSchema),
  /** What the repository holds of the segment, every byte read and checked. */
  held: z.array(spanSchema),
  /** Of what is missing, what the repository does not hold either. */
  left: z.array(spanSchema),
  objects: z.number().int().min(0),
  bytes: z.number().int().min(0),
  /** Digest of the names of the objects that were read: others that an apply finds there are read before they are named. */
  objectsRead: digestSchema,
  /** Keys of objects that were not used: they fail their digest, or are gone. */
  damaged: z.array(z.string()),
  /** Members of its nodeset that do not answer: should one return, it may hold what is left. */
  silent: z.array(serverIdSchema),
});

/** `restore LOG`: segments that no server gives are read from the repository from now on. */
export const restorePlanSchema = z.strictObject({
  ...planHead,
  kind: z.literal('restore'),
  logId: logIdSchema,
  /** The chain that this was planned on. */
  version: versionSchema,
  generation: generationSchema,
  repository: z.strictObject({ url: z.string(), repositoryId: z.string() }),
  /** `whole`: nothing that was missing stays so. `partial`: what is `left` does. */
  verdict: z.enum(['whole', 'partial', 'nothing held']),
  segments: z.array(restoredSegmentSchema),
});

export type RestorePlan = Frozen<z.infer<typeof restorePlanSchema>>;
export type RestoredSegment = RestorePlan['segments'][number];

/** Results of steps, as a journal keeps them. */
export const manifestStepSchema = z.object({ digest: digestSchema });
export const restoredStepSchema = z.object({ version: versionSchema });
export const restoreResultSchema = plannedResult(restorePlanSchema.shape, {
  result: z.object({
    logId: logIdSchema,
    version: versionSchema,
    restored: z.array(spanSchema),
    lost: z.array(spanSchema),
    /** The last loglet was ended: the log goes on in a new one. */
    extended: z.boolean(),
  }),
});

/** A segment that no server gives whole, and what the repository has of it. Values only. */
export interface SegmentInNeed
  extends Pick<
    RestoredSegment,
    'place' | 'missing' | 'held' | 'objects' | 'bytes' | 'objectsRead' | 'damaged' | 'silent'
  > {
  readonly segment: Segment;
  /** From here on it should be readable: the segment's start, or the trim point. */
  readonly from: Position;
  /** The first position of which sound objects hold different entries. */
  readonly differs?: Position;
  /** Of the last loglet: the highest local tail of those who answer. */
  readonly reached?: Position;
}

/** What `look.ts` saw. */
export interface RestoreState {
  readonly chain: Chain;
  readonly repository: { readonly url: string; readonly repositoryId: string };
  readonly isSigned: boolean;
  readonly segments: readonly SegmentInNeed[];
  /** Why the log could not go on in a new loglet, where its last one would have to be ended. */
  readonly noPlace?: string;
}

interface RestorePlanInput {
  readonly cluster: { readonly id: ClusterId; readonly name: string };
  readonly state: RestoreState;
  /** Loglets whose end cannot move any more. */
  readonly final: ReadonlySet<LogletId>;
  /** What stands in the way whatever is held. */
  readonly barred: readonly string[];
  readonly acceptLoss: ReadonlySet<LogId>;
}

/**
 * Which segments are read from the repository from now on (protocol §9). Sound, because only determined entries are
 * ever backed up: what an object holds of a loglet is what that loglet holds. Only below an end that is final, or one
 * that this restore makes so. Pure.
 */
export function draftRestore(input: RestorePlanInput): Draft<RestorePlan> {
  const { cluster, state, final, barred, acceptLoss } = input;
  const { chain, repository, noPlace } = state;
  const { logId } = chain;
  const segments = state.segments.map((need) => restored(chain, need));
  const canGoOn = noPlace === undefined;
  const helped = segments.filter((one) => isHelped(one) && (one.place === 'ended' || canGoOn));
  const endsLast = helped.some(({ place }) => place === 'last');
  const problems = [
    ...barred,
    ...state.segments.flatMap(describeDifference),
    ...(segments.some(isHelped) || segments.length === 0 ? [] : [nothingHeld(logId, segments)]),
    ...(helped.length === 0 && noPlace !== undefined ? [noPlace] : []),
    ...helped
      .filter(({ place, logletId }) => place === 'ended' && !final.has(logletId) && !endsLast)
      .map(
        ({ index }) =>
          `That segment ${index} has ended is not final yet: run \`vlog-dr reconfigure ${logId}\` first.`,
      ),
  ];
  const losing = helped.filter(({ left, place }) => left.length > 0 || place === 'last');
  const flag = `--accept-loss ${logId}`;
  const needs = problems.length === 0 && losing.length > 0 ? [flag] : [];
  const given = needs.length > 0 && acceptLoss.has(logId) ? [flag] : [];
  const isRefused = problems.length > 0 || given.length < needs.length;
  return {
    schemaVersion: 1,
    kind: 'restore',
    cluster,
    decision: segments.length === 0 ? 'nothing to do' : isRefused ? 'refuse' : 'apply',
    problems: [
      ...problems,
      ...(problems.length > 0 ? [] : losing.map(describeLoss)),
      ...segments.flatMap(describeDamage),
      ...describeDeferred(segments, noPlace),
    ],
    needs,
    given,
    assumptions: listAssumptions(helped, state),
    logId,
    version: chain.version,
    generation: chain.generation,
    repository,
    verdict: helped.length === 0 ? 'nothing held' : losing.length > 0 ? 'partial' : 'whole',
    segments: problems.length > 0 ? segments : helped,
  };
}

function restored(chain: Chain, need: SegmentInNeed): RestoredSegment {
  const { segment, place, from, objects, bytes, objectsRead, damaged, silent } = need;
  const end = segment.end ?? chooseEnd(chain, need);
  const wanted = { from, to: end };
  const held = from < end ? within(wanted, need.held) : [];
  // Of the last loglet, what nobody who answers has up to where the repository reaches is missing as well.
  const reached = need.reached !== undefined && need.reached > from ? need.reached : from;
  const beyond = place === 'last' && reached < end ? [{ from: reached, to: end }] : [];
  const missing = union([...need.missing, ...beyond].flatMap((gap) => within(gap, [wanted])));
  const left = missing.flatMap((gap) => without(gap, held));
  const { index, logletId, start } = segment;
  return {
    index,
    logletId,
    start,
    end,
    place,
    missing,
    held,
    left,
    objects,
    bytes,
    objectsRead,
    damaged: [...damaged],
    silent: [...silent].sort(),
  };
}

/**
 * Where the last loglet is ended: behind everything that anybody has of it. What the repository holds was committed, so
 * the log must not go on below it; an end that was put on record before stays.
 */
function chooseEnd(chain: Chain, { segment, held, reached }: SegmentInNeed): Position {
  if (segment.loss !== undefined) return segment.loss.from;
  return endAfterLoss(reached ?? segment.start, chain.trimPoint, ...held.map(({ to }) => to));
}

function isHelped({ missing, held }: RestoredSegment): boolean {
  return missing.some((gap) => within(gap, held).length > 0);
}

function nothingHeld(logId: LogId, segments: readonly RestoredSegment[]): string {
  const missing = union(segments.flatMap((segment) => segment.missing));
  const where = segments.map(({ index }) => index).join(', ');
  const isLost = segments.every(({ place, silent }) => place === 'ended' && silent.length === 0);
  const continueLog = ` If no old disk has it either: \`vlog-dr verify --apply --accept-loss ${logId}\`.`;
  return `The repository holds nothing of what is missing in segment ${where}: ${ranges(missing) || 'how much is not known'}.${isLost ? continueLog : ''}`;
}

function describeLoss({ index, place, left, end, silent }: RestoredSegment): string {
  const gaps = left.length > 0 ? [`positions ${ranges(left)} (exclusive) were not backed up`] : [];
  const open =
    place === 'last' ? [`what was acknowledged from ${end} on, after the last backup, is not known`] : [];
  const who =
    silent.length > 0 ? ` ${silent.join(', ')} may still have them: bring one back rather than go on.` : '';
  return `Of segment ${index}, ${[...gaps, ...open].join(', and ')}.${who}`;
}

/** The ended segments need not wait for it. */
function describeDeferred(segments: readonly RestoredSegment[], noPlace: string | undefined): string[] {
  const last = segments.find((one) => one.place === 'last' && isHelped(one));
  return listOf(
    last !== undefined &&
      noPlace !== undefined &&
      `Segment ${last.index}, the last one, is not restored now: the log could not go on. ${noPlace}`,
  );
}

function describeDifference({ segment, differs }: SegmentInNeed): string[] {
  return listOf(
    differs !== undefined &&
      `Two objects in the repository hold different entries at position ${differs} of segment ${segment.index}. One of them is forged, and nothing tells which: bring a server of the segment back, or delete the object that no backup wrote.`,
  );
}

function describeDamage({ index, damaged }: RestoredSegment): string[] {
  return listOf(
    damaged.length > 0 &&
      `Of segment ${index}, ${damaged.length} objects are damaged or gone and not used: ${damaged.join(', ')}.`,
  );
}

function listAssumptions(
  helped: readonly RestoredSegment[],
  { repository: { url }, isSigned }: Pick<RestoreState, 'repository' | 'isSigned'>,
): string[] {
  if (helped.length === 0) return [];
  const positions = positionsIn(helped.flatMap(({ held }) => held));
  const last = helped.find(({ place }) => place === 'last');
  return listOf(
    `The ${positions} entries held stay in ${url}: readers read them there from now on, and nothing else has them.`,
    ...unsignedAssumption({ isSigned }),
    last !== undefined &&
      `${last.silent.join(', ')} are cut off for good: were one to answer clients that know the old chain, the log would go on in two places.`,
  );
}
