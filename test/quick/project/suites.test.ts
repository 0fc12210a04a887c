import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import config from '../../../vitest.config.ts';
import { AGAIN_ON_ETCD, listFiles, listPostponed, SUITES, TEST_FILES, VARIATIONS } from '../../suites.ts';

const read = (path: string) => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');

test('every suite has test files, and every test file is in one suite', () => {
  expect(SUITES.filter((suite) => listFiles(suite).length === 0)).toEqual([]);
  expect(SUITES.flatMap(listFiles).sort()).toEqual(TEST_FILES);
  expect(listFiles('quick')).toContain('quick/project/suites.test.ts');
});

test('the folders of a suite are those of src/, and `project`', () => {
  const known = ['project', ...readdirSync(new URL('../../../src', import.meta.url))];
  const nested = TEST_FILES.map((file) => file.split('/')).filter((parts) => parts.length > 2);
  expect(nested.filter(([, folder]) => !known.includes(folder))).toEqual([]);
});

test('the tests that run again on etcd exist', () => {
  expect(TEST_FILES).toEqual(expect.arrayContaining(AGAIN_ON_ETCD));
});

test.each(Object.entries(VARIATIONS))(
  'a commit runs one variation of %s, and the nightly job runs all',
  (_, files) => {
    expect(TEST_FILES).toEqual(expect.arrayContaining([...files]));
    expect(files.filter((file) => !listPostponed('21cf742f').includes(file))).toHaveLength(1);
    expect(listPostponed('all')).toEqual([]);
  },
);

test.each(SUITES)('.ci/run or .ci/nightly runs the whole %s suite', (suite) => {
  const script = suite === 'quick' ? 'test' : `test:${suite}`;
  expect(JSON.parse(read('package.json')).scripts[script]).toContain(`--project '${suite}*'`);
  const scripts = read('.ci/run') + read('.ci/nightly');
  const runsScript = new RegExp(`^step .*npm (run )?${script}$`, 'm').test(scripts);
  const named = scripts.match(/(?<=^[^#\n]*\bproject )\S+/gm);
  const projects = config.test.projects.map(({ test }) => test.name).filter((name) => name.startsWith(suite));
  expect(projects).not.toEqual([]);
  expect(projects.filter((name) => !runsScript && !named?.includes(name))).toEqual([]);
});

test('.ci/nightly rejects an unknown part before it runs anything', () => {
  expect(spawnSync('bash', ['.ci/nightly', 'soak', 'sweeps'], { encoding: 'utf8' })).toMatchObject({
    status: 2,
    stdout: '',
    stderr: expect.stringContaining('|sweep|'),
  });
});

test('the workflow calls .ci/run and .ci/nightly', () => {
  const { jobs } = parse(read('.github/workflows/ci.yml'));
  const commands = Object.values<{ steps: { run?: string }[] }>(jobs).flatMap(({ steps }) =>
    steps.map(({ run }) => run),
  );
  expect(commands).toEqual(expect.arrayContaining(['.ci/run', expect.stringMatching(/^\.ci\/nightly /)]));
  expect(jobs.nightly.strategy.matrix.part).toEqual(read('.ci/nightly').match(/(?<=^part )\S+$/gm));
});

test('.ci/release continues after a failed part, and then repeats only that part', () => {
  const cwd = mkdtempSync(join(tmpdir(), 'vlog-dr-release-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  mkdirSync(join(cwd, '.ci'));
  const write = (path, text) => writeFileSync(join(cwd, path), text, { mode: 0o755 });
  write('package.json', '{"version": "1.0.0"}');
  write('.ci/release', read('.ci/release'));
  write('.ci/nightly', '#!/bin/sh\necho $1 >>ran\nexec test $1 = b -o -e fixed\npart a\npart b\n');
  const run = (...parts) => spawnSync('bash', ['.ci/release', ...parts], { cwd, encoding: 'utf8' });

  expect(run('c').status).toBe(2);
  expect(run()).toMatchObject({ status: 1, stdout: expect.stringMatching(/^a .* FAILED\nb .* ok$/m) });
  expect(run('b').status).toBe(1);
  write('fixed', '');
  expect(run().status).toBe(0);
  expect(readFileSync(join(cwd, 'ran'), 'utf8')).toBe('a\nb\nb\na\n');
});
