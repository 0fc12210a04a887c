import { stringify } from 'yaml';
import type { Command } from '../cli/app.ts';
import { readIncidentReport } from '../commands/runs/incidentReport.ts';
import type { App } from '../commands/shared/app.ts';
import { problemLine } from '../config/problems.ts';
import { EXIT } from '../core/errorCatalogue.ts';
import { EXPLAINED } from '../core/findings/finding.ts';
import { listOf } from '../core/text.ts';
import { answersOf } from './ask.ts';
import { chooseForFinding } from './choose.ts';
import { createRunner } from './commandRunner.ts';
import { configIfAny, findPlaybook, loadPlaybooks, readPlaybook, yamlFiles } from './library.ts';
import { listEvents, Progress } from './progress.ts';
import { playbookReport } from './report.ts';
import type { LintedFile } from './results.ts';
import { eventsIn, loadRun } from './session.ts';
import { continuePlaybook, startPlaybook } from './start.ts';
import { playbookText } from './text.ts';

/** `playbook answers ID`: prints the answers of a run, for use with `playbook run --answers FILE`. */
export const playbookAnswersCommand: Command<App> = async (app, [runId = '']) => {
  const { planJson, records } = await app.playbookRuns(await app.anyConfig()).show(runId);
  const { playbook } = loadRun(runId, planJson);
  const { events } = new Progress(playbook, eventsIn(records));
  const answers = answersOf(playbook, events);
  app.out.result(answers, () => stringify({ schemaVersion: 1, ...answers }));
  return EXIT.done;
};

/** `playbook lint FILE|DIR…`: reports all problems at once. */
export const playbookLintCommand: Command<App> = async (app, paths) => {
  const found: string[] = [];
  for (const path of paths) found.push(...(await yamlFiles(app, app.absolute(path))));
  const files: LintedFile[] = [];
  const seen = new Map<string, string>();
  for (const file of found) {
    const { playbook, problems } = await readPlaybook(app, file);
    const id = playbook?.id ?? null;
    const other = id === null ? undefined : seen.get(id);
    const twice = other !== undefined && {
      path: 'id',
      expected: `an id that ${other} does not have`,
      received: `"${id}"`,
    };
    if (id !== null) seen.set(id, file);
    files.push({ file, id, problems: listOf(...problems, twice) });
  }
  const ok = files.every(({ problems }) => problems.length === 0);
  app.out.result({ ok, files }, () =>
    listOf(
      ...files.flatMap(({ file, id, problems }) => [
        problems.length === 0 ? `ok      ${id}  ${file}` : `WRONG   ${file}`,
        ...problems.map(problemLine),
      ]),
      files.length === 0 && 'There is no .yaml file.',
    ).join('\n'),
  );
  return ok && files.length > 0 ? EXIT.done : EXIT.usage;
};

export const playbookListCommand: Command<App, 'playbook list'> = async (app, _, options) => {
  const known = await loadPlaybooks(app, options);
  const playbooks = known.map(({ playbook, file, isShipped }) => {
    const { id, title, severity, symptom, drivers, minutes } = playbook;
    return { id, title, severity, symptom, drivers, minutes, file, shipped: isShipped };
  });
  const driver = (await configIfAny(app))?.driver;
  // The text lists only the playbooks for the configured kind of cluster. The JSON lists all of them.
  const shown = playbooks.filter(({ drivers }) => driver === undefined || drivers.includes(driver));
  app.out.result({ playbooks }, () =>
    listOf(
      app.out.table(
        ['playbook', 'for', 'purpose'],
        shown.map((one) => [one.id, one.severity, one.title]),
      ),
      '',
      shown.length !== playbooks.length &&
        `${playbooks.length - shown.length} more are for ${driver === 'restate' ? 'native' : 'Restate'} clusters.`,
      '`vlog-dr guide` assesses the cluster and proposes the playbook that fits.',
    ).join('\n'),
  );
  return EXIT.done;
};

/**
 * `playbook report ID`: prints the questions and answers, the commands and their output, and the remaining
 * work.
 */
export const playbookReportCommand: Command<App> = async (app, [runId = '']) => {
  const store = await app.playbookRuns(await app.anyConfig()).withPast();
  const { head, records, summary, planJson } = await store.show(runId);
  const { playbook } = loadRun(runId, planJson);
  const { state } = summary;
  const events = listEvents(records).map(({ event, at }) => ({ at, event }));
  const incident = await readIncidentReport(app, runId);
  app.out.result({ runId, playbook: playbook.id, state, events, incident }, () =>
    playbookReport({ runId, playbook, head, state, records, incident }),
  );
  return EXIT.done;
};

/** `playbook resume ID`: continues a run at the same step, with its original playbook and answers. */
export const playbookResumeCommand: Command<App, 'playbook resume'> = async (app, [runId = ''], options) => {
  const playbooks = (await loadPlaybooks(app, options)).map((one) => one.playbook);
  return continuePlaybook(app, options, { runner: createRunner(app, options), playbooks, runId });
};

/**
 * `playbook run ID`: runs a playbook step by step. Refuses if the playbook does not fit the cluster's state.
 * ID may be the code of a finding. Codes are in upper case, so they never collide with the id of a playbook.
 */
export const playbookRunCommand: Command<App, 'playbook run'> = async (app, [id = ''], options) => {
  const known = await loadPlaybooks(app, options);
  const playbooks = known.map((one) => one.playbook);
  const runner = createRunner(app, options);
  const playbook = Object.hasOwn(EXPLAINED, id)
    ? chooseForFinding(id, playbooks, await runner.observe())
    : findPlaybook(known, id).playbook;
  return startPlaybook(app, options, { runner, playbooks, playbook });
};

/** `playbook show ID`: prints a whole playbook, so that it can be read before it is needed. */
export const playbookShowCommand: Command<App, 'playbook show'> = async (app, [id = ''], options) => {
  const { playbook, file, isShipped } = findPlaybook(await loadPlaybooks(app, options), id);
  app.out.result({ playbook, file, shipped: isShipped }, () => playbookText(playbook));
  return EXIT.done;
};
