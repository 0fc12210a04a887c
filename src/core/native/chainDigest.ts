import { createHash, type Hash } from 'node:crypto';
import { cachedJson, canonicalJson } from '../canonical.ts';
import { quoted, Shapes } from '../jsonPieces.ts';

/** The fields of a chain that determine how it is hashed. The digest covers all of its fields. */
interface HasSegments {
  readonly segments: readonly { readonly index: number }[];
}

/**
 * The state of a hash after the first segments of a chain. In canonical JSON, the fields that change with
 * every version follow the segments, so the next version can usually continue from this state. Without it,
 * hashing every version of a growing chain would take quadratic time.
 */
interface Checkpoint {
  /** The text before the first segment. */
  readonly opening: string;
  readonly segments: readonly object[];
  readonly hash: Hash;
}

/** A checkpoint ends before an index that is a multiple of this, as the parts that snapshots share do. */
const CHECKPOINT_EVERY = 64;

/** Caching the texts of more segments costs more than it saves, because the checkpoint covers them. */
const CACHED_SEGMENTS = 4_096;

/** Keyed by the first segment, which successive versions share until the log is trimmed. */
const checkpoints = new WeakMap<object, Checkpoint>();
const digests = new WeakMap<object, string>();
const shapes = new Shapes(true, (key) => `${quoted(key)}:`);

type Members = Readonly<Record<string, unknown>>;

/**
 * Returns the SHA-256 of a chain's canonical JSON. The chain and its segments must not be modified
 * afterwards.
 */
export function digestChain(chain: HasSegments): string {
  const digest = digests.get(chain) ?? computeDigest(chain);
  digests.set(chain, digest);
  return digest;
}

function computeDigest(chain: HasSegments): string {
  const { segments } = chain;
  const { opening, closing } = surroundSegments(chain);
  const lastIndex = segments.at(-1)?.index ?? 0;
  const settled = segments.slice(0, -1 - (lastIndex % CHECKPOINT_EVERY));
  const hash = hashSettled(opening, settled);
  return hash.update(segments.slice(settled.length).map(cachedJson).join(',') + closing).digest('hex');
}

/** Returns the canonical JSON before the first segment, and after the last. */
function surroundSegments(chain: object): { readonly opening: string; readonly closing: string } {
  let [before, after] = ['', ''];
  for (const { key, label } of shapes.membersOf(chain)) {
    const member = (chain as Members)[key];
    if (member === undefined || key === 'segments') continue;
    if (key < 'segments') before += `${label}${canonicalJson(member)},`;
    else after += `,${label}${canonicalJson(member)}`;
  }
  return { opening: `{${before}"segments":[`, closing: `]${after}}` };
}

/** Returns a new hash of the opening and these segments, each of which is followed by a comma. */
function hashSettled(opening: string, segments: readonly object[]): Hash {
  const [first] = segments;
  if (first === undefined) return createHash('sha256').update(opening);
  const known = checkpoints.get(first);
  // Segments are compared by identity. An equal copy is hashed again, which is slower but gives the same
  // result.
  const isUsable = known?.opening === opening && known.segments.every((one, at) => one === segments[at]);
  const hash = isUsable ? known.hash.copy() : createHash('sha256').update(opening);
  const added = segments.slice(isUsable ? known.segments.length : 0);
  if (added.length === 0) return hash;
  const toText = added.length > CACHED_SEGMENTS ? segmentJson : cachedJson;
  for (let from = 0; from < added.length; from += CHECKPOINT_EVERY) {
    const texts = added.slice(from, from + CHECKPOINT_EVERY).map(toText);
    hash.update(`${texts.join(',')},`);
  }
  checkpoints.set(first, { opening, segments, hash: hash.copy() });
  return hash;
}

/** Returns the canonical JSON of a segment. It is faster for the members that nearly all segments have. */
function segmentJson(segment: object): string {
  const { durability, end, index, kind, logletId, nodeset, sequencer, snapshotRequired, start } =
    segment as Members;
  const { incarnation, serverId } = (sequencer ?? {}) as Members;
  const required =
    snapshotRequired === undefined ? '' : `"snapshotRequired":${canonicalJson(snapshotRequired)},`;
  const isUsual =
    typeof start === 'bigint' &&
    typeof end === 'bigint' &&
    typeof kind === 'string' &&
    typeof logletId === 'string' &&
    typeof incarnation === 'string' &&
    typeof serverId === 'string' &&
    Number.isSafeInteger(index) &&
    durability !== undefined &&
    nodeset !== undefined &&
    Object.keys(sequencer as object).length === 2 &&
    Object.keys(segment).length === (required === '' ? 8 : 9);
  if (!isUsual) return canonicalJson(segment);
  return (
    `{"durability":${canonicalJson(durability)},"end":"${end}","index":${index},"kind":${quoted(kind)},` +
    `"logletId":${quoted(logletId)},"nodeset":${canonicalJson(nodeset)},` +
    `"sequencer":{"incarnation":${quoted(incarnation)},"serverId":${quoted(serverId)}},` +
    `${required}"start":"${start}"}`
  );
}
