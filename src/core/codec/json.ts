import { INPUT_LIMITS, OverLimit, tooDeep } from '../limits.ts';

/**
 * The only reader of JSON. `JSON.parse` has no limits: twenty megabytes of brackets take it more than a
 * gigabyte, and a deep value overflows the stack of the code that walks it.
 */

const { jsonDepth, jsonContainers, jsonCharactersPerContainer, jsonListValues, jsonObjectMembers } =
  INPUT_LIMITS;

/** Throws `OverLimit` or `SyntaxError`. */
export function parseJson(text: string, reviver?: (key: string, value: unknown) => unknown): unknown {
  if (mayReachLimit(text)) new JsonGauge().add(text);
  return JSON.parse(text, reviver);
}

/** Most replies and records have too few brackets, and counting those is much faster than the gauge. */
function mayReachLimit(text: string): boolean {
  if (text.length <= jsonDepth) return false;
  if (text.length > jsonObjectMembers) return true;
  let count = 0;
  for (const bracket of ['[', '{'])
    for (let at = text.indexOf(bracket); at >= 0 && count <= jsonDepth; at = text.indexOf(bracket, at + 1))
      count += 1;
  return count > jsonDepth;
}

/** A request up to this size is exempt from the check on the length of its values. */
const SHORT_REQUEST_BYTES = 4_096;

/** Like `parseJson`, with the stricter limits of a server. */
export function parseRequestJson(text: string): unknown {
  const gauge = new JsonGauge(INPUT_LIMITS.requestDepth);
  gauge.add(text);
  const { requestBytesPerValue } = INPUT_LIMITS;
  if (text.length > SHORT_REQUEST_BYTES && gauge.values * requestBytesPerValue > text.length)
    throw new OverLimit(`It has more than one value for every ${requestBytesPerValue} bytes.`);
  return JSON.parse(text);
}

const [QUOTE, COMMA, BACKSLASH, OPEN_LIST, CLOSE_LIST, OPEN_OBJECT, CLOSE_OBJECT] = [
  0x22, 0x2c, 0x5c, 0x5b, 0x5d, 0x7b, 0x7d,
];

/** Checks JSON text against the limits without building its value. The text may arrive in pieces. */
export class JsonGauge {
  readonly #deepest: number;
  /** For each open list or object, the value of `#room` outside it, and whether it is an object. */
  readonly #outerRoom: number[] = [];
  readonly #isObject: boolean[] = [];
  /** How many more commas the innermost list or object may have. */
  #room: number = jsonListValues;
  #containers = 0;
  #commas = 0;
  #length = 0;
  #isInString = false;
  /** Whether the previous piece ended with a backslash that escapes the next character. */
  #isEscaped = false;

  constructor(deepest: number = jsonDepth) {
    this.#deepest = deepest;
  }

  /** An estimate of the number of values so far. */
  get values(): number {
    return this.#containers + this.#commas;
  }

  /** Throws `OverLimit` as soon as the text so far exceeds a limit. */
  add(piece: string): void {
    if (piece === '') return;
    let at = this.#isInString ? this.#skipString(piece, Number(this.#isEscaped)) + 1 : 0;
    for (; at < piece.length; at += 1) {
      const character = piece.charCodeAt(at);
      if (character === QUOTE) at = this.#skipString(piece, at + 1);
      else if (character === COMMA) this.#separate();
      else if (character === OPEN_LIST || character === OPEN_OBJECT)
        this.#open(character === OPEN_OBJECT, this.#length + at);
      else if (character === CLOSE_LIST || character === CLOSE_OBJECT) this.#close();
    }
    this.#length += piece.length;
  }

  #open(isObject: boolean, offset: number): void {
    this.#outerRoom.push(this.#room);
    this.#isObject.push(isObject);
    this.#room = (isObject ? jsonObjectMembers : jsonListValues) - 1;
    this.#containers += 1;
    if (this.#outerRoom.length > this.#deepest) throw tooDeep(this.#deepest);
    if ((this.#containers - jsonContainers) * jsonCharactersPerContainer > offset)
      throw new OverLimit(
        `It has more lists and objects than the limit of ${jsonContainers}, ` +
          `plus one for every ${jsonCharactersPerContainer} characters.`,
      );
  }

  #close(): void {
    this.#room = this.#outerRoom.pop() ?? this.#room;
    this.#isObject.pop();
  }

  #separate(): void {
    this.#commas += 1;
    this.#room -= 1;
    if (this.#room >= 0) return;
    throw new OverLimit(
      this.#isObject.at(-1)
        ? `It has an object of more than ${jsonObjectMembers} members.`
        : `It has a list of more than ${jsonListValues} values.`,
    );
  }

  /** Returns the index of the closing quote, or the length of the piece if the string continues. */
  #skipString(piece: string, from: number): number {
    let end = piece.indexOf('"', from);
    while (end >= 0 && isEscaped(piece, from, end)) end = piece.indexOf('"', end + 1);
    this.#isInString = end < 0;
    if (end >= 0) return end;
    this.#isEscaped = isEscaped(piece, from, piece.length);
    return piece.length;
  }
}

/** A character is escaped if an odd number of backslashes precede it. */
function isEscaped(piece: string, from: number, at: number): boolean {
  let first = at;
  while (first > from && piece.charCodeAt(first - 1) === BACKSLASH) first -= 1;
  return (at - first) % 2 === 1;
}
