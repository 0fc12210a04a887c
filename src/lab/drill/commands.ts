import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Command } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import type { App } from '../../commands/shared/app.ts';
import { toJson } from '../../core/codec/common.ts';
import { shellText } from '../../core/commandLine.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { DrError, messageOf, usageError } from '../../core/errors.ts';
import { logId } from '../../core/ids.ts';
import { fenced, list, report } from '../../core/markdown.ts';
import { durationText, listOf, momentText, plural } from '../../core/text.ts';
import { listEvents } from '../../guide/progress.ts';
import { playbookSections } from '../../guide/report.ts';
import { createNewFile, orDiskError } from '../../system/files.ts';
import { etcdProgram } from '../sandbox/etcd.ts';
import { openSandbox, paths } from '../sandbox/layout.ts';
import { stopSandbox } from '../sandbox/verbs.ts';
import { setNative } from './native.ts';
import { play, type Story } from './play.ts';
import { rehearseMetaStore } from './rehearsal.ts';
import type { DrillResult } from './result.ts';
import {
  type AnyScenario,
  type DrillRequest,
  type DrillStage,
  type DrillStore,
  isRestate,
} from './scenario.ts';
import { findScenario, missingFor, restateProgram, SCENARIOS } from './scenarios.ts';
import { type ShadowResult, shadow, shadowText } from './shadow.ts';
import { PROVEN, type Told } from './truth.ts';

/**
 * `drill run SCENARIO`. Exits with 0 only if every loss was stated and accepted, and the verdicts were
 * correct.
 */
export const drillRunCommand: Command<App, 'drill run'> = async (app, [name = ''], options) => {
  const scenario = findScenario(name);
  const seed = options.count('seed') ?? app.random.below(1_000_000);
  const request = { seed, keep: options.flag('keep'), ...parseRequest(scenario, options) };
  // Report a missing program immediately, rather than as a failed drill.
  if (isRestate(scenario)) await restateProgram();
  if (request.metaStore === 'etcd') await etcdProgram();
  const directory = options.text('report');
  const { result, story } = await runDrill(app, scenario, request);
  const told = storyText(app, result);
  const record =
    directory === undefined ? undefined : await saveRecord(app.absolute(directory), { result, story, told });
  app.out.result({ ...result, ...(record !== undefined && { record }) }, () =>
    record === undefined ? told : `${told}\nThe drill is recorded in ${record}`,
  );
  return result.ok ? EXIT.done : EXIT.refused;
};

function parseRequest({ name, cluster }: AnyScenario, options: Options<'drill run'>) {
  const repository = options.text('repo');
  const playedOn: readonly DrillStore[] = cluster.metaStores;
  const metaStore = options.oneOf('metastore', ['file', 'etcd', 'builtin']) ?? cluster.metaStores[0];
  if (!playedOn.includes(metaStore))
    throw usageError(`Scenario ${name} runs on ${playedOn.join(' or ')}, not on ${metaStore}.`);
  return { metaStore, ...(repository !== undefined && { repository }) };
}

/**
 * Saves the result and the report in a directory that is named after the drill's start time, such as
 * `20261125T225613123Z-lost-metastore-42`.
 */
async function saveRecord(
  directory: string,
  { result, story, told }: Drilled & { readonly told: string },
): Promise<string> {
  const { scenario, seed, startedAt, software, metaStore, title } = result;
  const moment = new Date(startedAt).toISOString().replace(/[-:.]/g, '');
  const path = join(directory, `${moment}-${scenario}-${seed}`);
  const again = `vlog-dr drill run ${scenario} --seed ${shellText([String(seed)])} --metastore ${shellText([metaStore])}`;
  const page = report(
    `Drill: ${title}`,
    list([`Run: ${momentText(startedAt)}`, `Version: ${software}`, `To repeat it: \`${again}\``]),
    fenced(told),
    ...(story === undefined ? [] : playbookSections(story.playbook, listEvents(story.records))),
  );
  await orDiskError(path, () => mkdir(path, { recursive: true }));
  await createNewFile(join(path, 'result.json'), `${toJson(result, 2)}\n`);
  await createNewFile(join(path, 'report.md'), page);
  return path;
}

