import { replaceUnprintable } from '../../../core/printable.ts';

/** Text that is already HTML. Every other value is escaped when it is inserted into a page. */
export class Markup {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

export type Tone = 'good' | 'warn' | 'bad' | 'quiet';

type Part = string | number | Markup | readonly Markup[];

/** A template whose values are escaped, in text and in quoted attributes alike, unless they are markup. */
export function html(fixed: TemplateStringsArray, ...parts: readonly Part[]): Markup {
  const text = fixed.map((piece, index) => piece + rendered(parts[index] ?? '')).join('');
  return new Markup(text);
}

function rendered(part: Part): string {
  if (part instanceof Markup) return part.text;
  if (typeof part === 'object') return part.map((one) => one.text).join('');
  return escaped(String(part));
}

const ENTITIES: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&#39;',
};

/** Also replaces control characters, such as a terminal escape sequence in an error message. */
function escaped(text: string): string {
  return replaceUnprintable(text).replace(/[&<>"']/g, (character) => ENTITIES[character] ?? character);
}

/** The length of our own ids. Words up to this length stay on one line, even in a narrow column. */
const WHOLE = 26;
/** The natural places for a line break inside a long name: after punctuation. */
const JOINTS = /(?<=[-_./:=@,+])(?=[^-_./:=@,+])/;

/** Renders text, with the parts between backticks as code. */
export function inline(text: string): Markup {
  const pieces = text.split('`');
  // With an odd number of backticks, they are all ordinary characters.
  if (pieces.length % 2 === 0) return words(text);
  const parts = pieces.map((piece, index) =>
    index % 2 === 1 ? html`<code>${code(piece)}</code>` : words(piece),
  );
  return html`${parts}`;
}

/** Allows line breaks inside long names only. Text copied from the page is unchanged. */
function words(text: string): Markup {
  return html`${text.split(/(\s+)/).map((word) => (word.length > WHOLE ? breakable(word) : html`${word}`))}`;
}

/** Keeps short words whole, so that a line break cannot separate a flag from its dashes. */
function code(text: string): Markup {
  const parts = text.split(/(\s+)/).map((word) => {
    if (word.length > WHOLE) return breakable(word);
    return word.includes('-') ? html`<span class="whole">${word}</span>` : html`${word}`;
  });
  return html`${parts}`;
}

function breakable(word: string): Markup {
  const pieces = word.split(JOINTS).flatMap((piece) => piece.match(new RegExp(`.{1,${WHOLE}}`, 'gsu')) ?? []);
  return html`${pieces.map((piece, index) => (index === 0 ? html`${piece}` : html`${new Markup('<wbr>')}${piece}`))}`;
}
