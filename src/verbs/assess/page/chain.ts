import { ascending } from '../../../core/compare.ts';
import type { Interval } from '../../../core/evidence.ts';
import type { AssessedLog } from '../result.ts';
import { html, type Markup } from './markup.ts';

type State = AssessedLog['segments'][number]['state'] | keyof typeof LOSSES;

const LOSSES = {
  'stored, not known to be acknowledged': 'unknownOutcomeResolved',
  'possibly lost': 'possiblyLost',
  lost: 'lost',
} as const satisfies Readonly<Record<string, keyof AssessedLog['loss']>>;

/** Colour and hatching of each state; the legend says it in words. */
const CLASS: Readonly<Record<State, string>> = {
  active: 'active',
  sealed: 'sealed',
  trimmed: 'trimmed',
  archived: 'sealed',
  lost: 'hatch bad',
  'possibly lost': 'hatch warn',
  'stored, not known to be acknowledged': 'hatch warn',
};

/** A part without an end extends to the right edge of the figure. */
interface Part extends Interval {
  readonly name: string;
  readonly state: State;
}

/** Draws a log's chain along its positions, with the missing ranges below it. Empty for a log without segments. */
export function chainFigure(log: AssessedLog): Markup {
  if (log.segments.length === 0) return html``;
  const rows = [
    [log.chainFrom === 'register' ? 'In the MetaStore' : 'As the servers give it', listParts(log)],
    ['Missing now', listLosses(log)],
  ] as const;
  const parts = rows.flatMap(([, all]) => all);
  const positions = [...new Set(parts.flatMap(({ from, to }) => (to === undefined ? [from] : [from, to])))];
  positions.sort(ascending);
  // Each range between two positions is a column. Widths grow with the square root of the length, so that three entries
  // stay visible next to a million.
  const columns = positions.map((position, index) => {
    const length = Number((positions[index + 1] ?? position) - position);
    return `minmax(max-content, ${Math.ceil(Math.sqrt(length)) + 1}fr)`;
  });
  const columnOf = (position = positions.at(-1)) => positions.indexOf(position ?? 0n) + 2;
  const caption = 'The chain over its positions, and what is missing of it.';
  return html`<figure><div class="wide" tabindex="0"><div class="chain" role="img" aria-label="${caption}" style="grid-template-columns: max-content ${columns.join(' ')}">${[
    ...rows.flatMap(([label, all], row) => [
      ...(all.length === 0 ? [] : [html`<span style="grid-area: ${row + 1} / 1">${label}</span>`]),
      ...all.map((part) => {
        const end = part.to === undefined ? columns.length + 2 : columnOf(part.to);
        const range = part.to === undefined ? `from ${part.from} on` : `${part.from} to ${part.to}`;
        return html`<span class="part ${CLASS[part.state]}" style="grid-area: ${row + 1} / ${columnOf(part.from)} / auto / ${end}" title="${part.state}, ${range}">${part.name}${part.to === undefined ? ' →' : ''}</span>`;
      }),
    ]),
    ...positions.map(
      (position) =>
        html`<span class="position" style="grid-area: 3 / ${columnOf(position)}">${String(position)}</span>`,
    ),
  ]}</div></div><figcaption>${caption}${[...new Set(parts.map(({ state }) => state))].map(
    (state) => html` <span class="part ${CLASS[state]}">${state}</span>`,
  )}</figcaption></figure>\n`;
}

/**
 * Up to this many segments are drawn individually. In a longer chain, consecutive sealed segments in the middle are
 * merged.
 */
const MOST_PARTS = 12;
const KEPT_AT_ENDS = 4;

export function listParts({ segments }: Pick<AssessedLog, 'segments'>): Part[] {
  const parts: Part[] = [];
  let first = 0;
  for (const [i, { index, state, start: from, end: to }] of segments.entries()) {
    const isBetween = i > 1 && i < segments.length - KEPT_AT_ENDS && segments.length > MOST_PARTS;
    const before = parts.at(-1);
    const isFolded = isBetween && state === 'sealed' && before?.state === 'sealed';
    if (isFolded) parts.pop();
    else first = index;
    parts.push({
      name: isFolded ? `${first} … ${index}` : `${index}`,
      from: isFolded ? before.from : from,
      ...(to !== null && { to }),
      state,
    });
  }
  return parts;
}

function listLosses({ loss }: AssessedLog): Part[] {
  return Object.entries(LOSSES).flatMap(([state, kind]) =>
    loss[kind].map((interval) => ({ name: state, state: state as State, ...interval })),
  );
}
