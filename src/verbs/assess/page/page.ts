import { durationText, momentText } from '../../../cli/text.ts';
import { describeService } from '../../../core/findings/service.ts';
import { intervals, names, versionsText } from '../../../plans/text.ts';
import { takingText } from '../logText.ts';
import type { AssessedLog, Assessment } from '../result.ts';
import { chainFigure } from './chain.ts';
import { html, inline, Markup } from './markup.ts';

type Tone = 'good' | 'warn' | 'bad' | 'quiet';
type Cell = string | Markup;

/**
 * Renders an assessment as one self-contained HTML page for sharing. It has no scripts, and its content security policy
 * forbids external resources. It is designed for both phones and print.
 */
export function assessmentPage(assessment: Assessment): string {
  const { cluster, takenAt, causes, logs } = assessment;
  const { tone, word } = decideVerdict(assessment);
  const title = `Assessment of ${cluster.name}`;
  const info = {
    Cluster: `${cluster.name} (${cluster.id})`,
    Taken: momentText(takenAt),
    Generation: cluster.generation === null ? 'not known' : String(cluster.generation.number),
  };
  return html`<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; img-src data:">
<meta name="color-scheme" content="light dark">
<link rel="icon" href="data:,">
<title>${title}</title>
<style>${new Markup(STYLE)}</style>
</head>
<body>
<main>
<header class="${tone}">
<h1>${inline(title)}</h1>
<p class="verdict"><strong class="word">${word}</strong> <span>${inline(describeService(assessment))}</span></p>
<dl>${Object.entries(info).map(([name, value]) => html`<div><dt>${name}</dt><dd>${inline(value)}</dd></div>`)}</dl>
</header>
${[
  section('What is wrong', findingsTable(causes.filter((one) => one.severity !== 'info'))),
  section('What to do next', nextSteps(assessment)),
  section(
    'The cluster',
    partsTable(assessment),
    serversTable(assessment),
    nodesTable(assessment),
    partitionsTable(assessment),
  ),
  ...logs.map((log) => logSection(log, assessment)),
  section('Also noted', findingsTable(causes.filter((one) => one.severity === 'info'))),
]}
</main>
</body>
</html>
`.text;
}

function decideVerdict({ verdict, causes }: Assessment): { readonly tone: Tone; readonly word: string } {
  if (verdict === 'ok') return { tone: 'good', word: 'OK' };
  if (verdict === 'unreachable') return { tone: 'bad', word: 'UNKNOWN' };
  const isCritical = causes.some((one) => one.severity === 'critical');
  return isCritical ? { tone: 'bad', word: 'CRITICAL' } : { tone: 'warn', word: 'ATTENTION' };
}

const SEVERITY = { critical: 'bad', warning: 'warn', info: 'quiet' } as const;

function findingsTable(causes: Assessment['causes']): Markup {
  return table(
    ['Severity', 'Code', 'What was found', 'Playbook'],
    causes.map(({ severity, code, message, playbook }) => [
      pill(SEVERITY[severity], severity),
      `\`${code}\``,
      message,
      playbook === null ? '' : `\`${playbook}\``,
    ]),
  );
}

function nextSteps({ causes, verdict }: Assessment): Markup {
  if (verdict === 'ok') return html`<p>Nothing to do.</p>\n`;
  const commands = causes.flatMap(({ next, severity }) =>
    next === null || severity === 'info' ? [] : [`\`${next}\``],
  );
  const steps = commands.length === 0 ? ['Bring back the servers named above, and assess again.'] : commands;
  return html`<ol>${[...new Set(steps)].map(item)}</ol>\n`;
}

const HEALTH = { ok: 'good', degraded: 'warn', lost: 'bad' } as const;

function partsTable({ metaStore, logServers, backup }: Assessment): Markup {
  const { kind, health, members, problem, registers } = metaStore;
  const silent = members.filter((one) => one.state === 'unreachable').map((one) => one.id);
  const answering = logServers.filter((one) => one.state === 'ok').length;
  const about = [
    kind,
    silent.length > 0 ? `without ${names(silent)}` : '',
    problem ?? '',
    versionsText(registers ?? {}),
  ];
  return table(
    ['Part', 'State', ''],
    [
      ['MetaStore', pill(HEALTH[health], health), about.filter((one) => one !== '').join('; ')],
      [
        'LogServers',
        answering === logServers.length ? pill('good', 'ok') : pill('warn', 'attention'),
        `${answering} of ${logServers.length} answer and stand under the current generation`,
      ],
      ['Backup', ...backupCells(backup)],
    ],
  );
}

