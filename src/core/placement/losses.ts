import { grouped } from '../compare.ts';
import { type Location, zoneOf } from '../durability.ts';

/**
 * The levels of failure domain, widest first. A domain has a fully qualified name: region `eu`, zone `eu/a`,
 * rack `eu/a/r1`, server `s1`.
 */
export const LEVELS = ['region', 'zone', 'rack', 'server'] as const;
export type Level = (typeof LEVELS)[number];

/** A LogServer or a member of the MetaStore. If its location is not configured, it may be anywhere. */
export interface ServerLocation {
  readonly id: string;
  readonly location?: Location;
}

/** Several domains of one level, lost at once. */
export interface Loss {
  readonly level: Level;
  readonly names: readonly string[];
}

/** Returns `undefined` if the location does not specify a domain at this level. */
export function domainOf(level: Level, { id, location }: ServerLocation): string | undefined {
  if (level === 'server') return id;
  if (location === undefined) return undefined;
  const [region, , rack] = location.split('/');
  switch (level) {
    case 'region':
      return region;
    case 'zone':
      return zoneOf(location);
    case 'rack':
      return rack === undefined ? undefined : location;
  }
}

/** Groups items by their domain at this level, in order of first appearance. */
export function byDomain<T extends ServerLocation>(level: Level, all: readonly T[]): Map<string, T[]> {
  return grouped(all, (one) => domainOf(level, one));
}

export function isIn(level: Level, names: readonly string[], one: ServerLocation): boolean {
  const name = domainOf(level, one);
  return name !== undefined && names.includes(name);
}

/** Returns `unknown` if a region, zone or rack is lost and this server has no configured location. */
export function isLost(one: ServerLocation, losses: readonly Loss[]): boolean | 'unknown' {
  if (losses.some(({ level, names }) => isIn(level, names, one))) return true;
  const isPlaceless =
    one.location === undefined && losses.some((loss) => loss.level !== 'server' && loss.names.length > 0);
  return isPlaceless ? 'unknown' : false;
}

/** Formats losses for display, such as `zone eu/a and eu/b; server s1`. */
export function describeLosses(losses: readonly Loss[]): string {
  return losses
    .filter(({ names }) => names.length > 0)
    .map(({ level, names }) => `${level} ${names.join(' and ')}`)
    .join('; ');
}

/** The maximum number of minimal losses listed for one level. More would not help an operator choose. */
const LISTED = 64;
/** The search gives up after examining this many sets, and reports that its result is incomplete. */
const LOOKED_AT = 20_000;

export interface FatalLosses {
  /** Smallest first. None contains another. */
  readonly losses: readonly Loss[];
  /** False if there may be more losses than are listed. */
  readonly complete: boolean;
}

/**
 * Finds the minimal sets of domains of one level whose loss is fatal. `isFatal` must be monotone: any
 * superset of a fatal loss is also fatal.
 */
export function minimalFatalLosses<T extends ServerLocation>(
  level: Level,
  all: readonly T[],
  isFatal: (lost: readonly T[]) => boolean,
): FatalLosses {
  const domains = [...byDomain(level, all)];
  const losing = (indexes: readonly number[]) =>
    isFatal(indexes.flatMap((index) => domains[index]?.[1] ?? []));
  const indexes = domains.map((_, index) => index);
  const found: number[][] = [];
  const looked = new Set<string>();
  const hasGivenUp = () => looked.size >= LOOKED_AT || found.length > LISTED;
  /**
   * Finds the minimal losses that include none of the `spared` domains. No minimal loss contains another, so
   * after finding one, the search continues by sparing each of its domains in turn.
   */
  const search = (spared: readonly number[]): void => {
    const key = spared.join();
    if (looked.has(key) || hasGivenUp()) return;
    looked.add(key);
    let loss = found.find((known) => known.every((index) => !spared.includes(index)));
    if (loss === undefined) {
      const rest = indexes.filter((index) => !spared.includes(index));
      if (!losing(rest)) return;
      loss = rest.reduceRight((needed, index) => {
        const fewer = needed.filter((other) => other !== index);
        return losing(fewer) ? fewer : needed;
      }, rest);
      found.push(loss);
    }
    for (const index of loss.toReversed()) search([...spared, index].sort((a, b) => a - b));
  };
  search([]);
  return {
    losses: found
      .sort(smallestFirst)
      .slice(0, LISTED)
      .map((loss) => ({ level, names: loss.map((index) => domains[index]?.[0] ?? '') })),
    complete: !hasGivenUp(),
  };
}

function smallestFirst(a: readonly number[], b: readonly number[]): number {
  return a.length - b.length || (a.map((index, at) => index - (b[at] ?? 0)).find(Boolean) ?? 0);
}
