import type { Command } from '../../cli/app.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { usageError } from '../../core/errors.ts';
import { durationText, momentText } from '../../core/text.ts';
import { list, report, section, table } from '../../guide/report.ts';
import type { App } from '../../verbs/app.ts';
import { renderPage } from '../html.ts';
import { type CheckedRecord, checkRecords, computeSpread } from './records.ts';

/** `drill verify-records DIR` exits with 4 if a record was changed or removed. */
export const verifyRecordsCommand: Command<App> = async (app, [directory = '']) => {
  app.reporter.warn('`drill verify-records` is deprecated: keep the records in version control instead.');
  const records = (await readRecords(app, directory)).map(({ record, problems, hasManifest }) => ({
    record,
    ok: problems.length === 0,
    problems,
    hasManifest,
  }));
  const ok = records.every((one) => one.ok);
  const lines = records.flatMap(({ record, problems, hasManifest }) => {
    if (problems.length > 0) return problems.map((problem) => `CHANGED  ${record}: ${problem}`);
    return hasManifest ? `ok       ${record}` : `readable ${record}: it was written without digests`;
  });
  const verdict = ok
    ? `No change was found in ${records.length} records.`
    : 'Some records were changed or removed: do not rely on them.';
  app.out.result({ ok, records }, () => [...lines, '', verdict].join('\n'));
  return ok ? EXIT.done : EXIT.refused;
};

const COLUMNS = ['scenario', 'when', 'outcome', 'verdict', 'RTO', 'lost', 'seed', 'version'];

/**
 * `drill trend DIR` exits with 3 if a drill failed or a record was changed. Changed records are left out of
 * the figures.
 */
export const trendCommand: Command<App, 'drill trend'> = async (app, [directory = ''], options) => {
  app.reporter.warn('`drill trend` is deprecated: the figures are in the result.json of each record.');
  const records = await readRecords(app, directory);
  const scenarios = groupByScenario(records);
  const rejected = records.flatMap(({ record, problems }) =>
    problems.length > 0 ? { record, problems } : [],
  );
  const ok = rejected.length === 0 && scenarios.every(({ runs, held }) => runs === held);
  const rows = scenarios.flatMap(({ scenario, history }) =>
    history.map((run) => [
      scenario,
      momentText(run.startedAt),
      run.ok ? 'held' : 'DID NOT HOLD',
      run.verdict,
      run.rtoMs === null ? '' : durationText(run.rtoMs),
      String(run.lostEntries ?? ''),
      String(run.seed),
      run.software,
    ]),
  );
  const changed = rejected.map(({ record, problems }) => `CHANGED  ${record}: ${problems.join(' ')}`);
  const page = options.text('html');
  if (page !== undefined) {
    const text = report('History of drills', table(COLUMNS, rows), section('Changed records', list(changed)));
    await app.writeNewText(page, await renderPage(text));
    app.reporter.note(`The report is in ${page}.`);
  }
  app.out.result({ ok, scenarios, rejected }, () => [app.out.table(COLUMNS, rows), ...changed].join('\n'));
  return ok ? EXIT.done : EXIT.attention;
};

async function readRecords(app: App, directory: string): Promise<CheckedRecord[]> {
  const records = await checkRecords(app.absolute(directory));
  if (records.length === 0) throw usageError(`${directory} contains no drill records.`);
  return records;
}

function groupByScenario(records: readonly CheckedRecord[]) {
  const intact = records.flatMap(({ record, problems, result }) =>
    problems.length === 0 && result !== undefined ? { record, ...result } : [],
  );
  return [...new Set(intact.map(({ scenario }) => scenario))].sort().map((scenario) => {
    const history = intact
      .filter((run) => run.scenario === scenario)
      .map(({ record, startedAt, seed, software, verdict, rtoMs, lostEntries, ok }) => {
        return { record, startedAt, seed, software, verdict, rtoMs, lostEntries, ok };
      });
    return {
      scenario,
      runs: history.length,
      held: history.filter(({ ok }) => ok).length,
      rtoMs: computeSpread(history.map(({ rtoMs }) => rtoMs)),
      lostEntries: computeSpread(history.map(({ lostEntries }) => lostEntries)),
      history,
    };
  });
}