function backupCells({ lastVersion, behind, ageSeconds }: Assessment['backup']): Cell[] {
  if (lastVersion === null) return [pill('quiet', 'none'), 'No snapshot of a chain was found.'];
  const age = ageSeconds === null ? '' : `, ${durationText(ageSeconds * 1_000)} old`;
  return behind !== null && behind > 0
    ? [pill('warn', 'behind'), `version ${lastVersion}${age}, ${behind} behind`]
    : [pill('good', 'ok'), `version ${lastVersion}${age}`];
}

/** Lists only the servers that have a problem. */
function serversTable({ logServers }: Assessment): Markup {
  return table(
    ['Server', 'State', 'Where', 'Detail'],
    logServers.flatMap(({ id, state, location, detail = '' }) =>
      state === 'ok' || state === 'retired' ? [] : [[id, pill('warn', state), location, detail]],
    ),
  );
}

/** Lists Restate nodes, with the ids that Restate's tools use and the registers that each has cached. */
function nodesTable({ logServers }: Assessment): Markup {
  return table(
    ['Node', 'Id', 'Storage', 'Where', 'Remembers'],
    logServers.flatMap(({ id, state, node }) => {
      if (node === undefined) return [];
      const nothing = state === 'unreachable' ? 'not known' : 'nothing';
      const remembers = versionsText(node.remembers) || nothing;
      return [[id, node.id ?? 'not known', node.storage ?? '', node.address, remembers]];
    }),
  );
}

function partitionsTable({ partitions = [] }: Assessment): Markup {
  return table(
    ['Partition', 'Led by', 'On', 'Answers calls', 'Broken'],
    partitions.map(({ id, leader, replicas, answers, broken }) => [
      String(id),
      leader ?? pill('bad', 'nobody'),
      replicas.join(', '),
      answers === 'no' ? pill('bad', 'no') : (answers ?? 'not asked'),
      broken.length === 0 ? '' : pill('bad', broken.join('; ')),
    ]),
  );
}

function logSection(log: AssessedLog, { logServers }: Assessment): Markup {
  const tail =
    log.tail === null
      ? 'Its tail is not known.'
      : `Its tail is ${log.tailKind === 'lowerBound' ? 'at least ' : ''}${log.tail}.`;
  return section(
    `Log ${log.logId}`,
    html`<p class="note ${log.writable ? 'good' : 'bad'}">${inline(`It ${takingText(log)}. ${tail}`)}</p>\n`,
    chainFigure(log),
    copiesTable(log, logServers),
    html`<ul>${marginItems(log).map(item)}</ul>\n`,
  );
}

/** For a long chain, the table of copies shows only this many of the newest segments. */
const MOST_SEGMENTS = 12;

function copiesTable({ segments }: AssessedLog, servers: Assessment['logServers']): Markup {
  const shown = segments.slice(-MOST_SEGMENTS);
  if (shown.length === 0) return html``;
  const copyOn = (server: string, { nodeset, responders, laterCopies }: AssessedLog['segments'][number]) => {
    if (responders.includes(server) || laterCopies?.includes(server)) return pill('good', 'copy');
    return nodeset.includes(server) ? pill('bad', 'not seen') : '';
  };
  return table(
    ['Server', 'Where', ...shown.map(({ index }) => `Segment ${index}`)],
    servers.map(({ id, location }) => [id, location, ...shown.map((segment) => copyOn(id, segment))]),
  );
}

function marginItems(log: AssessedLog): string[] {
  const { loss, unsealableAfterLossOf: after, ifMetaStoreLost: rebuilt } = log;
  const last = log.segments.at(-1);
  const single = [...after.servers, ...after.zones.map((zone) => `zone ${zone}`)];
  return [
    last === undefined ? '' : marginText(last),
    single.length > 0 ? `The loss of any one of these would make it so: ${single.join(', ')}.` : '',
    loss.lost.length > 0 ? `Lost: ${intervals(loss.lost)}.` : '',
    loss.possiblyLost.length > 0 ? `Not known from what answers: ${intervals(loss.possiblyLost)}.` : '',
    `If the MetaStore were rebuilt from what answers now: ${rebuilt.verdict}. ${rebuilt.problems.join(' ')}`,
  ].filter((one) => one !== '');
}

