import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { EXPLAINED } from '../../../../src/core/findings/finding.ts';
import { MEMORY_CASES } from '../../../support/remedies/memoryCases.ts';
import { NATIVE_CASES, NATIVE_NOT_CARRIED_OUT } from '../../../support/remedies/nativeCases.ts';
import { RESTATE_CASES, RESTATE_NOT_CARRIED_OUT } from '../../../support/remedies/restateCases.ts';

const SOURCES = new URL('../../../../src/', import.meta.url);

/**
 * Lists the codes that a check of this engine may raise above their default severity. It finds every top-level
 * declaration that creates the finding and names a higher severity, so it may list too many.
 */
function listRaised(engine: string): string[] {
  const other = engine === 'native' ? 'restate' : 'native';
  return readdirSync(SOURCES, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts') && !file.includes(other))
    .flatMap((file) => readFileSync(new URL(file, SOURCES), 'utf8').split(/\n\n(?=\S)/))
    .filter((declaration) => /'(warning|critical)'/.test(declaration))
    .flatMap((declaration) => declaration.match(/(?<=code: ')\w+/g) ?? []);
}

test('finds the notes that a check raises to a warning', () => {
  expect(listRaised('native')).toEqual(expect.arrayContaining(['ABANDONED', 'LOG_NOT_EXAMINED']));
  expect(listRaised('restate')).toContain('PARTITION_SNAPSHOTS_UNCHECKED');
});

describe.each([
  ['native', [...NATIVE_CASES, ...MEMORY_CASES], NATIVE_NOT_CARRIED_OUT],
  ['restate', RESTATE_CASES, RESTATE_NOT_CARRIED_OUT],
])('on %s', (engine, cases, excused) => {
  const raised = listRaised(engine);
  const problems = Object.entries(EXPLAINED)
    .filter(([, { engines }]) => engines.includes(engine))
    .filter(([code, { severity }]) => severity !== 'info' || raised.includes(code))
    .map(([code]) => code);
  const carriedOut = new Set<string>(cases.flatMap(({ codes }) => codes));

  test('every warning and critical finding has a case that carries out its remedy, or a reason for having none', () => {
    expect(problems.filter((code) => !carriedOut.has(code)).sort()).toEqual(Object.keys(excused).sort());
  });
});
