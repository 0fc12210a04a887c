import type { Segment } from '../../core/native/chain.ts';
import type { LogletKind } from '../../core/native/descriptor.ts';
import { ArchiveLoglet, type ArchiveSource } from './archive.ts';
import type { Loglet } from './loglet.ts';
import { NativeLoglet } from './native.ts';
import { chooseNodeset, type NodesetChoice, type NodesetOptions } from './nodeset.ts';
import { LogletStores, type Servers } from './stores.ts';
import { StripedLoglet } from './striped.ts';
import { chooseStripes } from './stripedNodeset.ts';
import { chooseEnsemble } from './zookeeper/placement.ts';

interface Kind {
  readonly open: (segment: Segment, servers: Servers, source?: ArchiveSource) => Loglet;
}

interface WritableKind extends Kind {
  /** Chooses the stores and sequencers of a new loglet. It is pure. */
  readonly place: (options: NodesetOptions) => NodesetChoice;
}

/** The kinds of loglet that a chain may contain. */
export const LOGLET_KINDS: Readonly<Record<LogletKind, WritableKind> & { archive: Kind }> = {
  native: { open: (segment, servers) => new NativeLoglet(segment, servers), place: chooseNodeset },
  striped: { open: (segment, servers) => new StripedLoglet(segment, servers), place: chooseStripes },
  // An ensemble is a single store that also assigns the positions, so a client uses it like a native loglet.
  zookeeper: { open: (segment, servers) => new NativeLoglet(segment, servers), place: chooseEnsemble },
  archive: { open: (segment, servers, source) => new ArchiveLoglet(segment, servers, source) },
};

/** Opens the loglet of a segment. Only callers that read entries need to pass `source`. */
export function openLoglet(segment: Segment, servers: Servers, source?: ArchiveSource): Loglet {
  return LOGLET_KINDS[segment.kind].open(segment, servers, source);
}

/** Returns the stores of a segment, for the calls that are the same for every kind. */
export function storesOf(segment: Segment, servers: Servers): LogletStores {
  return new LogletStores(segment, servers);
}
