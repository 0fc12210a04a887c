import { sha256 } from '../../../core/canonical.ts';
import { toJson } from '../../../core/codec/common.ts';
import type { NodesetMember } from '../../../core/durability.ts';
import { once } from '../../../core/native/reconstruct/order.ts';
import { encodeInventoryLoglet, encodeRecord, type StoredLoglet } from '../frames.ts';
import {
  DESCRIPTOR_KEYS,
  FINGERPRINT_LENGTH,
  KNOWN_PAGE,
  LINEAGE_KEYS,
  OTHER_MEMBERS,
  PAGE,
} from './format.ts';
import { type Lineage, MemberSplitter, type Members, splitLineage } from './split.ts';

/** A page ends once its loglets have this many stored bytes, whatever their ids. */
const PAGE_BYTES = 1024 * 1024;
const BYTES_PER_SPAN = 64;
/**
 * The number of parts and of lineages that an encoder remembers. It bounds the memory that one response uses.
 */
const REMEMBERED = 4_096;

type DescriptorKey = (typeof DESCRIPTOR_KEYS)[number];

/** The index of each member of a split descriptor. */
const AT = Object.fromEntries(DESCRIPTOR_KEYS.map((key, at) => [key, at])) as Record<DescriptorKey, number>;
/** The members in the order of `descriptorRowSchema`. */
const VALUES = [AT.logletId, AT.index, AT.start, AT.chainVersion, AT.chainDigest, AT.createdAt, AT.sequencer];
const PARTS = [
  AT.clusterId,
  AT.durability,
  AT.generation,
  AT.kind,
  AT.nextRules,
  AT.nodeset,
  AT.retired,
  AT.snapshots,
  AT.stores,
];

/** A store shares the decoded nodesets among its records, so each is serialized only once. */
const describeNodeset = once((nodeset: readonly NodesetMember[]) => {
  const text = JSON.stringify(nodeset);
  return { text, digest: sha256(text) };
});

const utf8 = new TextDecoder();

interface SplitLoglet {
  readonly loglet: StoredLoglet;
  readonly members: Members;
}

/** Encodes the loglets of one response as pages (see `format.ts`). */
export class PageEncoder {
  readonly #known: ReadonlySet<string>;
  readonly #parts = new Map<string, number>();
  readonly #lineages = new Map<string, Lineage>();
  readonly #descriptors = new MemberSplitter(DESCRIPTOR_KEYS);
  readonly #entries = new MemberSplitter(LINEAGE_KEYS);
  #partCount = 0;
  #newParts: string[] = [];
  #loglets: StoredLoglet[] = [];
  #bytes = 0;

  constructor(known: Iterable<string> = []) {
    this.#known = new Set(known);
  }

  /**
   * Adds a loglet, and returns the records of the page if this loglet ends it. One id in 32 ends a page.
   * Because the boundaries depend on ids and not on counts, a new or deleted loglet changes only its own
   * page.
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
    const nodesets = loglets.map(
      ({ state }) => state.close && describeNodeset(state.close.successor.nodeset),
    );
    const ids = loglets.map(({ logletId }) => logletId);
    const fingerprint = sha256(`${ids}\n${states}\n${nodesets.map((one) => one?.digest)}`).slice(
      0,
      FINGERPRINT_LENGTH,
    );
    if (this.#known.has(fingerprint)) {
      const checked = loglets.every(({ state }) => state.checkedTo === state.localTail);
      if (checked || loglets.every(({ state }) => state.checkedTo === undefined))
        return encodeRecord(KNOWN_PAGE, [Buffer.from(JSON.stringify({ fingerprint, checked }))]);
    }
    const split = loglets.map((loglet) => this.#split(loglet));
    if (!split.every((one) => one !== undefined)) return undefined;
    const rows = split.map(({ loglet, members }, at) => {
      const successor = this.#optionalPart(nodesets[at]?.text);
      const checkedTo = encodePosition(loglet.state.checkedTo);
      return (
        `[${states[at]},${successor},${checkedTo},${this.#encodeLineage(members)},` +
        `${this.#encodeDescriptor(members)}]`
      );
    });
    const parts = JSON.stringify(this.#newParts.splice(0));
    return encodeRecord(PAGE, [
      Buffer.from(`{"fingerprint":"${fingerprint}","parts":${parts},"rows":[${rows}]}`),
    ]);
  }

  /** Returns `undefined` unless the descriptor is the canonical JSON of this loglet. */
  #split(loglet: StoredLoglet): SplitLoglet | undefined {
    const members = this.#descriptors.split(utf8.decode(loglet.descriptor));
    const isComplete = members.every((text, at) => text !== '' || DESCRIPTOR_KEYS[at] === 'restored');
    return isComplete && members[AT.logletId] === `"${loglet.logletId}"` ? { loglet, members } : undefined;
  }

  /** Returns three elements of a row: the log, the new entries, and the number of reused entries. */
  #encodeLineage(members: Members): string {
    const log = members[AT.logId] ?? '';
    const previous = this.#lineages.get(log);
    const { lineage, added } = splitLineage(members[AT.lineage] ?? '', previous);
    if (previous !== undefined || this.#lineages.size < REMEMBERED) this.#lineages.set(log, lineage);
    const rows = added.map((entry) => {
      const [durability = '', index, logletId, nodeset = '', start] = this.#entries.split(entry);
      return `[${logletId},${index},${start},${this.#part(durability)},${this.#part(nodeset)}]`;
    });
    return `${this.#part(log)},[${rows}],${lineage.lengths.length - added.length}`;
  }

  #encodeDescriptor(members: Members): string {
    let row = '[';
    for (const at of VALUES) row += `${members[at]},`;
    row += '[';
    for (const at of PARTS) row += `${this.#part(members[at] ?? '')},`;
    return `${row}${this.#optionalPart(members[AT.restored])}]]`;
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
  const { descriptorDigest, firstHeld, localTail, knownCommitted, sealed, close } = state;
  const end =
    close === undefined
      ? null
      : `["${close.end}","${close.successor.logletId}",${close.successor.chainVersion},` +
        `${close.lossAccepted === true}]`;
  const hasOther = OTHER_MEMBERS.some((key) => state[key] !== undefined);
  const other = hasOther ? toJson(Object.fromEntries(OTHER_MEMBERS.map((key) => [key, state[key]]))) : null;
  const marks = `${sealed},${encodePosition(state.tailAtSeal)},${state.activatedAt ?? null}`;
  return `["${descriptorDigest}","${firstHeld}","${localTail}","${knownCommitted}",${marks},${end},${other}]`;
}

function encodePosition(position: bigint | undefined): string {
  return position === undefined ? 'null' : `"${position}"`;
}
