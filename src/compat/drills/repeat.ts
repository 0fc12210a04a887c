import { durationText } from '../../core/text.ts';
import type { DrillResult } from '../../lab/drill/result.ts';
import { type Captured, capture, type Wrapper } from '../wrapper.ts';
import { completeRecord, computeSpread } from './records.ts';

type Run = Captured<DrillResult & { readonly record?: string }>;

/** `drill run --repeat N`, and the parts of `--report` that `drill verify-records` needs. */
export const withRepeatAndRecords: Wrapper<'drill run'> = (current) => async (app, args, options) => {
  const repeat = options.count('repeat', 1);
  if (repeat !== undefined)
    app.reporter.warn('--repeat is deprecated: run the drill in a loop, with --seed.');
  const times = repeat ?? 1;
  const firstSeed = options.count('seed') ?? app.random.below(1_000_000);
  const runs: Run[] = [];
  for (let index = 0; index < times; index += 1) {
    const seed = String(firstSeed + index);
    if (times > 1) app.reporter.note(`run ${index + 1} of ${times}, seed ${seed}`);
    const run: Run = await capture(current, app, args, options.with({ seed }));
    if (run.document.record !== undefined) await completeRecord(run.document.record);
    runs.push(run);
  }
  // The first failed run is the one to look at, so it provides the top-level fields and the exit code.
  const shown = runs.find(({ document }) => !document.ok) ?? (runs.at(-1) as Run);
  const results = runs.map(({ document }) => document);
  const records = results.flatMap(({ record }) => record ?? []);
  const summary = summarize(results);
  app.out.result(
    {
      ...shown.document,
      ...(times > 1 && { runs: results, summary }),
      ...(records.length > 0 && { records }),
    },
    () => (times > 1 ? `${shown.text}\n${describeSummary(summary)}` : shown.text),
  );
  return shown.exit;
};

function summarize(runs: readonly DrillResult[]) {
  return {
    runs: runs.length,
    held: runs.filter(({ ok }) => ok).length,
    rtoMs: computeSpread(runs.map(({ rtoMs }) => rtoMs)),
    outageMs: computeSpread(runs.map(({ outageMs }) => outageMs)),
    lostEntries: computeSpread(runs.map(({ lostEntries }) => lostEntries)),
  };
}

function describeSummary({ runs, held, rtoMs }: ReturnType<typeof summarize>): string {
  const rto =
    rtoMs &&
    `; RTO ${durationText(rtoMs.least)} to ${durationText(rtoMs.most)}, median ${durationText(rtoMs.median)}`;
  return `runs     ${held} of ${runs} held${rto ?? ''}`;
}
