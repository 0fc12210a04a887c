import { zoneOf } from '../durability.ts';
import type { ServerId } from '../ids.ts';
import { ENSEMBLE_LOCATION } from '../native/ensemble.ts';
import { isSealQuorum, lossesUntilUnsealable, type QuorumSystem, type Voter } from '../quorum.ts';

/** The value of a log's `taking` if nothing shows whether it takes appends. */
export const NOT_EXAMINED = 'not examined';

/** How far a loglet is from being unsealable. */
export interface Margin {
  readonly sealable: boolean;
  /**
   * The number of further losses that make the loglet unsealable. It is 0 if it already is, and absent if no
   * loss can do that.
   */
  readonly losses?: number;
  /** The single failures that would make the loglet unsealable: of one server, or of one whole zone. */
  readonly servers: readonly ServerId[];
  readonly zones: readonly string[];
}

export function marginIn(
  system: QuorumSystem,
  nodeset: readonly Voter[],
  responders: ReadonlySet<ServerId>,
): Margin {
  const sealable = isSealQuorum(system, responders);
  const losses = lossesUntilUnsealable(system, responders);
  const isFatal = (gone: (member: Voter) => boolean): boolean => {
    const lost = new Set(nodeset.filter(gone).map((member) => member.serverId));
    return !isSealQuorum(system, new Set([...responders].filter((id) => !lost.has(id))));
  };
  const live = nodeset.filter((member) => responders.has(member.serverId));
  const located = live.filter(({ location }) => location !== ENSEMBLE_LOCATION);
  const zones = [...new Set(located.map((member) => zoneOf(member.location)))];
  return {
    sealable,
    ...(losses !== undefined && { losses }),
    servers: sealable
      ? live.map((one) => one.serverId).filter((id) => isFatal((m) => m.serverId === id))
      : [],
    zones: sealable ? zones.filter((zone) => isFatal((member) => zoneOf(member.location) === zone)) : [],
  };
}
