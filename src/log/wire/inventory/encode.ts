import { sha256 } from '../../../core/canonical.ts';
import { toJson } from '../../../core/codec/common.ts';
import { encodeInventoryLoglet, encodeRecord, type StoredLoglet } from '../frames.ts';
import { DESCRIPTOR_KEYS, FINGERPRINT_LENGTH, KNOWN_PAGE, LINEAGE_KEYS, PAGE } from './format.ts';

/** A page ends once its loglets have this many stored bytes, whatever their ids. */
const PAGE_BYTES = 1024 * 1024;
const BYTES_PER_SPAN = 64;
/** The number of parts and of lineages that an encoder remembers. It bounds the memory that one response uses. */
const REMEMBERED = 4_096;

/** The JSON text of each member of an object. */
type Members<Key extends string> = Readonly<Record<Key, string>>;

interface SplitLoglet {
  readonly loglet: StoredLoglet;
  readonly members: Members<(typeof DESCRIPTOR_KEYS)[number]>;
}

/** Encodes the loglets of one response as pages (see `format.ts`). */
export class PageEncoder {
  readonly #known: ReadonlySet<string>;
  readonly #parts = new Map<string, number>();
  readonly #lineages = new Map<string, readonly string[]>();
  #partCount = 0;
  #newParts: string[] = [];
  #loglets: StoredLoglet[] = [];
  #bytes = 0;

  constructor(known: Iterable<string> = []) {
    this.#known = new Set(known);
  }

  /**
   * Adds a loglet, and returns the records of the page if this loglet ends it. One id in 32 ends a page. Because the
   * boundaries depend on ids and not on counts, a new or deleted loglet changes only its own page.
   */
  add(loglet: StoredLoglet): Buffer[] {
    this.#loglets.push(loglet);
    this.#bytes += loglet.descriptor.length + (loglet.state.corrupt?.length ?? 0) * BYTES_PER_SPAN;
    return loglet.logletId.endsWith('0') || this.#bytes >= PAGE_BYTES ? this.flush() : [];
  }

  /** Ends the current page and returns its records. */
  flush(): Buffer[] {
    const loglets = this.#loglets;
    this.#loglets = [];
    this.#bytes = 0;
    if (loglets.length === 0) return [];
    // A descriptor that does not match its digest is sent as it is stored, so that the client can examine it.
    const isIntact = loglets.every(({ descriptor, state }) => sha256(descriptor) === state.descriptorDigest);
    const page = isIntact ? this.#encodePage(loglets) : undefined;
    return page === undefined ? loglets.map(encodeInventoryLoglet) : [page];
  }

  #encodePage(loglets: readonly StoredLoglet[]): Buffer | undefined {
    const states = loglets.map(encodeState);
    const nodesets = loglets.map(({ state }) => state.close && JSON.stringify(state.close.successor.nodeset));
    const ids = loglets.map(({ logletId }) => logletId);
    const fingerprint = sha256(`${ids}\n${states}\n${nodesets}`).slice(0, FINGERPRINT_LENGTH);
    if (this.#known.has(fingerprint)) {
      const checked = loglets.every(({ state }) => state.checkedTo === state.localTail);
      if (checked || loglets.every(({ state }) => state.checkedTo === undefined))
        return encodeRecord(KNOWN_PAGE, [Buffer.from(JSON.stringify({ fingerprint, checked }))]);
    }
    const split = loglets.flatMap((loglet) => splitLoglet(loglet) ?? []);
    if (split.length < loglets.length) return undefined;
    const rows = split.map(({ loglet, members }, at) => {
      const successor = this.#optionalPart(nodesets[at]);
      const checkedTo = encodePosition(loglet.state.checkedTo);
      return `[${states[at]},${successor},${checkedTo},${this.#encodeLineage(members)},${this.#encodeDescriptor(members)}]`;
    });
    const parts = JSON.stringify(this.#newParts.splice(0));
    return encodeRecord(PAGE, [
      Buffer.from(`{"fingerprint":"${fingerprint}","parts":${parts},"rows":[${rows}]}`),
    ]);
  }

