import { fractionOf, MARKS, marksIn, type Part, type Picture } from '../../../plans/picture/picture.ts';
import { interval } from '../../../plans/text.ts';
import { html, type Markup } from './markup.ts';

/** The share of the width that the scale takes. The rest stands for everything past the last known position. */
const SCALE_PERCENT = 92;
/** Shorter segments are drawn together with their neighbours, because they would be too narrow to see. */
const LEAST_PERCENT = 1.5;
/** The width of one digit of a position's label on the narrowest screen, in percent. */
const PERCENT_PER_DIGIT = 3.5;

/** Draws a log to scale: its segments, the copies on each server, the reach of the backup, and the missing positions. */
export function chainFigure(picture: Picture | undefined): Markup {
  if (picture === undefined) return html``;
  const caption = 'The segments of the log and their copies, drawn to scale.';
  const rows = [
    track('position', positionLabels(picture)),
    track('segment', segmentBlocks(picture)),
    ...picture.rows.map(({ label, parts }) =>
      track(
        label,
        parts.map((part) => partBlock(picture, part)),
      ),
    ),
  ];
  const legend = marksIn(picture).map(
    (mark) => html` <span class="key"><i class="${mark}"></i>${MARKS[mark]}</span>`,
  );
  return html`<figure><div class="chain" role="img" aria-label="${caption}">${rows}</div><figcaption>${caption}${legend}</figcaption></figure>\n`;
}

function track(label: string, content: readonly Markup[]): Markup {
  return html`<span class="label">${label}</span><div class="track">${content}</div>`;
}

function percentOf(picture: Picture, position: bigint): number {
  return fractionOf(picture, position) * SCALE_PERCENT;
}

function placed(left: number, right: number): string {
  return `left: ${left.toFixed(2)}%; width: ${(right - left).toFixed(2)}%`;
}

function positionLabels(picture: Picture): Markup[] {
  const { from, to, isTailKnown, segments } = picture;
  if (to === from) return [html`<b>${isTailKnown ? `${from} (empty)` : `${from} (tail unknown)`}</b>`];
  const end = isTailKnown ? `${to}` : `${to}+`;
  const width = (text: string): number => (text.length + 1) * PERCENT_PER_DIGIT;
  const labels = [html`<b>${String(from)}</b>`];
  let free = width(`${from}`);
  for (const { start } of segments) {
    const left = percentOf(picture, start);
    if (left < free || left + width(`${start}`) > SCALE_PERCENT - width(end)) continue;
    labels.push(html`<b style="left: ${left.toFixed(2)}%">${String(start)}</b>`);
    free = left + width(`${start}`);
  }
  return [...labels, html`<b style="right: ${100 - SCALE_PERCENT}%">${end}</b>`];
}

interface Block {
  readonly first: number;
  readonly last: number;
  readonly left: number;
  readonly right: number;
}

/** Groups the segments into blocks that are wide enough to see. The last segment always has a block of its own. */
export function listBlocks(picture: Picture): Block[] {
  const blocks: Block[] = [];
  picture.segments.forEach(({ index, start }, i) => {
    const next = picture.segments[i + 1];
    const left = percentOf(picture, start);
    const right = next === undefined ? 100 : percentOf(picture, next.start);
    const previous = blocks.at(-1);
    const isNarrow = previous !== undefined && previous.right - previous.left < LEAST_PERCENT;
    if (isNarrow && next !== undefined && right - left < LEAST_PERCENT)
      blocks[blocks.length - 1] = { ...previous, last: index, right };
    else blocks.push({ first: index, last: index, left, right });
  });
  return blocks;
}

function segmentBlocks(picture: Picture): Markup[] {
  return listBlocks(picture).map(({ first, last, left, right }, i, all) => {
    const name = first === last ? `${first}` : `${first} to ${last}`;
    const state = i < all.length - 1 ? 'sealed' : picture.isWritable ? 'active' : 'stopped';
    const label = right - left >= name.length * PERCENT_PER_DIGIT ? name : '';
    const suffix = { sealed: '', active: ' →', stopped: ' ■' }[state];
    return html`<i class="${state}" style="${placed(left, right)}" title="segment ${name}, ${state}">${label}${suffix}</i>`;
  });
}

function partBlock(picture: Picture, part: Part): Markup {
  const { from, to, mark } = part;
  if (to !== undefined && (to <= picture.from || to === from)) return html``;
  const right = to === undefined ? 100 : percentOf(picture, to);
  return html`<i class="${mark}" style="${placed(percentOf(picture, from), right)}" title="${MARKS[mark]}, ${interval(part)}"></i>`;
}
