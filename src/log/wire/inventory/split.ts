import { LINEAGE_KEYS } from './format.ts';

/**
 * The JSON text of each member of an object, in the order of its keys. An absent member has an empty text.
 */
export type Members = readonly string[];

/**
 * Splits the canonical JSON of objects into the texts of their members, which is several times as fast as
 * parsing it. The search for a key cannot stop inside a value, because quotes in strings are escaped, and no
 * value of a descriptor or lineage entry contains the key of the member that follows it.
 */
export class MemberSplitter {
  readonly #labels: readonly string[];
  #previous: Members = [];

  /** `keys` must be in canonical order. */
  constructor(keys: readonly string[]) {
    this.#labels = keys.map((key) => `"${key}":`);
  }

  split(text: string): Members {
    const members = this.#labels.map(() => '');
    let current = -1;
    let from = 0;
    this.#labels.forEach((label, next) => {
      // Most members equal those of the previous object. Comparing is faster than searching, and the earlier
      // string is a faster map key because its hash is known.
      const before = this.#previous[current] ?? '';
      let at = from + before.length + ','.length;
      if (before !== '' && text.startsWith(label, at) && text.slice(from, at - 1) === before)
        members[current] = before;
      else {
        at = text.indexOf(label, from);
        if (at < 0) return;
        if (current >= 0) members[current] = text.slice(from, at - ','.length);
      }
      current = next;
      from = at + label.length;
    });
    if (current >= 0) {
      const last = text.slice(from, -'}'.length);
      const before = this.#previous[current];
      members[current] = last === before ? before : last;
    }
    this.#previous = members;
    return members;
  }
}

/** The canonical JSON of a lineage, and the length of each of its entries. */
export interface Lineage {
  readonly text: string;
  readonly lengths: readonly number[];
}

const NEXT_ENTRY = `,{"${LINEAGE_KEYS[0]}":`;

/**
 * Splits entries off the start of a lineage, until the rest is empty or equals the first entries of
 * `previous`.
 */
export function splitLineage(
  text: string,
  previous: Lineage | undefined,
): { readonly lineage: Lineage; readonly added: readonly string[] } {
  const added: string[] = [];
  const end = text.length - ']'.length;
  let reused: readonly number[] = [];
  for (let from = '['.length; from < end; ) {
    if (previous !== undefined) reused = matchStart(previous, text.slice(from, end));
    if (reused.length > 0) break;
    const next = text.indexOf(NEXT_ENTRY, from);
    const to = next < 0 ? end : next;
    added.push(text.slice(from, to));
    from = to + ','.length;
  }
  return { lineage: { text, lengths: added.map(({ length }) => length).concat(reused) }, added };
}

/**
 * Returns the lengths of the lineage's first entries if they have exactly this text, and otherwise no
 * lengths.
 */
function matchStart({ text, lengths }: Lineage, entries: string): readonly number[] {
  let end = 0;
  let count = 0;
  for (; count < lengths.length && end <= entries.length; count += 1)
    end += (lengths[count] ?? 0) + ','.length;
  return end === entries.length + 1 && text.slice('['.length, end) === entries ? lengths.slice(0, count) : [];
}