  /** Returns three elements of a row: the log, the new entries, and the number of reused entries. */
  #encodeLineage({ logId, lineage }: SplitLoglet['members']): string {
    const entries = splitLineage(lineage);
    const previous = this.#lineages.get(logId);
    if (previous !== undefined || this.#lineages.size < REMEMBERED) this.#lineages.set(logId, entries);
    const from = entries.indexOf(previous?.[0] ?? '');
    const continues = from >= 0 && entries.slice(from).every((entry, at) => entry === previous?.[at]);
    const added = continues ? entries.slice(0, from) : entries;
    const rows = added.map((entry) => {
      const { logletId, index, start, durability, nodeset } = splitMembers(entry, LINEAGE_KEYS);
      return `[${logletId},${index},${start},${this.#part(durability)},${this.#part(nodeset)}]`;
    });
    return `${this.#part(logId)},[${rows}],${entries.length - added.length}`;
  }

  #encodeDescriptor(members: SplitLoglet['members']): string {
    const { logletId, index, start, chainVersion, chainDigest, createdAt, sequencer } = members;
    const { clusterId, durability, generation, kind, nextRules, nodeset, retired, snapshots, stores } =
      members;
    const shared = [clusterId, durability, generation, kind, nextRules, nodeset, retired, snapshots, stores];
    const parts = `[${shared.map((text) => this.#part(text))},${this.#optionalPart(members.restored)}]`;
    return `[${logletId},${index},${start},${chainVersion},${chainDigest},${createdAt},${sequencer},${parts}]`;
  }

  #optionalPart(text: string | undefined): number | null {
    return text === undefined || text === '' ? null : this.#part(text);
  }

  #part(text: string): number {
    const known = this.#parts.get(text);
    if (known !== undefined) return known;
    // A forgotten part is sent again under a new number.
    if (this.#parts.size >= REMEMBERED) this.#parts.clear();
    this.#parts.set(text, this.#partCount);
    this.#newParts.push(text);
    return this.#partCount++;
  }
}

function encodeState({ state }: StoredLoglet): string {
  const { descriptorDigest, firstHeld, localTail, knownCommitted, sealed, close, later, corrupt, stripe } =
    state;
  const end =
    close === undefined
      ? null
      : `["${close.end}","${close.successor.logletId}",${close.successor.chainVersion},${close.lossAccepted === true}]`;
  const other = (later ?? corrupt ?? stripe) === undefined ? null : toJson({ later, corrupt, stripe });
  const marks = `${sealed},${encodePosition(state.tailAtSeal)},${state.activatedAt ?? null}`;
  return `["${descriptorDigest}","${firstHeld}","${localTail}","${knownCommitted}",${marks},${end},${other}]`;
}

function encodePosition(position: bigint | undefined): string {
  return position === undefined ? 'null' : `"${position}"`;
}

const utf8 = new TextDecoder();

/** Returns `undefined` unless the descriptor is the canonical JSON of this loglet. */
function splitLoglet(loglet: StoredLoglet): SplitLoglet | undefined {
  const members = splitMembers(utf8.decode(loglet.descriptor), DESCRIPTOR_KEYS);
  const isComplete = DESCRIPTOR_KEYS.every((key) => members[key] !== '' || key === 'restored');
  return isComplete && members.logletId === `"${loglet.logletId}"` ? { loglet, members } : undefined;
}

/**
 * Splits the canonical JSON of an object into the texts of its members, which is several times as fast as parsing it. An
 * absent member yields an empty text. The search for a key cannot stop inside a value, because quotes in strings are
 * escaped, and no value of a descriptor or lineage entry contains the key of the member that follows it.
 */
function splitMembers<Key extends string>(text: string, keys: readonly Key[]): Members<Key> {
  const members = {} as Record<Key, string>;
  let previous: Key | undefined;
  let from = 0;
  for (const key of keys) {
    members[key] = '';
    const at = text.indexOf(`"${key}":`, from);
    if (at < 0) continue;
    if (previous !== undefined) members[previous] = text.slice(from, at - ','.length);
    previous = key;
    from = at + key.length + '"":'.length;
  }
  if (previous !== undefined) members[previous] = text.slice(from, -'}'.length);
  return members;
}

const NEXT_ENTRY = `,{"${LINEAGE_KEYS[0]}":`;

function splitLineage(text: string): string[] {
  const entries: string[] = [];
  const end = text.length - ']'.length;
  for (let from = '['.length; from < end; ) {
    const next = text.indexOf(NEXT_ENTRY, from);
    const to = next < 0 ? end : next;
    entries.push(text.slice(from, to));
    from = to + ','.length;
  }
  return entries;
}
