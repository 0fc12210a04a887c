import { z } from 'zod';
import {
  type Frozen,
  logIdSchema,
  logletIdSchema,
  positionSchema,
  serverIdSchema,
} from '../../core/codec/common.ts';
import {
  LEVELS,
  type Level,
  type Loss,
  minimalFatalLosses,
  type Placed,
} from '../../core/placement/losses.ts';
import { chooseMembers, isMajority, logletOutcomeSchema } from '../../core/placement/tolerance.ts';

/** A member of the MetaStore, or one that might be added. */
export interface PlacedMember extends Placed {
  readonly exists: boolean;
}

/** Wide ones first: what they cost is what a reader looks for. */
export const SHOWN_LEVELS = ['region', 'zone', 'server'] as const satisfies readonly Level[];

/**
 * Members for a MetaStore of `count`: of those configured, and where they are too few, new ones in the zones that the
 * cluster already stands in.
 */
export function grownTo(
  configured: readonly PlacedMember[],
  count: number,
  locations: readonly string[],
): PlacedMember[] {
  if (configured.length >= count) return chooseMembers(configured, count);
  const wanted = count - configured.length;
  const zones = [...new Set(locations.map((location) => location.split('/').slice(0, 2).join('/')))];
  const offers = zones.flatMap((location) =>
    Array.from(
      { length: wanted },
      (_, turn): PlacedMember => ({ id: `${location}#${turn}`, location, exists: false }),
    ),
  );
  const chosen = chooseMembers(offers, count, configured as PlacedMember[]);
  return chosen.map((member, index) =>
    member.exists ? member : { ...member, id: `new member ${index + 1}` },
  );
}

/** What costs the majority. A member without a location may stand anywhere: it is lost with every domain. */
export function assessPlacement(members: readonly PlacedMember[]): MemberPlacement {
  const placeless = members.filter(({ location }) => location === undefined).length;
  const found = SHOWN_LEVELS.map((level) =>
    minimalFatalLosses(level, members, ({ length }) => {
      const lost = level === 'server' || length === 0 ? length : length + placeless;
      return !isMajority(members.length - lost, members.length);
    }),
  );
  return {
    members: members.map(({ id, location, exists }) => ({ name: id, location: location ?? null, exists })),
    fatal: mergeFatal(found),
  };
}

export function mergeFatal(
  found: readonly { readonly losses: readonly Loss[]; readonly complete: boolean }[],
): MemberPlacement['fatal'] {
  return {
    losses: found.flatMap(({ losses }) => losses),
    complete: found.every(({ complete }) => complete),
  };
}

/** Domains of one level, named whole (`eu/a`), lost at once. */
const lossSchema = z.object({ level: z.enum(LEVELS), names: z.array(z.string()) });
const losses = z.array(lossSchema);

/** Minimal: nothing less of that level is fatal. `complete` is false where there are more. */
const fatalSchema = z.object({ losses, complete: z.boolean() });

const placedLogletSchema = z.object({
  logletId: logletIdSchema.nullable(),
  durability: z.string(),
  nodeset: z.array(z.object({ serverId: serverIdSchema, location: z.string() })),
  sequencer: serverIdSchema.nullable(),
  /** After the loss that was asked about; `null` when none was. */
  outcome: logletOutcomeSchema.nullable(),
  /** Losses that may take acknowledged entries, and leave the loglet unsealable. */
  fatalForData: fatalSchema,
  /** Losses after which nothing can be appended any more. */
  fatalForAppends: fatalSchema,
});

export const memberPlacementSchema = z.object({
  members: z.array(z.object({ name: z.string(), location: z.string().nullable(), exists: z.boolean() })),
  fatal: fatalSchema,
});

export const placeResultSchema = z.object({
  cluster: z.object({ id: z.string(), name: z.string() }),
  /** What is lost, as it was asked with `--lose`. */
  asked: losses,
  /** Of the configuration: so many of each, at once. */
  tolerate: z.object({ region: z.number(), zone: z.number(), server: z.number() }).nullable(),
  metaStore: z.object({
    kind: z.string(),
    ...memberPlacementSchema.shape,
    /** After the loss that was asked about; `unknown` where it is not known where a member stands. */
    quorum: z.enum(['kept', 'lost', 'unknown']).nullable(),
  }),
  /** A loglet as the configuration makes it today; `null` when it cannot make one. */
  newLoglet: placedLogletSchema.nullable(),
  logs: z.array(
    placedLogletSchema.extend({
      logId: logIdSchema,
      chainFrom: z.enum(['register', 'snapshot']),
      /** Earlier segments of which the loss that was asked about may take every copy that their policy vouches for. */
      segmentsAtRisk: z.array(
        z.object({ index: z.number(), logletId: logletIdSchema, start: positionSchema, end: positionSchema }),
      ),
    }),
  ),
  notSurvived: z.array(
    z.object({
      of: z.string(),
      logId: z.string().exactOptional(),
      what: z.enum(['data', 'appends', 'quorum']),
      losses,
      /** Else it is what was asked. */
      tolerated: z.boolean(),
    }),
  ),
  problems: z.array(z.string()),
  verdict: z.enum(['ok', 'attention']),
});

export type PlaceReport = Frozen<z.infer<typeof placeResultSchema>>;
export type PlacedLogletReport = NonNullable<PlaceReport['newLoglet']>;
type MemberPlacement = Frozen<z.infer<typeof memberPlacementSchema>>;
