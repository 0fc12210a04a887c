import type { z } from 'zod';
import { canonicalJson, digestsOnce } from '../canonical.ts';
import type { Frozen } from '../codec/common.ts';
import type { descriptorSchema } from '../codec/shapes.ts';
import type { SuccessorRule } from '../durability.ts';
import type { Incarnation, Position, StoreId } from '../ids.ts';
import { LIMITS } from '../limits.ts';
import { type Chain, chainDigest, lastSegment, type Segment } from './chain.ts';

/** The immutable record that every store of a loglet keeps about it. */
export type Descriptor = Frozen<z.infer<typeof descriptorSchema>>;
export type LogletKind = Descriptor['kind'];
/** A predecessor, as the descriptors of its successors record it. */
export type LineageEntry = Descriptor['lineage'][number];

const digests = digestsOnce<Descriptor>();

export const descriptorDigest: (descriptor: Descriptor) => string = digests.of;

/** For decoders only. Records that the descriptor was decoded from canonical bytes with this digest. */
export const knowDescriptorDigest: (descriptor: Descriptor, digest: string) => void = digests.know;

function toLineageEntry({ logletId, index, start, nodeset, durability }: Segment): LineageEntry {
  return { logletId, index, start, nodeset, durability };
}

/** Returns the segment that a descriptor becomes once it is installed. The segment has no end yet. */
export function toSegment(descriptor: Descriptor): Segment {
  const { index, logletId, kind, start, nodeset, durability, sequencer } = descriptor;
  return { index, logletId, kind, start, nodeset, durability, sequencer };
}

/**
 * Reports whether a segment matches its descriptor. Fields that the chain added later are ignored. A rebuilt
 * segment may lack its sequencer, and a stand-in may not know the kind or the sequencer.
 */
export function isDescribedBy(segment: Segment, descriptor: Descriptor): boolean {
  if (isStandIn(descriptor))
    return canonicalJson(toLineageEntry(segment)) === canonicalJson(toLineageEntry(toSegment(descriptor)));
  const { index, logletId, start, nodeset, durability, sequencer = descriptor.sequencer } = segment;
  const kind = knownKind(segment) ?? descriptor.kind;
  const installed: Segment = { index, logletId, kind, start, nodeset, durability, sequencer };
  return canonicalJson(installed) === canonicalJson(toSegment(descriptor));
}

/**
 * Returns the kind that a segment's descriptor must have. It may be unknown for an archive, and is unknown
 * for a segment that was rebuilt from a lineage, which records neither the kind nor the sequencer.
 */
export function knownKind({ kind, sequencer }: Segment): LogletKind | undefined {
  if (sequencer?.stripes !== undefined) return 'striped';
  return kind === 'archive' || sequencer === undefined ? undefined : kind;
}

/**
 * Builds the descriptor of the successor of a chain's last loglet. It starts where that loglet was sealed.
 */
export function successorDescriptor(
  chain: Chain,
  start: Position,
  chosen: Pick<
    Descriptor,
    | 'logletId'
    | 'kind'
    | 'nodeset'
    | 'durability'
    | 'nextRules'
    | 'snapshots'
    | 'sequencer'
    | 'stores'
    | 'createdAt'
  > & { readonly retired?: readonly StoreId[] },
): Descriptor {
  const last = lastSegment(chain);
  return {
    ...chosen,
    clusterId: chain.clusterId,
    logId: chain.logId,
    index: last.index + 1,
    start,
    chainVersion: chain.version + 1,
    generation: chain.generation,
    lineage: chain.segments.slice(-LIMITS.lineageLength).reverse().map(toLineageEntry),
    chainDigest: chainDigest(chain),
    retired: chosen.retired ?? chain.retired,
  };
}

/** The rules of a lost loglet are unknown, so any server could have held its successor. */
export const ANY_NODESET: readonly SuccessorRule[] = [
  { durability: { kind: 'all' }, minNodesetSize: 1, minZones: 0 },
];

/** No chain has this digest. It marks a stand-in in a form that the servers of every release can store. */
const STAND_IN_DIGEST = '0'.repeat(64);
const NO_INCARNATION = '00000000-0000-4000-8000-000000000000' as Incarnation;

/**
 * Builds a *stand-in* for a descriptor that was lost with all of its stores, so that the segment can get later
 * copies (protocol §9). It repeats only what the chain says: this generation contains the segment and its
 * predecessors. The other fields have the values that prove the least, because earlier releases take a stand-in
 * for the original.
 */
export function buildStandIn(chain: Chain, segment: Segment, kind: LogletKind): Descriptor {
  const [member] = segment.nodeset;
  if (member === undefined) throw new Error(`loglet ${segment.logletId} has no nodeset`);
  const at = segment.index - (chain.segments[0]?.index ?? 0);
  const predecessors = chain.segments.slice(Math.max(0, at - LIMITS.lineageLength), at);
  return {
    ...toLineageEntry(segment),
    clusterId: chain.clusterId,
    logId: chain.logId,
    kind,
    sequencer: segment.sequencer ?? { serverId: member.serverId, incarnation: NO_INCARNATION },
    generation: chain.generation,
    chainVersion: chain.generationStart,
    lineage: predecessors.reverse().map(toLineageEntry),
    chainDigest: STAND_IN_DIGEST,
    nextRules: ANY_NODESET,
    snapshots: { mode: 'off' },
    retired: [],
    stores: [],
    createdAt: 0,
  };
}

export function isStandIn({ chainDigest }: Descriptor): boolean {
  return chainDigest === STAND_IN_DIGEST;
}
