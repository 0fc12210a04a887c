import { fractionOf, MARKS, marksIn, type Part, type Picture } from '../../../cli/picture/picture.ts';
import { grouped } from '../../../core/compare.ts';
import type { AssessedServer, Assessment } from '../../../core/findings/assessment.ts';
import {
  isBackupUnknown,
  isNotServing,
  isOnlyMetadataSaved,
  nameMemberState,
  nameMetaStoreHealth,
  nameServerState,
} from '../../../core/findings/stateNames.ts';
import { durationText, interval } from '../../../core/text.ts';
import { html, inline, type Markup, type Tone } from './markup.ts';

const SERVER_TONES: Readonly<Record<AssessedServer['state'], Tone>> = {
  ok: 'good',
  unreachable: 'bad',
  foreign: 'bad',
  stale: 'warn',
  unadmitted: 'warn',
  waiting: 'warn',
  retired: 'quiet',
};

/** Draws the whole cluster: its servers by zone, the MetaStore with its members, and the backup. */
export function overviewFigure(assessment: Assessment): Markup {
  const caption = 'The servers by zone, the MetaStore and the backup.';
  return html`<figure aria-label="${caption}"><div class="boxes">${zoneBoxes(assessment)}</div><div class="boxes">${[
    metaStoreBox(assessment),
    isBackupUnknown(assessment) ? box('warn', 'Backup: unknown', []) : backupBox(assessment),
  ]}</div></figure>\n`;
}

function zoneBoxes({ logServers }: Assessment): Markup[] {
  // A location is `region/zone/rack`, or a prefix of that.
  const zones = grouped(logServers, (one) => one.location.split('/').slice(0, 2).filter(Boolean).join('/'));
  return [...zones].map(([zone, servers]) => {
    const inService = servers.filter(({ state }) => state !== 'retired');
    const working = inService.filter(({ state }) => state === 'ok').length;
    const tone = working === inService.length ? 'good' : working === 0 ? 'bad' : 'warn';
    const chips = servers.map((server) =>
      chip(SERVER_TONES[server.state], server.id, nameServerState(server)),
    );
    return box(tone, zone === '' ? 'LogServers' : `Zone ${zone}`, chips);
  });
}

function metaStoreBox(assessment: Assessment): Markup {
  const { metaStore } = assessment;
  const { kind, health, members } = metaStore;
  const tone = ({ ok: 'good', degraded: 'warn', lost: 'bad' } as const)[health];
  // A member of a lost MetaStore may be running with no data, so it must not look healthy.
  const running: Tone = health === 'lost' ? 'quiet' : 'good';
  const chips = members.map((member) =>
    chip(member.state === 'ok' ? running : 'bad', member.id, nameMemberState(member, metaStore)),
  );
  return box(tone, `MetaStore (${kind}): ${nameMetaStoreHealth(assessment)}`, chips);
}

function backupBox(assessment: Assessment): Markup {
  const {
    backup: { lastVersion, behind, ageSeconds },
    restorePoint,
  } = assessment;
  if (lastVersion === null)
    return box('quiet', `Backup: ${isNotServing(assessment) ? 'not examined' : 'none found'}`, []);
  const tone = behind !== null && behind > 0 ? 'warn' : 'good';
  const age = (seconds: number | null): string =>
    seconds === null ? 'age unknown' : `${durationText(seconds * 1_000)} old`;
  const chips = [chip(tone, `version ${lastVersion}`, age(ageSeconds))];
  if (restorePoint?.problems?.length) chips.push(chip('bad', 'restore point', 'damaged'));
  else if (restorePoint)
    chips.push(
      chip('good', 'restore point', age(restorePoint.isDatedInFuture ? null : restorePoint.ageSeconds)),
    );
  if (isOnlyMetadataSaved(assessment)) return box('warn', 'Backup: only metadata', chips);
  return box(tone, tone === 'warn' ? `Backup: ${behind} behind` : 'Backup', chips);
}

function box(tone: Tone, title: string, chips: readonly Markup[]): Markup {
  return html`<div class="box ${tone}"><h3>${inline(title)}</h3>${chips}</div>`;
}

function chip(tone: Tone, name: string, state: string): Markup {
  return html`<span class="chip ${tone}"><b>${inline(name)}</b> ${state}</span>`;
}

/**
 * The share of the width that the scale takes. The rest stands for everything past the last known position.
 */
const SCALE_PERCENT = 92;
/** Shorter segments are drawn together with their neighbours, because they would be too narrow to see. */
const LEAST_PERCENT = 1.5;
/** The width of one digit of a position's label on the narrowest screen, in percent. */
const PERCENT_PER_DIGIT = 3.5;

/**
 * Draws a log to scale: its segments, the copies on each server, the reach of the backup, and the missing
 * positions.
 */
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

/**
 * Groups the segments into blocks that are wide enough to see. The last segment always has a block of its
 * own.
 */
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
