import { describeLosses } from '../../core/placement/losses.ts';
import type { PlacedLogletReport, PlaceReport } from '../../core/placement/members.ts';
import type { NotSurvived } from '../../core/placement/report.ts';
import { fatalText } from '../../core/placement/text.ts';
import { byName, capital, folded, inflect, plural } from '../../core/text.ts';
import { byLogs, MOST_IN_FULL } from '../../plans/text.ts';

/**
 * Formats the report of which losses are survived. If `--lose` was given, it shows the outcome of that loss.
 */
export function placeText(report: PlaceReport, isVerbose = false): string {
  const { cluster, asked, logs, newLoglet, problems, notSurvived } = report;
  const question = asked.length === 0 ? '' : `, without ${describeLosses(asked)}`;
  const isAsked = asked.length > 0;
  const isBrief = !isVerbose && logs.length > MOST_IN_FULL;
  return [
    `${cluster.name}${question}`,
    ...metaStoreText(report),
    ...(logs.length === 0 && newLoglet !== null ? [`A new loglet: ${logletText(newLoglet, isAsked)}`] : []),
    ...(isBrief
      ? byLogs(logs.map((log) => ({ logId: log.logId, text: `${logletText(log, isAsked)}${riskText(log)}` })))
      : logs.map((log) => `Log ${log.logId}: ${logletText(log, isAsked)}`)),
    ...(isBrief ? [] : logs.flatMap(risksText)),
    ...problems.flatMap((problem) => folded(problem, '  WARN ')),
    ...together(notSurvived, isBrief).flatMap((text) => folded(text, '  NOT SURVIVED ')),
    '',
    endText(report),
  ].join('\n');
}

function risksText({ logId, segmentsAtRisk }: PlaceReport['logs'][number]): string[] {
  return segmentsAtRisk.map(
    ({ index, start, end }) =>
      `  Log ${logId}, segment ${index} (${start} to ${end}): ` +
      'no copy that its durability policy guarantees would survive',
  );
}

function riskText({ segmentsAtRisk: { length } }: PlaceReport['logs'][number]): string {
  return length === 0
    ? ''
    : `\n  ${plural(length, 'earlier segment')} would have no copy that ${inflect(length, 'its', 'their')} durability policy guarantees`;
}

function metaStoreText({ metaStore }: PlaceReport): string[] {
  const { kind, members, fatal, quorum } = metaStore;
  const names = members.map(({ name, location, exists }) =>
    [exists ? name : `(${name})`, location].filter((part) => part !== null).join(' in '),
  );
  const answer = { kept: 'keeps its majority', lost: 'LOSES ITS MAJORITY', unknown: 'MAJORITY UNKNOWN' };
  return [
    `MetaStore ${kind}: ${names.join(', ')}`,
    quorum === null ? `  loses its majority with the loss of: ${fatalText(fatal)}` : `  ${answer[quorum]}`,
  ];
}

const APPENDS = {
  'go on': 'continue',
  'go on after a reconfiguration': 'continue after a reconfiguration',
  stop: 'STOP',
} as const;

function logletText(log: PlacedLogletReport, isAsked: boolean): string {
  const { durability, nodeset, outcome, fatalForData, fatalForAppends } = log;
  const members = [...nodeset].sort((a, b) => byName(a.serverId, b.serverId));
  const where = members.map(({ serverId, location }) => `${serverId} in ${location}`).join(', ');
  const what =
    !isAsked || outcome === null
      ? [
          'acknowledged entries may be lost, and the loglet cannot be sealed, ' +
            `with the loss of: ${fatalText(fatalForData)}`,
          `appends stop with the loss of: ${fatalText(fatalForAppends)}`,
        ]
      : [
          `acknowledged entries ${outcome.sealable ? 'safe, sealable' : 'MAY BE LOST, NOT SEALABLE'}; ` +
            `${outcome.canHost ? 'a new loglet can be placed' : 'NO ROOM for a new loglet'}`,
          `appends ${APPENDS[outcome.appends]}; if the MetaStore were lost too, ` +
            `a rebuild would be ${outcome.rebuildProven ? 'proven' : 'UNPROVEN without a repository'}`,
        ];
  return [`${durability} on ${where}`, ...what].join('\n  ');
}

const COSTS: Readonly<Record<NotSurvived['what'], string>> = {
  data: 'acknowledged entries may be lost',
  appends: 'appends stop',
  quorum: 'the majority may be lost',
};

/** In brief output, logs that suffer the same effect from the same loss share one line. */
function together(all: readonly NotSurvived[], isBrief: boolean): string[] {
  const texts = (some: typeof all) => some.map((one) => `${capital(one.of)}: ${notSurvivedText(one)}`);
  if (!isBrief) return texts(all);
  const ofLogs = all.flatMap((one) =>
    one.logId === undefined ? [] : [{ logId: one.logId, text: notSurvivedText(one) }],
  );
  return [...texts(all.filter(({ logId }) => logId === undefined)), ...byLogs(ofLogs)];
}

function notSurvivedText({ what, losses, tolerated }: NotSurvived): string {
  const why = tolerated ? ', although `tolerate` requires the cluster to survive that' : '';
  return `${COSTS[what]} with the loss of ${describeLosses(losses)}${why}.`;
}

function endText({ asked, tolerate, verdict, logs }: PlaceReport): string {
  if (verdict === 'attention') return 'The cluster would not survive all of the specified losses.';
  if (asked.length > 0)
    return logs.length === 0
      ? 'A new loglet would survive this loss.'
      : 'The cluster would survive this loss.';
  return tolerate === null
    ? 'To test one scenario, see `vlog-dr place --help`. ' +
        'To check certain losses on every run, set `tolerate` in the configuration.'
    : 'The cluster would survive every loss listed in `tolerate`.';
}
