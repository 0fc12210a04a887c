import { z } from 'zod';
import { type Frozen, logIdSchema, logletIdSchema, positionSchema, serverIdSchema } from '../codec/common.ts';
import { type FatalLosses, LEVELS, type Level, minimalFatalLosses, type ServerLocation } from './losses.ts';
import { chooseMembers, isMajority, logletOutcomeSchema } from './tolerance.ts';

/** A member of the MetaStore, or one that might be added. */
export interface PlacedMember extends ServerLocation {
  readonly exists: boolean;
}

/** The widest levels come first, because readers look for their effect first. */
export const SHOWN_LEVELS = ['region', 'zone', 'server'] as const satisfies readonly Level[];

/**
 * Chooses `count` members for a MetaStore. It takes configured members first. If there are too few, it adds
 * new ones in the zones that the cluster already uses.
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

/**
 * Finds the losses that cost the majority. A member without a location could be anywhere, so it counts as
 * lost with every domain.
 */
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

export function mergeFatal(found: readonly FatalLosses[]): MemberPlacement['fatal'] {
  return {
    losses: found.flatMap(({ losses }) => losses),
    complete: found.every(({ complete }) => complete),
  };
}

/** Failure domains of one level that are lost at the same time, given by their full names (`eu/a`). */
const lossSchema = z.object({ level: z.enum(LEVELS), names: z.array(z.string()) });
const losses = z.array(lossSchema);

/**
 * Each loss is minimal: no smaller loss at that level is fatal. `complete` is false if more such losses
 * exist.
 */
const fatalSchema = z.object({ losses, complete: z.boolean() });

const placedLogletSchema = z.object({
  logletId: logletIdSchema.nullable(),
  durability: z.string(),
  nodeset: z.array(z.object({ serverId: serverIdSchema, location: z.string() })),
  sequencer: serverIdSchema.nullable(),
  /** The outcome after the loss given by `--lose`, or `null` if none was given. */
  outcome: logletOutcomeSchema.nullable(),
  /** The losses that may destroy acknowledged entries and that leave the loglet unsealable. */
  fatalForData: fatalSchema,
  /** The losses after which appends are no longer possible. */
  fatalForAppends: fatalSchema,
});

export const memberPlacementSchema = z.object({
  members: z.array(z.object({ name: z.string(), location: z.string().nullable(), exists: z.boolean() })),
  fatal: fatalSchema,
});

export const placeResultSchema = z.object({
  cluster: z.object({ id: z.string(), name: z.string() }),
  /** The losses given by `--lose`. */
  asked: losses,
  /** From the configuration: how many regions, zones and servers may be lost at the same time. */
  tolerate: z.object({ region: z.number(), zone: z.number(), server: z.number() }).nullable(),
  metaStore: z.object({
    kind: z.string(),
    ...memberPlacementSchema.shape,
    /**
     * The quorum after the loss given by `--lose`. It is `unknown` if it depends on a member whose location
     * is not known.
     */
    quorum: z.enum(['kept', 'lost', 'unknown']).nullable(),
  }),
  /** The loglet that the current configuration would create, or `null` if it cannot create one. */
  newLoglet: placedLogletSchema.nullable(),
  logs: z.array(
    placedLogletSchema.extend({
      logId: logIdSchema,
      chainFrom: z.enum(['register', 'snapshot']),
      /**
       * The earlier segments that may lose every copy guaranteed by their durability policy, given the loss
       * in `--lose`.
       */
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
      /** True if the loss comes from `tolerate` in the configuration, and false if it comes from `--lose`. */
      tolerated: z.boolean(),
    }),
  ),
  problems: z.array(z.string()),
  verdict: z.enum(['ok', 'attention']),
});

export type PlaceReport = Frozen<z.infer<typeof placeResultSchema>>;
export type PlacedLogletReport = NonNullable<PlaceReport['newLoglet']>;
type MemberPlacement = Frozen<z.infer<typeof memberPlacementSchema>>;
