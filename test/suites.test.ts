import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { AGAIN_ON_ETCD, findSuite, matches, SUITES, TEST_FILES } from './suites.ts';

const read = (path: string) => readFileSync(new URL(`../${path}`, import.meta.url), 'utf8');

test('every test file belongs to a suite', () => {
  expect(TEST_FILES).toContain('suites.test.ts');
  expect(TEST_FILES.filter((file) => findSuite(file) === undefined)).toEqual([]);
  expect(findSuite('unlisted/new.test.ts')).toBeUndefined();
});

test('every entry of a suite names a test file that exists', () => {
  const entries = Object.values(SUITES).flat();
  expect(entries.filter((entry) => !TEST_FILES.some((file) => matches(entry, file)))).toEqual([]);
  expect(TEST_FILES).toEqual(expect.arrayContaining(AGAIN_ON_ETCD));
});

test.each(Object.keys(SUITES))('.ci/run or .ci/nightly runs the whole %s suite', (suite) => {
  const script = suite === 'quick' ? 'test' : `test:${suite}`;
  expect(JSON.parse(read('package.json')).scripts[script]).toContain(`--project '${suite}*'`);
  expect(read('.ci/run') + read('.ci/nightly')).toMatch(new RegExp(`^step .*npm (run )?${script}$`, 'm'));
});

test('the workflow calls .ci/run and .ci/nightly', () => {
  const { jobs } = parse(read('.github/workflows/ci.yml'));
  const commands = Object.values<{ steps: { run?: string }[] }>(jobs).flatMap(({ steps }) =>
    steps.map(({ run }) => run),
  );
  expect(commands).toEqual(expect.arrayContaining(['.ci/run', '.ci/nightly']));
});
