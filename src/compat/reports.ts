import { pasteable } from '../cli/typed.ts';
import { EXIT } from '../core/errorCatalogue.ts';
import { describeRunHead, fenced, list, report, section, table } from '../guide/report.ts';
import { listSteps } from '../runs/store.ts';
import type { App } from '../verbs/app.ts';
import { describeRunPlan, toStepRow } from '../verbs/runs/command.ts';
import { renderPage } from './html.ts';
import { capture, type Wrapper } from './wrapper.ts';

/** `--format` of `playbook report` and `runs show`. As in 0.1.0, `--json` takes precedence over it. */

export const withPlaybookReportFormat: Wrapper<'playbook report'> =
  (current) => async (app, args, options) => {
    const format = options.oneOf('format', ['md', 'html']);
    app.reporter.warn('--format is deprecated: without it, the report is printed as Markdown.');
    if (format === 'md' || app.flags.json) return await current(app, args, options);
    const { exit, text } = await capture(current, app, args, options);
    await print(app, text, format);
    return exit;
  };

export const withRunReportFormat: Wrapper<'runs show'> = (current) => async (app, args, options) => {
  const format = options.oneOf('format', ['text', 'md', 'html']);
  app.reporter.warn('--format is deprecated: without it, the same report is printed as text.');
  if (format === 'text' || app.flags.json) return await current(app, args, options);
  await print(app, await writeRunReport(app, args[0] ?? ''), format);
  return EXIT.done;
};

/** As in the text output, the commands in a report get the flags that select this cluster. */
async function print({ out, typed }: App, markdown: string, format: string | undefined): Promise<void> {
  const text = typed === undefined ? markdown : pasteable(markdown, typed);
  await out.bytes(format === 'html' ? await renderPage(text) : text);
}

async function writeRunReport(app: App, runId: string): Promise<string> {
  const { head, records, summary, planJson } = await app.runs(await app.anyConfig()).show(runId);
  const steps = listSteps(records).map(toStepRow);
  return report(
    `${summary.command} of ${head.cluster.name}`,
    list([
      `State: ${summary.state}`,
      ...describeRunHead(head, records),
      `Run: ${runId}`,
      ...(head.consent === undefined ? [] : [`Confirmed: ${CONFIRMED[head.consent]}`]),
    ]),
    section('What was done', table(['Step', 'Outcome', 'Took', 'Message'], steps)),
    section('The plan as it was reviewed', fenced(await describeRunPlan(app, runId, planJson))),
  );
}

const CONFIRMED = { typed: "by typing the cluster's name", yes: 'with --yes' } as const;
