import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { freePorts } from '../../../src/system/network.ts';
import { runMain } from '../inProcess.ts';
import { extractArchive } from './archive.ts';
import { Build, CHECKOUT, Operator, type Result } from './build.ts';
import { FIXTURE_DIR } from './history.ts';
import type { Shapes, Surface } from './surface.ts';

const RECORDS = join(CHECKOUT, 'test/support/compat/releases');

/** Every recorded release. The tests pick up a new record without being edited. */
export const RELEASES = readdirSync(RECORDS);

/** Lists the releases that have written this fixture. */
export function listWriters(fixture: string): string[] {
  return RELEASES.filter((release) => existsSync(join(RECORDS, release, `${fixture}.br`)));
}

/** Only the record of the last release has an interface. */
export function readRecord(release: string): { surface: Surface; shapes: Shapes; types: string } {
  const path = (name: string) => join(RECORDS, release, name);
  const lines = readFileSync(path('shapes.jsonl'), 'utf8').trimEnd().split('\n');
  return {
    surface: JSON.parse(readFileSync(path('surface.json'), 'utf8')),
    shapes: Object.fromEntries(lines.map((line) => JSON.parse(line))),
    types: readFileSync(path('api.d.ts.txt'), 'utf8'),
  };
}

/**
 * The code in this checkout. It runs inside the test's process, which is much faster than starting the
 * program.
 */
export class CurrentOperator extends Operator {
  constructor(dir: string) {
    super(new Build(CHECKOUT), dir);
  }

  override async run(line: string, ...codes: number[]): Promise<Result> {
    const result = await runMain(this.args(line), { env: process.env });
    if ((codes.length === 0 ? [0] : codes).includes(result.code)) return result;
    throw new Error(`vlog-dr ${line}: exit ${result.code}\n${result.stdout}\n${result.stderr}`);
  }
}

/** A directory that is removed after the test, once any sandbox in it has been stopped. */
export async function temporaryDir(): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-compat-'));
  onTestFinished(async () => {
    if (existsSync(join(dir, 'sandbox.json'))) await runMain(['sandbox', 'down', '--dir', dir]);
    // A command that failed inside this process may still be finishing its probe of the repository.
    await rm(dir, { recursive: true, force: true, maxRetries: 10 });
  });
  return dir;
}

/** Unpacks a fixture. Only the directory and the ports in its configuration are changed. */
export async function openFixture(release: string, name: string): Promise<CurrentOperator> {
  const dir = await temporaryDir();
  const files = await extractArchive(join(RECORDS, release, `${name}.br`), dir);
  const settings = ['vlog-dr.yaml', 'sandbox.json'].filter((file) => files.includes(file));
  const texts = await Promise.all(settings.map((file) => readFile(join(dir, file), 'utf8')));
  const PORT = /(?<=127\.0\.0\.1:|[pP]ort": )\d+/g;
  const recorded = [...new Set(texts.join().match(PORT))];
  const free = await freePorts(recorded.length);
  for (const [index, file] of settings.entries()) {
    const text = texts[index]?.replace(PORT, (port) => String(free[recorded.indexOf(port)])) ?? '';
    await writeFile(join(dir, file), text.replace(new RegExp(`${FIXTURE_DIR}[\\w.-]*`, 'g'), dir));
  }
  return new CurrentOperator(dir);
}

/** Unpacks a cluster and starts the current servers on its data. */
export async function startFixture(
  release: string,
  name: string,
  members = 's1 s2 s3 s4 m1',
): Promise<CurrentOperator> {
  const operator = await openFixture(release, name);
  for (const empty of ['run', 'output']) await mkdir(join(operator.dir, empty));
  await operator.run(`sandbox start ${members}`);
  return operator;
}
