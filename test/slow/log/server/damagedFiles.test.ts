import { type ChildProcess, spawn } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { isDeepStrictEqual } from 'node:util';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { compile } from '../../../../.build/compile.js';
import { Rng } from '../../../simulation/sim/rng.ts';
import { damageDataFile, damageJournal } from '../../../support/logserver/fileFaults.ts';
import {
  type Files,
  type History,
  type Moment,
  runHistory,
} from '../../../support/logserver/storeHistory.ts';
import type { ReportLine, StoreRequest, Testimony } from '../../../support/logserver/storeReport.ts';

/**
 * Runs random commands on a real store, and then opens its files after they were damaged, removed, or swapped
 * for older and newer copies. `SPOIL_SEED` is the first seed, and `SPOIL_ROUNDS` the number of seeds.
 */
const FIRST_SEED = Number(process.env.SPOIL_SEED ?? 1);
const SEEDS = Array.from({ length: Number(process.env.SPOIL_ROUNDS ?? 3) }, (_, at) => FIRST_SEED + at);
const TRIALS = 18;

let program: { dir: string; file: string };
let dir: string;
let reporter: { child: ChildProcess; lines: AsyncIterator<string> } | undefined;
beforeAll(async () => {
  program = await compile(new URL('../../../support/logserver/storeReporter.ts', import.meta.url).pathname);
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-damaged-'));
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
});
afterAll(async () => {
  vi.useRealTimers();
  reporter?.child.kill('SIGKILL');
  for (const one of [dir, program.dir]) await rm(one, { recursive: true, force: true });
});

/** LMDB trusts the structure of its pages, so damage there can kill the process that reads them. */
async function report(request: StoreRequest): Promise<ReportLine[]> {
  if (reporter === undefined) {
    const env = { ...process.env, TMPDIR: dir };
    const child = spawn(process.execPath, [program.file], { env, stdio: ['pipe', 'pipe', 'ignore'] });
    child.stdin.on('error', () => undefined);
    reporter = { child, lines: createInterface(child.stdout)[Symbol.asyncIterator]() };
  }
  reporter.child.stdin?.write(`${JSON.stringify(request)}\n`);
  for (const lines: ReportLine[] = []; ; ) {
    const { done, value } = await reporter.lines.next();
    if (value === '') return lines;
    if (done) {
      reporter = undefined;
      return [...lines, { failed: 'the process ended' }];
    }
    lines.push(JSON.parse(value));
  }
}

interface Trial {
  readonly name: string;
  readonly data: Buffer | undefined;
  readonly journal: Buffer | undefined;
  /** Lists what is wrong with the report. Wrong entries are found for every trial. */
  readonly judge: (lines: readonly ReportLine[]) => string[];
}

function drawTrial({ files, moments }: History, rng: Rng, index: number): Trial {
  const [own, other] = [rng.pick(files), rng.pick(files)];
  if (index % 3 === 0) {
    const { name, bytes } = damageDataFile(own.data, other.data, rng);
    return { name: `step ${own.at}, ${name}`, data: bytes, journal: own.journal, judge: () => [] };
  }
  if (index % 3 === 1 && own.journal !== undefined) {
    const { name, bytes } = damageJournal(own.journal, rng);
    const judge: Trial['judge'] = (lines) => judgeOpened(lines, moments[own.at]);
    return { name: `step ${own.at}, ${name}`, data: own.data, journal: bytes, judge };
  }
  const name = `data file of step ${own.at}, journal of step ${other.at}`;
  const judge: Trial['judge'] = (lines) => judgeSwapped(lines, moments, own, other);
  return { name, data: own.data, journal: other.journal, judge };
}

/**
 * An older journal that is still the right one shows an earlier moment, and a newer one shows a later moment.
 * Either way the store must show one moment completely, and one that includes the journal's newest record.
 */
function judgeSwapped(
  lines: readonly ReportLine[],
  moments: History['moments'],
  data: Files,
  journal: Files,
) {
  const isRefused = lines.every((line) => 'refused' in line && line.refused === 'E_CORRUPT');
  if (journal.at > data.at && isRefused) return [];
  const { flushed } = moments[data.at];
  const possible =
    journal.at > data.at
      ? moments.slice(Math.max(data.at, journal.journalAt), journal.at + 1)
      : moments.slice(journal.at, data.at + 1).filter((moment) => moment.flushed === flushed);
  const verdicts = possible.map((moment) => judgeOpened(lines, moment));
  return verdicts.find((problems) => problems.length === 0) ?? verdicts.at(-1) ?? ['no moment is possible'];
}

function judgeOpened(lines: readonly ReportLine[], moment: Moment): string[] {
  return lines.flatMap((line) => {
    if ('testimony' in line) return judgeTestimony(line.testimony, moment);
    return 'wrong' in line ? [] : [`unusable: ${JSON.stringify(line)}`];
  });
}

/** A store may withhold the state of an open copy, but it must still list the copy and serve its older part. */
function judgeTestimony({ copies, damaged, served }: Testimony, moment: Moment): string[] {
  const unknown = [...Object.keys(copies), ...damaged].filter((id) => !(id in moment.copies));
  const problems = Object.entries(moment.copies).flatMap(([id, truth]) => {
    const isWithheld = damaged.includes(id) && !truth.sealed;
    if (!isWithheld && !isDeepStrictEqual(copies[id], truth))
      return [`false testimony: ${JSON.stringify(copies[id])} instead of ${JSON.stringify(truth)}`];
    const due = (isWithheld ? moment.flushed[id] : truth.localTail) - truth.firstHeld;
    return served[id] >= due ? [] : [`entries lost: ${served[id]} of ${due} are served`];
  });
  return [...problems, ...unknown.map((id) => `unknown loglet: ${id}`)];
}

test.for(SEEDS)('serves no wrong entry and no false tail from damaged files (seed %i)', async (seed) => {
  const rng = new Rng(seed, 'store files');
  const dataDir = join(dir, 'store');
  await rm(dataDir, { recursive: true, force: true });
  const history = await runHistory(dataDir, rng);
  const last = Object.entries(history.moments.at(-1)?.copies ?? {});
  const tails = Object.fromEntries(last.map(([id, { localTail }]) => [id, localTail]));
  const problems = [];
  for (let index = 0; index < TRIALS; index += 1) {
    const { name, data, journal, judge } = drawTrial(history, rng, index);
    await rm(dataDir, { recursive: true });
    await mkdir(dataDir);
    if (data !== undefined) await writeFile(join(dataDir, 'data.mdb'), data);
    if (journal !== undefined) await writeFile(join(dataDir, 'append.journal'), journal);
    const lines = await report({ dataDir, tails });
    const wrong = lines.flatMap((line) => ('wrong' in line ? [`wrong entry: ${line.wrong}`] : []));
    const [first] = [...wrong, ...judge(lines)];
    if (first !== undefined) problems.push(`${name}: ${first}`);
  }
  expect(problems).toEqual([]);
});