function storyText({ out }: App, result: DrillResult): string {
  const { title, seed, verdict, expected, problems, dir, steps } = result;
  const rows = steps.map((one) => [
    one.ok ? 'ok' : 'FAILED',
    one.step,
    durationText(one.elapsedMs),
    one.detail,
  ]);
  return [
    `${title} (seed ${seed})`,
    '',
    out.table(['', 'step', 'took', 'result'], rows),
    '',
    `RTO      ${rtoText(result)}`,
    `RPO      ${rpoText(result)}`,
    `verdict  ${verdict}${result.ok || verdict === expected ? '' : `, expected ${expected}`}`,
    ...problems.map((problem) => `PROBLEM  ${problem}`),
    result.ok ? 'The drill passed.' : 'THE DRILL FAILED.',
    ...(dir === null ? [] : [`The cluster's files are kept in ${dir}`]),
  ].join('\n');
}

function rtoText({ rtoMs, phases, outageMs, ended }: DrillResult): string {
  if (rtoMs === null) return ended === 'stopped by decision' ? 'none: nothing may be applied' : 'not reached';
  const { detectedMs, plannedMs, recoveredMs, completedMs } = phases;
  const parts = { detected: detectedMs, planned: plannedMs, applied: recoveredMs, finished: completedMs };
  const told = Object.entries(parts).flatMap(([word, ms]) =>
    ms === null ? [] : [`${word} after ${durationText(ms)}`],
  );
  return listOf(
    `${durationText(rtoMs)} from the disaster to the first append after the recovery`,
    told.join(', '),
    outageMs !== null && `longest time without an acknowledgement: ${durationText(outageMs)}`,
  ).join(`\n${' '.repeat('RTO      '.length)}`);
}

function rpoText({ rpoEntries, rpoSeconds, ackedEntries }: DrillResult): string {
  if (rpoEntries === null || ackedEntries === null) return 'not known';
  const age =
    rpoEntries === 0 || rpoSeconds === null
      ? ''
      : `; the oldest was acknowledged ${rpoSeconds} s before the disaster`;
  return `${rpoEntries} of ${plural(ackedEntries, 'acknowledged entry')} lost${age}`;
}

export const drillListCommand: Command<App> = async (app) => {
  const scenarios = await Promise.all(
    SCENARIOS.map(async (scenario) => {
      const { name, title, about, playbook, cluster } = scenario;
      const missing = await missingFor(scenario);
      return { name, title, about, playbook, metaStores: [...cluster.metaStores], missing };
    }),
  );
  app.out.result({ scenarios }, () =>
    app.out.table(
      ['scenario', 'what happens'],
      scenarios.map((one) => [
        one.name,
        one.missing === null ? one.title : `${one.title} (needs ${one.missing}, which is not in PATH)`,
      ]),
    ),
  );
  return EXIT.done;
};

/**
 * `drill shadow`: shows what a rebuild of this cluster would produce now, without changing the cluster. The
 * exit code is:
 *
 *   - 0 if the rebuilt chains are proven and match the MetaStore.
 *   - 3 if the rebuild would not be proven, or a chain changed during the check.
 *   - 4 if the rebuilt chains differ from those in the MetaStore.
 */
export const drillShadowCommand: Command<App, 'drill shadow'> = async (app, _, options) => {
  if (options.flag('rehearseMetastore')) return await rehearseMetaStore(app);
  const { cluster, config } = await app.connect();
  const stage = app.reporter.stage('rebuilding beside production, read-only');
  const result = await shadow(cluster, () => app.openThrowAwayMetaStore(config));
  stage.done(`${(result.durationMs / 1_000).toFixed(1)} s, no fence raised`);
  app.out.result(result, () => shadowText(result));
  return EXITS[result.verdict];
};

const EXITS: Readonly<Record<ShadowResult['verdict'], ExitCode>> = {
  same: EXIT.done,
  moved: EXIT.attention,
  'not proven': EXIT.attention,
  differs: EXIT.refused,
};

interface Drilled {
  readonly result: DrillResult;
  /** Undefined if the drill ended early. */
  readonly story: Story | undefined;
}