function marginText({ sealable, lossesUntilUnsealable: losses }: AssessedLog['segments'][number]): string {
  if (!sealable) return 'The last segment cannot be sealed with those who answer.';
  if (losses === null) return 'No loss of servers can make the last segment unsealable.';
  return `${losses} more ${losses === 1 ? 'loss' : 'losses'} of servers would make the last segment unsealable.`;
}

/** A section without content is omitted. */
function section(title: string, ...content: readonly Markup[]): Markup {
  if (content.every(({ text }) => text === '')) return html``;
  return html`<section>\n<h2>${inline(title)}</h2>\n${content}</section>\n`;
}

function table(head: readonly string[], rows: readonly (readonly Cell[])[]): Markup {
  if (rows.length === 0) return html``;
  const cells = (row: readonly Cell[]) =>
    row.map(
      (cell, index) =>
        html`<td data-label="${head[index] ?? ''}">${typeof cell === 'string' ? inline(cell) : cell}</td>`,
    );
  return html`<div class="wide"><table>
<thead><tr>${head.map((title) => html`<th scope="col">${inline(title)}</th>`)}</tr></thead>
<tbody>${rows.map((row) => html`<tr>${cells(row)}</tr>\n`)}</tbody>
</table></div>
`;
}

function item(text: string): Markup {
  return html`<li>${inline(text)}</li>`;
}

function pill(tone: Tone, text: string): Markup {
  return html`<span class="pill ${tone}">${inline(text)}</span>`;
}

