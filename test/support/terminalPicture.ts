/** Draws the text of a terminal as an SVG image. */

const FONT_SIZE = 14;
/** Monospaced fonts are about 0.6 times as wide as they are high. */
const COLUMN_WIDTH = 8.45;
const LINE_HEIGHT = 19;
const MARGIN = 18;

const COLOURS: Readonly<Record<number, string>> = {
  31: '#f47067',
  32: '#6bc46d',
  33: '#daaa3f',
  34: '#6cb6ff',
  35: '#dcbdfb',
  36: '#56d4dd',
  90: '#909dab',
};

/** Matches an escape code that selects a style, and captures its numbers. */
const STYLE_CODE = new RegExp(`${String.fromCharCode(27)}\\[([\\d;]*)m`);

interface Style {
  readonly colour?: string | undefined;
  readonly weight?: 'bold' | 'faint' | undefined;
}

export function drawTerminal(text: string, columns: number): string {
  const lines = text.split('\n');
  const width = Math.ceil(columns * COLUMN_WIDTH) + 2 * MARGIN;
  const height = lines.length * LINE_HEIGHT + 2 * MARGIN;
  // A style stays in force across the end of a line.
  let style: Style = {};
  const drawn = lines.map((line, row) => {
    let spans = '';
    for (const [index, part] of line.split(STYLE_CODE).entries()) {
      if (index % 2 === 1) style = part.split(';').map(Number).reduce(applyCode, style);
      else spans += drawSpan(part, style);
    }
    return `<text x="${MARGIN}" y="${MARGIN + FONT_SIZE + row * LINE_HEIGHT}" xml:space="preserve">${spans}</text>`;
  });
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}">`,
    '<title>A terminal session</title>',
    '<rect width="100%" height="100%" rx="8" fill="#1c2128"/>',
    `<g fill="#d1d7e0" font-size="${FONT_SIZE}" font-family="Menlo, Consolas, 'DejaVu Sans Mono', monospace">`,
    ...drawn,
    '</g>',
    '</svg>\n',
  ].join('\n');
}

function applyCode(style: Style, code: number): Style {
  if (code === 0) return {};
  if (code === 1) return { ...style, weight: 'bold' };
  if (code === 2) return { ...style, weight: 'faint' };
  if (code === 22) return { ...style, weight: undefined };
  return code === 39 || code in COLOURS ? { ...style, colour: COLOURS[code] } : style;
}

function drawSpan(text: string, { colour, weight }: Style): string {
  const escaped = text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');
  let attributes = colour === undefined ? '' : ` fill="${colour}"`;
  if (weight === 'bold') attributes += ' font-weight="bold"';
  if (weight === 'faint') attributes += ' fill-opacity="0.65"';
  return attributes === '' || text === '' ? escaped : `<tspan${attributes}>${escaped}</tspan>`;
}
