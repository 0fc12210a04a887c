import type { Command } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import { openWebhook } from '../../cli/webhook.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { usageError } from '../../core/errors.ts';
import type { Assessment } from '../../core/findings/assessment.ts';
import { SECOND_MS } from '../../core/quantities.ts';
import { assessRestate } from '../../engines/assess/restate/assess.ts';
import { compareConfig } from '../../engines/clusters/compareConfig.ts';
import type { AnyConnection } from '../../engines/clusters/connection.ts';
import { withWaitLimit } from '../../repository/backends/waitLimit.ts';
import { limitProbes } from '../../repository/limited.ts';
import type { App } from '../shared/app.ts';
import { assess } from './native.ts';
import { assessLine, assessTexts, nextAfterAssess } from './text.ts';
import { adviseResuming, withUnfinishedRun } from './unfinishedRun.ts';
import { seenSince, type Watched, watchTexts } from './watch.ts';

const DEFAULT_INTERVAL_S = 5;

/** A repository that throttles for longer is reported as a finding, so that the other findings are not delayed. */
const THROTTLED_MS = 5_000;

/**
 * `assess`: a check of the whole cluster. Exits with 0 if all is well, 3 if not, and 5 if nothing
 * is reachable.
 */
export const assessCommand: Command<App, 'assess'> = async (app, _, options) => {
  const isWatch = options.flag('watch');
  const page = options.text('html');
  if (!isWatch) options.refuse(['webhookFile'], 'requires --watch');
  if (isWatch && page !== undefined) throw usageError('--html cannot be combined with --watch.');
  const connection = await withWaitLimit(THROTTLED_MS, () => app.connectAny());
  const intervalMs = options.duration('interval', { bare: SECOND_MS }) ?? DEFAULT_INTERVAL_S * SECOND_MS;
  if (isWatch) return watch(app, connection, { intervalMs, options });
  const log = options.text('log');
  const assessment = await withUnfinishedRun(
    await showWhileSlow(app, assessAny(connection)),
    app.runs(connection.config),
  );
  if (log !== undefined && !assessment.logs.some(({ logId }) => logId === log))
    throw usageError(`Neither the MetaStore nor any reachable server has a log ${log}.`);
  if (page !== undefined) {
    const { assessmentPage } = await import('./page/page.ts');
    await app.writeNewText(page, assessmentPage(assessment));
    app.reporter.note(`The report is in ${page}.`);
  }
  const detail = { isVerbose: options.flag('verbose'), ...(log !== undefined && { log }) };
  const next = adviseResuming(assessment, nextAfterAssess(assessment));
  app.out.result(assessment, () => assessTexts(assessment, detail), next);
  return chooseExit(assessment);
};

/** An assessment usually takes less, but a server that accepts connections and never answers delays it. */
const STILL_MS = 2_000;

/** Shows a stage if an operator is watching a slow assessment. */
export async function showWhileSlow<T>(
  { clock, reporter, prompter }: Pick<App, 'clock' | 'reporter' | 'prompter'>,
  assessing: Promise<T>,
): Promise<T> {
  if (!prompter.interactive) return await assessing;
  const timer = new AbortController();
  const shown = clock.sleep(STILL_MS, timer.signal).then(
    () => reporter.stage('waiting for the servers and the repository'),
    () => undefined,
  );
  try {
    return await assessing;
  } finally {
    timer.abort();
    (await shown)?.done();
  }
}

export function assessAny(connection: AnyConnection): Promise<Assessment> {
  return withWaitLimit(THROTTLED_MS, async () => {
    const differences = compareConfig(connection).then((comparison) => comparison.differences);
    const assessing =
      connection.engine === 'restate'
        ? assessRestate({ ...connection, differences })
        : assess(connection.cluster, differences);
    const [assessment] = await Promise.all([assessing, differences]);
    return assessment;
  });
}

/**
 * Assesses until interrupted. Redraws one screen, or prints a line for each assessment if the output cannot
 * be redrawn.
 */
async function watch(
  app: App,
  connection: AnyConnection,
  { intervalMs, options }: { readonly intervalMs: number; readonly options: Options<'assess'> },
): Promise<never> {
  let seen: Watched | undefined;
  const troubles: string[] = [];
  const webhook = await openWebhook(app, options, (text) => {
    app.reporter.warn(text);
    // The next redraw erases the warning, so keep it for the screen.
    troubles.push(text);
  });
  const watched = withRareProbes(connection);
  for (;;) {
    const assessment = await assessAny(watched);
    seen = seenSince(seen, assessment, troubles.splice(0));
    const screen = watchTexts(seen, intervalMs / 1_000);
    app.out.update(assessment, { line: assessLine(assessment), screen }, nextAfterAssess(assessment));
    seen.news.forEach(webhook);
    await app.clock.sleep(intervalMs, app.signal);
  }
}

/** Every refresh still reads the repository. Only the test of its writes is repeated less often. */
const PROBE_EVERY_MS = 3_600_000;

function withRareProbes(connection: AnyConnection): AnyConnection {
  if (connection.engine === 'restate') return connection;
  const { cluster } = connection;
  const snapshots = cluster.snapshots?.through((repository) =>
    limitProbes(repository, cluster.clock, PROBE_EVERY_MS),
  );
  return snapshots === undefined ? connection : { ...connection, cluster: { ...cluster, snapshots } };
}

export function chooseExit({ verdict }: Assessment): ExitCode {
  return { ok: EXIT.done, attention: EXIT.attention, unreachable: EXIT.unreachable }[verdict];
}
