/** Text that is HTML already. Whatever else is put into a page is escaped on its way in. */
export class Markup {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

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

/** Control characters have no place in a page either: a terminal's escape sequence in an error message, say. */
function escaped(text: string): string {
  return text
    .replace(/[&<>"']/g, (character) => ENTITIES[character] ?? character)
    .replace(/\p{Cc}/gu, (character) => (character === '\n' || character === '\t' ? character : '�'));
}

/** As long as an id that is made here: those stay on one line, also in a narrow column. */
const WHOLE = 26;
/** After these a name may go on in the next line, as a reader would break it. */
const JOINTS = /(?<=[-_./:=@,+])(?=[^-_./:=@,+])/;

/** Text, in which what stands between backticks is code. */
export function inline(text: string): Markup {
  const pieces = text.split('`');
  // An odd one out is a character, not the start of code.
  if (pieces.length % 2 === 0) return words(text);
  const parts = pieces.map((piece, index) =>
    index % 2 === 1 ? html`<code>${code(piece)}</code>` : words(piece),
  );
  return html`${parts}`;
}

/** Long names may break, and nothing else; what is copied out of the page is the text as it was. */
function words(text: string): Markup {
  return html`${text.split(/(\s+)/).map((word) => (word.length > WHOLE ? breakable(word) : html`${word}`))}`;
}

/** A flag must not lose its dashes to the line before: what is short enough stays whole. */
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
