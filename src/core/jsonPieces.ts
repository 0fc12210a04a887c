/** The layout of a JSON text. */
export interface JsonStyle {
  /** Sorts the keys of each object by code unit. */
  readonly isSorted: boolean;
  /** The indentation of one level. If it is empty, the text has no white space. */
  readonly indent: string;
  /** Serializes a value that is not an array, a plain object, a string or a bigint. It may omit the value. */
  readonly other: (value: unknown) => string | undefined;
}

/** Containers are split down to this depth, which is that of the segments in the chains of a plan. */
const SPLIT_DEPTH = 5;
/**
 * The least length of a piece, in characters. For smaller pieces, the overhead of each write would dominate.
 */
const PIECE_CHARS = 1 << 15;
/** The longest list whose text is cached, and the number of cached lists. */
const CACHED = { elements: 64, lists: 1_024 };

/**
 * Yields the JSON text of a value in pieces, with bigints as decimal strings. The plan of a large cluster
 * takes hundreds of megabytes as text, so it is never held in one string.
 */
export function* jsonPieces(value: unknown, style: JsonStyle): Iterable<string> {
  const writer = new JsonWriter(style);
  yield* writer.write(value, 0);
  yield writer.take();
}

/**
 * Matches printable ASCII without quotes and backslashes. Nearly every string matches, and testing is faster
 * than escaping.
 */
const NEEDS_NO_ESCAPE = /^[ !#-[\]-~]*$/;

export function quoted(text: string): string {
  return NEEDS_NO_ESCAPE.test(text) ? `"${text}"` : JSON.stringify(text);
}

type Members = Readonly<Record<string, unknown>>;

/** A label is the text between a separator and a value. */
type Labels = readonly { readonly key: string; readonly label: string }[];

/** These limit the memory for objects whose keys are data, such as a map from names to digests. */
const CACHED_SHAPES = { shapes: 256, keys: 64 };

/** Orders and labels the keys of objects. Objects with the same keys share that work. */
export class Shapes {
  readonly #isSorted: boolean;
  readonly #toLabel: (key: string) => string;
  /** The latest shape with each first key. */
  readonly #known = new Map<string | undefined, { readonly keys: string[]; readonly members: Labels }>();

  constructor(isSorted: boolean, toLabel: (key: string) => string) {
    this.#isSorted = isSorted;
    this.#toLabel = toLabel;
  }

  membersOf(object: object): Labels {
    const keys = Object.keys(object);
    const before = this.#known.get(keys[0]);
    if (before?.keys.length === keys.length && before.keys.every((key, at) => key === keys[at]))
      return before.members;
    const members = (this.#isSorted ? keys.toSorted() : keys).map((key) => ({
      key,
      label: this.#toLabel(key),
    }));
    if (this.#known.size >= CACHED_SHAPES.shapes) this.#known.clear();
    if (keys.length <= CACHED_SHAPES.keys) this.#known.set(keys[0], { keys, members });
    return members;
  }
}

/** The state of the writer at one depth of nesting. */
interface Level {
  /** The white space before a closing bracket at this depth. */
  readonly margin: string;
  readonly shapes: Shapes;
  /** The texts of recent lists of objects. Thousands of segments share a few nodesets. */
  readonly lists: Map<readonly unknown[], string>;
}

class JsonWriter {
  readonly #style: JsonStyle;
  readonly #levels: Level[] = [];
  #pending = '';

  constructor(style: JsonStyle) {
    this.#style = style;
  }

  take(): string {
    const piece = this.#pending;
    this.#pending = '';
    return piece;
  }

  *write(value: unknown, depth: number): Iterable<string> {
    if (Array.isArray(value) && value.length > 0) yield* this.#writeElements(value, depth);
    else if (isPlainObject(value)) yield* this.#writeMembers(value, depth);
    else this.#pending += this.#text(value, depth) ?? 'null';
  }

  *#writeElements(elements: readonly unknown[], depth: number): Iterable<string> {
    const { margin } = this.#level(depth + 1);
    // The elements of a list are containers of the next depth, and their members are one level deeper still.
    const isSplit = depth + 2 < SPLIT_DEPTH;
    let separator = '[';
    for (const element of elements) {
      this.#pending += separator + margin;
      separator = ',';
      if (isSplit) yield* this.write(element, depth + 1);
      else this.#pending += this.#text(element, depth + 1) ?? 'null';
      if (this.#pending.length >= PIECE_CHARS) yield this.take();
    }
    this.#pending += `${this.#level(depth).margin}]`;
  }

  *#writeMembers(object: Members, depth: number): Iterable<string> {
    let separator = '{';
    for (const { key, label } of this.#level(depth).shapes.membersOf(object)) {
      const member = object[key];
      const isSplit = depth + 1 < SPLIT_DEPTH && (Array.isArray(member) || isPlainObject(member));
      const text = isSplit ? '' : this.#text(member, depth + 1);
      if (text === undefined) continue;
      this.#pending += separator + label + text;
      separator = ',';
      if (isSplit) yield* this.write(member, depth + 1);
    }
    this.#pending += separator === '{' ? '{}' : `${this.#level(depth).margin}}`;
  }

  #text(value: unknown, depth: number): string | undefined {
    if (typeof value === 'string') return quoted(value);
    if (typeof value === 'bigint') return `"${value}"`;
    if (typeof value === 'boolean' || Number.isSafeInteger(value)) return `${value}`;
    if (Array.isArray(value)) return this.#listText(value, depth);
    if (isPlainObject(value)) return this.#objectText(value, depth);
    return this.#style.other(value)?.replaceAll('\n', this.#level(depth).margin);
  }

  #listText(elements: readonly unknown[], depth: number): string {
    if (elements.length === 0) return '[]';
    const { lists, margin } = this.#level(depth);
    const isCached = typeof elements[0] === 'object' && elements.length <= CACHED.elements;
    const before = isCached ? lists.get(elements) : undefined;
    if (before !== undefined) return before;
    const inner = this.#level(depth + 1).margin;
    let text = '';
    for (const element of elements)
      text += (text === '' ? '[' : ',') + inner + (this.#text(element, depth + 1) ?? 'null');
    if (!isCached) return `${text}${margin}]`;
    if (lists.size >= CACHED.lists) lists.clear();
    // `join` makes one flat string, which is copied faster than the tree of pieces that concatenation makes.
    const flat = [text, margin, ']'].join('');
    lists.set(elements, flat);
    return flat;
  }

  #objectText(object: Members, depth: number): string {
    let text = '';
    for (const { key, label } of this.#level(depth).shapes.membersOf(object)) {
      const member = this.#text(object[key], depth + 1);
      if (member !== undefined) text += (text === '' ? '{' : ',') + label + member;
    }
    return text === '' ? '{}' : `${text}${this.#level(depth).margin}}`;
  }

  #level(depth: number): Level {
    this.#levels[depth] ??= createLevel(this.#style, depth);
    return this.#levels[depth];
  }
}

function createLevel({ isSorted, indent }: JsonStyle, depth: number): Level {
  const marginAt = (level: number): string => (indent === '' ? '' : ['\n', indent.repeat(level)].join(''));
  const toLabel = (key: string): string =>
    [marginAt(depth + 1), quoted(key), indent === '' ? ':' : ': '].join('');
  return { margin: marginAt(depth), shapes: new Shapes(isSorted, toLabel), lists: new Map() };
}

function isPlainObject(value: unknown): value is Members {
  if (value === null || typeof value !== 'object') return false;
  return Object.getPrototypeOf(value) === Object.prototype && typeof (value as Members).toJSON !== 'function';
}
