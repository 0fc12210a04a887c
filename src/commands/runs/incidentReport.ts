import type { Command } from '../../cli/app.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { asFailure, isFailure } from '../../core/errors.ts';
import type { ClusterId } from '../../core/ids.ts';
import { list, report, section, table } from '../../core/markdown.ts';
import { durationText, momentText } from '../../core/text.ts';
import { labelEffects } from '../../plans/effects.ts';
import { openTestRestores } from '../../repository/checks/documents.ts';
import type { App } from '../shared/app.ts';
import { type Incident, type IncidentReport, type Outage, readIncident } from './incident.ts';

/** `runs report [ID]`: prints the report of an incident for a ticket. */
export const runsReportCommand: Command<App> = async (app, [runId]) => {
  const incident = await readIncidentReport(app, runId);
  app.out.result(incident, () =>
    report(
      `Incident of ${incident.cluster}, ${momentText(incident.startedAt)}`,
      ...incidentSections(incident),
    ),
  );
  return EXIT.done;
};

export async function readIncidentReport(app: App, runId: string | undefined): Promise<IncidentReport> {
  const [incident, config] = await Promise.all([readIncident(app, runId), app.anyConfig()]);
  const tested = await readTestRestore(app, incident).catch(asFailure);
  return {
    ...incident,
    objectiveMs: (config.driver === 'restate' ? config.recoveryTimeObjectiveMs : undefined) ?? null,
    testRestore: isFailure(tested) ? 'unknown' : tested,
  };
}

/** The test that mattered is that of the cluster from before any restore. */
async function readTestRestore(app: App, { runs }: Incident): Promise<IncidentReport['testRestore']> {
  const connection = await app.connectAny();
  const { repository } =
    (connection.engine === 'native' ? connection.cluster.snapshots : connection.backups) ?? {};
  const id = runs.find(({ clusterId }) => clusterId !== 'unknown')?.clusterId;
  if (repository === undefined) return 'none';
  if (id === undefined) return 'unknown';
  const cluster = connection.engine === 'native' ? (id as ClusterId) : BigInt(id);
  return (await openTestRestores(repository, cluster).newest()) ?? 'none';
}

export function incidentSections(incident: IncidentReport): string[] {
  const { runs, otherOutages, open } = incident;
  const losses = describeLosses(incident);
  const rows = runs.map(
    ({ runId, command, startedAt, endedAt, state, by = 'not known', confirmation, consents }) => [
      momentText(startedAt),
      durationText(endedAt - startedAt),
      `\`${command}\` (${runId})`,
      state,
      confirmation === undefined ? by : `${by}, ${CONFIRMATIONS[confirmation]}`,
      consents.map((flag) => `\`${flag}\``).join(', '),
    ],
  );
  return [
    section('Recovery', list([...describeTimes(incident), describeTest(incident.testRestore)])),
    section('Loss', losses.length > 0 ? list(losses) : 'No finished run states a loss.'),
    ...otherOutages.map((other) =>
      section(
        `Another outage, ${momentText(other.startedAt)}`,
        list([describeRecovery({ ...incident, ...other }), ...describeLosses(other)]),
      ),
    ),
    section('Timeline', table(['Began', 'Took', 'Run', 'State', 'By', 'Accepted risks'], rows)),
    section('Still open', list(open)),
  ];
}

const CONFIRMATIONS = { typed: "who typed the cluster's name", yes: 'with --yes' } as const;

function describeLosses({ effects }: Outage): string[] {
  return labelEffects(effects).map(([label, all]) => `${label}: ${all.join(' ')}`);
}

function describeRecovery({ backAt, recoveryMs, objectiveMs }: IncidentReport): string {
  if (backAt === null || recoveryMs === null)
    return 'The recovery time is not known, because no run has seen the logs accept appends.';
  const objective =
    objectiveMs === null
      ? ''
      : ` The objective of ${durationText(objectiveMs)} was ${recoveryMs <= objectiveMs ? 'met' : 'MISSED'}.`;
  return `The recovered logs accepted appends at ${momentText(backAt)}, so the recovery took ${durationText(recoveryMs)}.${objective}`;
}

function describeTimes(incident: IncidentReport): string[] {
  const { startedAt, backAt, restoredTo } = incident;
  return [
    `The recovery began at ${momentText(startedAt)}.`,
    describeRecovery(incident),
    restoredTo === null
      ? 'The time of the last work before the incident is not known.'
      : `The cluster was restored to ${momentText(restoredTo)}` +
        `${backAt === null ? '' : `, which is ${durationText(backAt - restoredTo)} before it was back`}.`,
  ];
}

function describeTest(test: IncidentReport['testRestore']): string {
  if (test === 'none') return 'No test restore is recorded.';
  if (test === 'unknown')
    return 'The last test restore is not known, because the repository could not be read.';
  const outcome = test.ok ? 'passed' : 'FAILED';
  return `The last test restore began at ${momentText(test.startedAt)}, and ${outcome} after ${durationText(test.durationMs)}.`;
}
