import { grouped } from '../../../core/compare.ts';
import { durationText } from '../../../core/text.ts';
import type { AssessedServer, Assessment } from '../result.ts';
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
    backupBox(assessment),
  ]}</div></figure>\n`;
}

function zoneBoxes({ logServers }: Assessment): Markup[] {
  // A location is `region/zone/rack`, or a prefix of that.
  const zones = grouped(logServers, (one) => one.location.split('/').slice(0, 2).filter(Boolean).join('/'));
  return [...zones].map(([zone, servers]) => {
    const inService = servers.filter(({ state }) => state !== 'retired');
    const working = inService.filter(({ state }) => state === 'ok').length;
    const tone = working === inService.length ? 'good' : working === 0 ? 'bad' : 'warn';
    const chips = servers.map(({ id, state }) => chip(SERVER_TONES[state], id, state));
    return box(tone, zone === '' ? 'LogServers' : `Zone ${zone}`, chips);
  });
}

function metaStoreBox({ metaStore: { kind, health, members } }: Assessment): Markup {
  const tone = ({ ok: 'good', degraded: 'warn', lost: 'bad' } as const)[health];
  // A member of a lost MetaStore may be running with no data, so it must not look healthy.
  const running: Tone = health === 'lost' ? 'quiet' : 'good';
  const chips = members.map(({ id, state }) =>
    state === 'unreachable' ? chip('bad', id, state) : chip(running, id, 'reachable'),
  );
  return box(tone, `MetaStore (${kind}): ${health}`, chips);
}

function backupBox({ backup: { lastVersion, behind, ageSeconds }, restorePoint }: Assessment): Markup {
  if (lastVersion === null) return box('quiet', 'Backup: none found', []);
  const tone = behind !== null && behind > 0 ? 'warn' : 'good';
  const age = (seconds: number | null): string =>
    seconds === null ? 'age unknown' : `${durationText(seconds * 1_000)} old`;
  const chips = [chip(tone, `version ${lastVersion}`, age(ageSeconds))];
  if (restorePoint?.problems?.length) chips.push(chip('bad', 'restore point', 'damaged'));
  else if (restorePoint) chips.push(chip('good', 'restore point', age(restorePoint.ageSeconds)));
  return box(tone, tone === 'warn' ? `Backup: ${behind} behind` : 'Backup', chips);
}

function box(tone: Tone, title: string, chips: readonly Markup[]): Markup {
  return html`<div class="box ${tone}"><h3>${inline(title)}</h3>${chips}</div>`;
}

function chip(tone: Tone, name: string, state: string): Markup {
  return html`<span class="chip ${tone}"><b>${inline(name)}</b> ${state}</span>`;
}
