import { z } from 'zod';
import type { Span } from '../archive.ts';
import {
  durabilitySchema,
  type Frozen,
  generationSchema,
  logIdSchema,
  logletIdSchema,
  nodesetSchema,
  positionSchema,
  serverIdSchema,
  spanSchema,
  stripeSchema,
  versionSchema,
} from '../codec/common.ts';
import { largest } from '../compare.ts';
import type { Position } from '../ids.ts';
import type { Chain, Segment } from './chain.ts';
import { membersOf, ownPart, storedStripes } from './stripes.ts';
import type { TailAnswer } from './tail.ts';

/**
 * Positions below the end of a loglet that no reachable member holds. With `stripe`, only those of that
 * stripe.
 */
export const gapSchema = z.strictObject({ ...spanSchema.shape, stripe: stripeSchema.exactOptional() });
export type Gap = Frozen<z.infer<typeof gapSchema>>;

/** Returns the largest tail among the responders that hold the same positions as this one. */
export function peerTail({ nodeset }: Segment, answers: readonly TailAnswer[], own: TailAnswer): Position {
  const stripeOf = ({ serverId }: TailAnswer) =>
    nodeset.find((member) => member.serverId === serverId)?.stripe;
  return answers
    .filter((answer) => stripeOf(answer) === stripeOf(own))
    .reduce((most, { localTail }) => largest(most, localTail), own.localTail);
}

/** After an accepted loss, a loglet may end above the copies of a lagging stripe, or above all its copies. */
export function findGaps(
  segment: Segment,
  answers: readonly Pick<TailAnswer, 'serverId' | 'localTail'>[],
  { from, to }: Span,
): Gap[] {
  return storedStripes(segment.nodeset).flatMap((stripe) => {
    const members = new Set(membersOf(segment.nodeset, stripe).map(({ serverId }) => serverId));
    const reached = answers
      .filter(({ serverId }) => members.has(serverId))
      .reduce((most, { localTail }) => largest(most, localTail), largest(from, segment.start));
    if (reached >= to) return [];
    const spans = ownPart({ from: reached, to }, segment.start, stripe);
    return spans.map((span) => ({ ...span, ...(stripe && { stripe: stripe.index }) }));
  });
}

/** The loglet that a seal ends, as it was observed, and the position at which it will end. */
export const logletSealSchema = z.strictObject({
  logId: logIdSchema,
  logletId: logletIdSchema,
  /**
   * The loglet's place in its log. Only the tail of the last loglet is completed, because the end of an
   * earlier one is fixed by its successor.
   */
  place: z.enum(['last', 'earlier', 'not in the chain']),
  index: z.number().int().min(0),
  start: positionSchema,
  nodeset: nodesetSchema,
  durability: durabilitySchema,
  generation: generationSchema,
  /** The version and the source of the chain that the plan is based on. */
  chain: z.strictObject({
    version: versionSchema,
    from: z.enum(['the register', 'loglets and caches']),
  }),
  metaStore: z.strictObject({ writable: z.boolean(), detail: z.string().exactOptional() }),
  members: z.array(
    z.strictObject({
      id: serverIdSchema,
      state: z.enum(['open', 'sealed', 'silent', 'without a copy']),
      /** Set if the server was not asked, because the configuration has no address for it. */
      isUnconfigured: z.literal(true).exactOptional(),
      localTail: positionSchema.exactOptional(),
      /** For a sealed copy, its tail before any repair. */
      tailAtSeal: positionSchema.exactOptional(),
      knownCommitted: positionSchema.exactOptional(),
      /** The tail of a partial copy, whose store has lost its journal. It counts toward no quorum. */
      partialTail: positionSchema.exactOptional(),
    }),
  ),
  sealable: z.boolean(),
  /** How many more server failures would make the loglet unsealable. Absent if no failure can do that. */
  lossesUntilUnsealable: z.number().int().min(0).exactOptional(),
  wouldSettle: z.array(z.array(serverIdSchema)),
  /**
   * The position at which the log would continue if nothing more were appended. Without a seal quorum, this
   * assumes that the loss is accepted.
   */
  tail: positionSchema,
  committed: positionSchema,
  /** The end of the loglet's entries in the repository, if it holds any. The log never continues below it. */
  backedUp: positionSchema.exactOptional(),
  /**
   * The positions below `tail` that no reachable member holds. Present only if a loss is, or has to be,
   * accepted.
   */
  gaps: z.array(gapSchema).exactOptional(),
});

export type LogletSeal = Frozen<z.infer<typeof logletSealSchema>>;

/** The result of a step, as stored in the journal. */
export const sealStepSchema = z.object({
  tail: positionSchema,
  committed: positionSchema,
  whole: z.array(serverIdSchema),
  underReplicated: z.boolean(),
  /** The position from which the operator accepted a loss, if any. */
  lossFrom: positionSchema.exactOptional(),
  gaps: z.array(gapSchema).exactOptional(),
});
export type SealStep = Frozen<z.infer<typeof sealStepSchema>>;

/** The loglet to seal, and its state. It is plain data, so that planning is a pure function of it. */
export interface SealState extends Pick<LogletSeal, 'place' | 'metaStore' | 'members'> {
  readonly chain: Chain;
  readonly from: LogletSeal['chain']['from'];
  readonly segment: Segment;
  /** Whether the reachable servers can host the next loglet. */
  readonly canGoOn: boolean;
  /** The end of the loglet's entries in the repository. It is `unknown` if the repository cannot be read. */
  readonly backedUp: Position | 'unknown';
  /** The facts about the chain itself that could not be proven. */
  readonly doubts: readonly string[];
}

export function placeText({ place }: Pick<LogletSeal, 'place'>): string {
  const texts = { last: 'the last loglet', earlier: 'an earlier loglet' };
  return place === 'not in the chain' ? 'not part of the chain' : texts[place];
}
