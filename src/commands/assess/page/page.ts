import type { AssessedLog, Assessment } from '../../../core/findings/assessment.ts';
import { describeService } from '../../../core/findings/service.ts';
import {
  isBackupUnknown,
  isNotServing,
  isOnlyMetadataSaved,
  listSilentMembers,
  nameMetaStoreHealth,
  nameServerState,
} from '../../../core/findings/stateNames.ts';
import { versionsText } from '../../../core/restate/text.ts';
import { capital, durationText, inflect, intervals, momentText, names } from '../../../core/text.ts';
import { logPicture, takingText } from '../logText.ts';
import { nextAfterAssess } from '../text.ts';
import { chainFigure, overviewFigure } from './figures.ts';
import { html, inline, Markup, type Tone } from './markup.ts';
import { STYLE } from './style.ts';

type Cell = string | Markup;

/**
 * Renders an assessment as one self-contained HTML page for sharing. It has no scripts, and its content
 * security policy forbids external resources. It is designed for both phones and print.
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
  overviewFigure(assessment),
  section('What is wrong', findingsTable(causes.filter((one) => one.severity !== 'info'))),
  section('What to do next', nextStep(assessment)),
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

/** Each step depends on the result of the previous one, so the page gives only the first. */
function nextStep(assessment: Assessment): Markup {
  return html`<p>${inline(capital(nextAfterAssess(assessment)))}</p>\n`;
}

const HEALTH = { ok: 'good', degraded: 'warn', lost: 'bad' } as const;

function partsTable(assessment: Assessment): Markup {
  const { metaStore, logServers } = assessment;
  const { kind, health, problem, registers } = metaStore;
  const silent = listSilentMembers(metaStore);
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
      [
        'MetaStore',
        pill(HEALTH[health], nameMetaStoreHealth(assessment)),
        about.filter((one) => one !== '').join('; '),
      ],
      [
        'LogServers',
        answering === logServers.length ? pill('good', 'ok') : pill('warn', 'attention'),
        `${answering} of ${logServers.length} are reachable and in the current generation`,
      ],
      ['Backup', ...backupCells(assessment)],
    ],
  );
}

function backupCells(assessment: Assessment): Cell[] {
  const { lastVersion, behind, ageSeconds } = assessment.backup;
  if (isBackupUnknown(assessment)) return [pill('warn', 'unknown'), 'The repository could not be read.'];
  if (lastVersion === null && isNotServing(assessment))
    return [pill('quiet', 'not examined'), 'The backups are examined once the cluster serves its logs.'];
  if (lastVersion === null) return [pill('quiet', 'none'), 'No snapshot of a chain was found.'];
  const age = ageSeconds === null ? '' : `, ${durationText(ageSeconds * 1_000)} old`;
  if (isOnlyMetadataSaved(assessment))
    return [
      pill('warn', 'only metadata'),
      `version ${lastVersion}${age}. A total loss would cost every entry.`,
    ];
  return behind !== null && behind > 0
    ? [pill('warn', 'behind'), `version ${lastVersion}${age}, ${behind} behind`]
    : [pill('good', 'ok'), `version ${lastVersion}${age}`];
}

/** Lists only the servers that have a problem. */
function serversTable({ logServers }: Assessment): Markup {
  return table(
    ['Server', 'State', 'Where', 'Detail'],
    logServers
      .filter(({ state }) => state !== 'ok' && state !== 'retired')
      .map((server) => [
        server.id,
        pill('warn', nameServerState(server)),
        server.location,
        server.detail ?? '',
      ]),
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

function logSection(log: AssessedLog, assessment: Assessment): Markup {
  const tail =
    log.tail === null
      ? 'Its tail is not known.'
      : `Its tail is ${log.tailKind === 'lowerBound' ? 'at least ' : ''}${log.tail}.`;
  return section(
    `Log ${log.logId}`,
    html`<p class="note ${log.writable ? 'good' : 'bad'}">${inline(`It ${takingText(log)}. ${tail}`)}</p>\n`,
    chainFigure(logPicture(log, assessment)),
    html`<ul>${marginItems(log).map(item)}</ul>\n`,
  );
}

function marginItems(log: AssessedLog): string[] {
  const { loss, unsealableAfterLossOf: after, ifMetaStoreLost: rebuilt } = log;
  const last = log.segments.at(-1);
  const single = [...after.servers, ...after.zones.map((zone) => `zone ${zone}`)];
  return [
    last === undefined ? '' : marginText(last),
    single.length > 0 ? `The loss of any one of these would make it unsealable: ${single.join(', ')}.` : '',
    loss.lost.length > 0 ? `Lost: ${intervals(loss.lost)}.` : '',
    loss.possiblyLost.length > 0 ? `Unknown to the reachable servers: ${intervals(loss.possiblyLost)}.` : '',
    `If the MetaStore were rebuilt from the servers that are reachable now: ${rebuilt.verdict}. ` +
      `${rebuilt.problems.join(' ')}`,
  ].filter((one) => one !== '');
}

function marginText({ sealable, lossesUntilUnsealable: losses }: AssessedLog['segments'][number]): string {
  if (!sealable) return 'The last segment cannot be sealed with the reachable servers.';
  if (losses === null) return 'No loss of servers can make the last segment unsealable.';
  return `${losses} more ${inflect(losses, 'loss')} of servers would make the last segment unsealable.`;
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