/** Runs a scenario on a temporary cluster, and stops all of the cluster's processes whatever the outcome. */
async function runDrill(
  app: App,
  scenario: AnyScenario,
  request: Omit<DrillRequest, 'dir'> & { readonly keep: boolean },
): Promise<Drilled> {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-drill-'));
  const result: DrillResult = { ...nothingYet(app, scenario, request), dir: request.keep ? dir : null };
  let story: Story | undefined;
  // Also clean up if the user interrupts the drill in the middle of a step.
  app.defer(() => stopEverything(app, dir, request.keep));
  try {
    const stage = createStage(app, { ...request, dir }, result.steps);
    const tell = (told: Told) => Object.assign(result, told);
    if (isRestate(scenario)) {
      // Loaded on demand, because other drills do not need the Restate drivers.
      const { setRestate } = await import('./restate.ts');
      story = await play(scenario, await setRestate(stage, scenario), tell);
    } else story = await play(scenario, await setNative(stage, scenario), tell);
  } catch (error) {
    const last = result.steps.at(-1);
    // Rethrow an interrupt, because it says nothing about the recovery. A failed step is recorded in the
    // result instead.
    if (app.signal.aborted || last === undefined || last.ok) throw error;
    result.problems.push(`"${last.step}" failed: ${last.detail}`);
    result.ok = false;
  } finally {
    await stopEverything(app, dir, request.keep);
  }
  return { result, story };
}

function nothingYet(
  app: App,
  { name, title, playbook, expect = PROVEN }: AnyScenario,
  { seed, metaStore }: Pick<DrillRequest, 'seed' | 'metaStore'>,
): DrillResult {
  return {
    scenario: name,
    title,
    playbook,
    seed,
    startedAt: app.clock.now(),
    software: app.version,
    metaStore,
    verdict: 'not reached',
    expected: expect.verdict,
    ended: null,
    rtoMs: null,
    phases: { detectedMs: null, plannedMs: null, recoveredMs: null, appendedMs: null, completedMs: null },
    outageMs: null,
    rpoEntries: null,
    rpoSeconds: null,
    ackedEntries: null,
    lostEntries: null,
    lost: [],
    statedLoss: [],
    unknownEntries: null,
    runId: null,
    steps: [],
    problems: [],
    ok: false,
    dir: null,
  };
}

async function stopEverything(app: App, dir: string, keep: boolean): Promise<void> {
  for (const site of [paths.standby(dir), dir]) {
    const sandbox = await openSandbox(site).catch(() => undefined);
    if (sandbox !== undefined) await stopSandbox(sandbox, { clock: app.clock, deleteData: !keep });
  }
  if (keep) return;
  await rm(dir, { recursive: true, force: true });
  await rm(`${dir}.repository`, { recursive: true, force: true });
}

/** Creates the stage, which reports and times each step of a drill and adds it to `steps` when it ends. */
function createStage(app: App, request: DrillRequest, steps: DrillResult['steps']): DrillStage {
  return {
    app,
    request,
    logId: logId('1'),
    below: seededNumbers(request.seed),
    step: async (title, run) => {
      // Abort only between steps, so that no process is half started when the cluster is stopped.
      app.signal.throwIfAborted();
      const startedAt = app.clock.now();
      const stage = app.reporter.stage(title);
      const record = (ok: boolean, detail: string) => {
        steps.push({ step: title, ok, startedAt, elapsedMs: app.clock.now() - startedAt, detail });
        if (ok) stage.done(detail);
        else stage.failed(detail);
      };
      try {
        const { value, detail } = await run();
        record(true, detail);
        return value;
      } catch (error) {
        record(false, error instanceof DrError ? `${error.code}: ${error.message}` : messageOf(error));
        throw error;
      }
    },
  };
}

/**
 * Returns a seeded generator (mulberry32) of integers in [0, bound), so that a drill's random choices are
 * repeatable.
 */
function seededNumbers(seed: number): (bound: number) => number {
  let state = seed >>> 0;
  return (bound) => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)) ^ mixed;
    return Math.floor((((mixed ^ (mixed >>> 14)) >>> 0) / 4_294_967_296) * bound);
  };
}