/** The page's stylesheet. Colour never carries information alone: words and hatching repeat it. */
const STYLE = `
:root {
  --paper: #fbfbfa; --card: #ffffff; --ink: #1c2126; --soft: #5a646e; --line: #dfe2e6; --code: #f1f2f4;
  --good: #1a7f4b; --good-wash: #e4f4ea; --warn: #8a5a00; --warn-wash: #fdf1d8; --bad: #b3261e; --bad-wash: #fce8e6;
  --quiet: #5a646e; --quiet-wash: #eceef1; --sealed: #8fa8c8; --active: #4ba97a; --trimmed: #c9ced4;
  --on-fill: #10161c;
}
@media (prefers-color-scheme: dark) {
  :root {
    --paper: #14181c; --card: #1b2026; --ink: #e6e9ec; --soft: #9aa5b0; --line: #323a43; --code: #242b32;
    --good: #6fd19b; --good-wash: #16331f; --warn: #f0c063; --warn-wash: #382b0c; --bad: #ff8f86; --bad-wash: #431a17;
    --quiet: #9aa5b0; --quiet-wash: #2a313a; --sealed: #5f7fa8; --active: #3f9468; --trimmed: #4a535d;
    --on-fill: #ffffff;
  }
}
* { box-sizing: border-box; }
body { margin: 0; background: var(--paper); color: var(--ink); font: 16px/1.55 system-ui, -apple-system, "Segoe UI", Roboto, "Liberation Sans", Arial, sans-serif; }
main { max-width: 60rem; margin: 0 auto; padding: 2rem 1.25rem 4rem; }
header { background: var(--card); border: 1px solid var(--line); border-left: .4rem solid var(--quiet); border-radius: .5rem; padding: 1.25rem 1.5rem; }
header.good { border-left-color: var(--good); } header.warn { border-left-color: var(--warn); } header.bad { border-left-color: var(--bad); }
h1 { font-size: 1.5rem; line-height: 1.25; margin: 0 0 .5rem; }
h1, h2, p, li, figcaption { overflow-wrap: break-word; }
h2 { font-size: 1.15rem; margin: 2.25rem 0 .75rem; padding-bottom: .3rem; border-bottom: 1px solid var(--line); }
p { margin: .6rem 0; } ul, ol { padding-left: 1.4rem; margin: .6rem 0; } li { margin: .25rem 0; }
.verdict { font-size: 1.05rem; }
.word, .pill { display: inline-block; border-radius: .3rem; padding: .05rem .5rem; font-weight: 600; white-space: nowrap; background: var(--quiet-wash); color: var(--quiet); }
.pill { font-size: .85rem; } .pill:has(wbr), .word:has(wbr) { white-space: normal; }
.good .word, .pill.good { background: var(--good-wash); color: var(--good); }
.warn .word, .pill.warn { background: var(--warn-wash); color: var(--warn); }
.bad .word, .pill.bad { background: var(--bad-wash); color: var(--bad); }
dl { display: grid; grid-template-columns: repeat(auto-fit, minmax(15rem, 1fr)); gap: .6rem 1.5rem; margin: 1rem 0 0; }
dt { color: var(--soft); font-size: .8rem; } dd { margin: 0; } dt, dd { overflow-wrap: anywhere; }
.note { border-left: .25rem solid var(--quiet); background: var(--quiet-wash); border-radius: 0 .3rem .3rem 0; padding: .5rem .9rem; }
.note.good { border-color: var(--good); background: var(--good-wash); } .note.warn { border-color: var(--warn); background: var(--warn-wash); } .note.bad { border-color: var(--bad); background: var(--bad-wash); }
code, pre { font-family: ui-monospace, "SF Mono", Menlo, Consolas, "Liberation Mono", monospace; font-size: .87em; }
code { background: var(--code); border-radius: .25rem; padding: .1em .3em; overflow-wrap: anywhere; }
pre { background: var(--code); border-radius: .4rem; padding: .9rem 1rem; overflow-x: auto; line-height: 1.45; } pre code { background: none; padding: 0; overflow-wrap: normal; }
.wide { overflow-x: auto; margin: .75rem 0; }
table { border-collapse: collapse; width: 100%; font-size: .93rem; }
th { text-align: left; color: var(--soft); font-weight: 600; font-size: .8rem; } th, td { padding: .45rem .75rem .45rem 0; border-bottom: 1px solid var(--line); vertical-align: top; }
td, td code { overflow-wrap: break-word; } .whole { white-space: nowrap; } td:last-child { padding-right: 0; }
figure { margin: 1rem 0; background: var(--card); border: 1px solid var(--line); border-radius: .5rem; padding: .75rem 1rem; break-inside: avoid; }
figcaption { color: var(--soft); font-size: .85rem; line-height: 2; }
.chain { display: grid; gap: .35rem 0; min-width: 34rem; align-items: center; font-size: .8rem; line-height: 1.3; } .chain > :not(.part) { color: var(--soft); padding-right: 1rem; }
.part { border: 1px solid var(--card); border-radius: .2rem; padding: .2rem .4rem; text-align: center; white-space: nowrap; font-weight: 600; color: var(--on-fill); }
.part.sealed { background: var(--sealed); } .part.active { background: var(--active); } .part.trimmed { background: var(--trimmed); }
.part.hatch { --wash: var(--warn-wash); color: var(--ink); background: repeating-linear-gradient(135deg, var(--wash) 0 .5rem, var(--tone) .5rem .6rem); --tone: var(--warn); text-shadow: 0 0 .2rem var(--card), 0 0 .2rem var(--card), 0 0 .2rem var(--card); }
.part.bad { --wash: var(--bad-wash); --tone: var(--bad); }
@media (max-width: 40rem) {
  body { font-size: 15px; } main { padding: 1rem .75rem 3rem; } header { padding: 1rem; }
  table, tbody, tr, td { display: block; width: 100%; } thead { display: none; }
  tr { border-bottom: 1px solid var(--line); padding: .5rem 0; } td { border: 0; padding: .1rem 0; }
  td:empty { display: none; } td:not([data-label=""])::before { content: attr(data-label); color: var(--soft); font-size: .8rem; display: block; } td, td code { overflow-wrap: anywhere; }
}
@media print {
  :root { --paper: #fff; --card: #fff; --ink: #000; --soft: #444; --line: #bbb; --code: #f4f4f4;
    --good: #14633a; --good-wash: #e4f4ea; --warn: #6b4600; --warn-wash: #fdf1d8; --bad: #8c1d18; --bad-wash: #fce8e6;
    --quiet: #444; --quiet-wash: #eee; --sealed: #8fa8c8; --active: #4ba97a; --trimmed: #c9ced4; --on-fill: #10161c; color-scheme: light; }
  * { -webkit-print-color-adjust: exact; print-color-adjust: exact; }
  @page { margin: 16mm 14mm; }
  body { font-size: 10.5pt; } main { max-width: none; padding: 0; }
  h2 { break-after: avoid; } tr, figure, .note, header { break-inside: avoid; } pre { white-space: pre-wrap; } .chain { min-width: 0; } .wide { overflow: visible; }
}
`;
